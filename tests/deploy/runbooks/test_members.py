"""The steps of "Manage members" work on the secured three-machine installation."""

import re

import pytest

from tests.deploy.runbooks.machines import Page, Site
from tests.support.wait import eventually


@pytest.mark.long  # In CI, the tests of rollouts change a real cluster's members.
def test_a_node_is_moved_by_adding_one_and_removing_the_old(site: Site) -> None:
    adding, removing = (
        Page("how-to/manage-members", f"{verb} a node") for verb in ("Add", "Remove")
    )
    site.install()
    workstation, new, old = site.workstation, site.spare, site.founders[2]
    workstation(adding.command("kvorum certs"))
    workstation(adding.command("member add"))
    new.install(workstation.directory, {})
    new.start()
    eventually(
        "the learner has caught up",
        lambda: re.search(r"node4 +learner +active +0", workstation("kvorum member list")),
    )
    workstation(adding.command("member promote"))

    drain = site.with_password(removing.command("/drain"), "root")
    workstation(drain.replace("node4", old.name))
    assert not old.node.is_ready()
    workstation(removing.command("member remove").replace("node4", old.name))
    old.systemctl("stop")
    site.await_recovery()
