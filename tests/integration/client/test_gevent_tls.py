"""TLS in a process that gevent patches after the client was created."""

import ssl
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.client.http_node import running_node
from tests.support.net.certificates import Authority

pytestmark = pytest.mark.system


def test_a_client_created_before_the_patch_of_gevent_uses_tls(tmp_path: Path) -> None:
    program = """if True:
        import sys
        from kvorum.client import Client

        url, ca, cert, key = sys.argv[1:]
        client = Client(url, ca_file=ca, cert_file=cert, key_file=key)
        from gevent import monkey

        monkey.patch_all()
        with client.watch("k") as changes:
            print(client.value("k"), next(changes).revision)
    """
    authority = Authority(tmp_path)
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=authority.ca)
    context.verify_mode = ssl.CERT_REQUIRED
    context.load_cert_chain(*authority.node())
    with running_node() as node:
        node.socket = context.wrap_socket(node.socket, server_side=True)
        arguments = node.url.replace("http:", "https:"), authority.ca, *authority.user("alice")
        assert subprocess.check_output([sys.executable, "-c", program, *arguments]) == b"k 1\n"
