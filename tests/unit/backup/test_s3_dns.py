"""The S3 client while DNS fails or does not respond."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from urllib3.util import Retry

from kvorum.backup import s3
from kvorum.backup.location import S3Location
from kvorum.backup.s3 import Bucket, ObjectStoreError
from tests.support.net.certificates import Authority
from tests.support.net.fake_dns import FakeDns, Mode, fake_dns
from tests.support.net.proxy import set_proxy_variables
from tests.support.oidc_issuer import serving_issuer
from tests.unit.client.byte_node import ByteNode

pytestmark = [
    pytest.mark.usefixtures("virtual_clock"),
    pytest.mark.parametrize("mode", ["failing", "silent"]),
]


@pytest.fixture
def dns(monkeypatch: pytest.MonkeyPatch) -> Iterator[FakeDns]:
    monkeypatch.setattr(s3, "_RETRIES", Retry(total=0))
    set_proxy_variables(monkeypatch)
    with fake_dns() as fake:
        yield fake


def bucket_at(url: str) -> Bucket:
    environ = {"S3_ENDPOINT": url, "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}
    return Bucket(environ, S3Location("bucket"))


def test_the_connect_timeout_covers_dns(
    dns: FakeDns, mode: Mode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(s3, "_CONNECT_S", 0.2)
    dns.mode = mode
    with pytest.raises(ObjectStoreError, match=r"DNS .*s3\.test"):
        bucket_at("http://s3.test:1").names("")


def test_the_last_address_is_used_if_tls_verifies_it(
    dns: FakeDns, mode: Mode, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The server is any HTTPS server that records requests. It responds with 503."""
    authority = Authority(tmp_path)
    monkeypatch.setenv("SSL_CERT_FILE", str(authority.ca))
    with serving_issuer(tmp_path) as server:
        bucket = bucket_at(dns.point("s3.test", server.url))
        for dns.mode, host, error in (
            ("working", "s3.test", "503|not an object store"),
            (mode, "s3.test", "503|not an object store"),
            (mode, "other.test", "TLS failed"),
        ):
            server.socket.context.load_cert_chain(*authority.node(hosts=[host]))
            with pytest.raises(ObjectStoreError, match=error):
                bucket.names("")
        assert len(server.requests) == 2


def test_the_last_address_is_not_used_without_tls(
    dns: FakeDns, mode: Mode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kvorum.util.dns.LATE_RESULT_S", 0.0)
    monkeypatch.setattr(s3, "_CONNECT_S", 1.0)
    with closing(ByteNode(*[(b"HTTP/1.0 500 No\r\n\r\n", None)] * 2)) as server:
        bucket = bucket_at(dns.point("s3.test", server.url))
        for dns.mode, error in (("working", "not an object store"), (mode, "DNS")):
            with pytest.raises(ObjectStoreError, match=error):
                bucket.names("")
        assert len(server.requests) == 1
