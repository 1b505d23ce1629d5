"""A shared test certificate for kvorum and etcd, and kvorum's TLS settings."""

import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from bench.clusters.etcd_cluster import TlsFiles
from kvorum.cli.auth.certs import make_node


@contextmanager
def certificate() -> Iterator[TlsFiles]:
    """Create a temporary certificate for localhost."""
    with tempfile.TemporaryDirectory(prefix="bench-tls-") as name:
        directory = Path(name)
        make_node(directory, ("localhost", "127.0.0.1"), 1)
        yield TlsFiles(directory / "tls.crt", directory / "tls.key", directory / "ca.crt")


def settings(files: TlsFiles) -> Mapping[str, str]:
    """Return settings for peer TLS and optional client TLS, so data checks can use plain HTTP."""
    return {
        "TLS_MODE": "optional",
        "TLS_CERT_FILE": str(files.certificate),
        "TLS_KEY_FILE": str(files.key),
        "PEER_TLS_CERT_FILE": str(files.certificate),
        "PEER_TLS_KEY_FILE": str(files.key),
        "PEER_TLS_CA_FILE": str(files.authority),
    }
