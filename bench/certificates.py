"""A certificate for both systems, and the settings that have kvorum use it."""

import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from bench.etcd_cluster import TlsFiles
from kvorum.cli.certs import make_node


@contextmanager
def certificate() -> Iterator[TlsFiles]:
    """For this machine; gone at the end."""
    with tempfile.TemporaryDirectory(prefix="bench-tls-") as name:
        directory = Path(name)
        make_node(directory, ("localhost", "127.0.0.1"), 1)
        yield TlsFiles(directory / "tls.crt", directory / "tls.key", directory / "ca.crt")


def settings(files: TlsFiles) -> Mapping[str, str]:
    """TLS between the nodes; clients may do without, so that data can be checked as always."""
    return {
        "TLS_MODE": "optional",
        "TLS_CERT_FILE": str(files.certificate),
        "TLS_KEY_FILE": str(files.key),
        "PEER_TLS_CERT_FILE": str(files.certificate),
        "PEER_TLS_KEY_FILE": str(files.key),
        "PEER_TLS_CA_FILE": str(files.authority),
    }
