"""A deleted pod's network does not conflict with a new pod's."""

import os

import pytest

from tests.deploy.pods.network import Network


@pytest.mark.usefixtures("image")  # Skips the test if namespaces are unavailable.
def test_a_namespace_name_is_reused_while_the_old_one_is_still_open() -> None:
    former = Network()
    _, name = former.plug_in()
    held = os.open(f"/run/netns/{name}", os.O_RDONLY)
    former.close()
    network = Network()
    try:
        assert network.plug_in()[1] == name
    finally:
        network.close()
        os.close(held)
