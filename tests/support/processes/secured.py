"""Starts a single node with authentication, and optionally with TLS."""

import ssl
from pathlib import Path

from tests.support.net.certificates import Authority
from tests.support.processes.nodes import NodeProcess


def start_secured(node: NodeProcess, directory: Path, password: str, **settings: str) -> None:
    """Start a node whose only user is ``root``, with this password."""
    users = directory / "users"
    users.mkdir()
    (users / "root").write_text(password, encoding="utf-8")
    node.start(AUTH_SETUP_DIR=str(users), **settings)


def require_tls(node: NodeProcess, directory: Path) -> dict[str, str]:
    """Make the test's requests to the node use HTTPS, and return the settings that require it."""
    authority = Authority(directory)
    pair = authority.node()
    node.tls = ssl.create_default_context(cafile=authority.ca)
    return {"TLS_CERT_FILE": str(pair.certificate), "TLS_KEY_FILE": str(pair.key)}
