"""What the bucket's connections trust."""

import ssl

import pytest
from urllib3.util.ssl_ import create_urllib3_context

from kvorum.cli import s3
from kvorum.cli.backup_location import access_of


def test_ordinary_certificates_are_taken_under_python_3_13_too(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def strict() -> ssl.SSLContext:
        context = create_urllib3_context()
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return context

    monkeypatch.setattr(s3, "create_urllib3_context", strict)
    keys = {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}
    client = s3._client(access_of({**keys, "S3_ENDPOINT": "https://minio.svc:9000"}))
    context = client._http.connection_from_url("https://minio.svc:9000").conn_kw["ssl_context"]
    assert not context.verify_flags & ssl.VERIFY_X509_STRICT
    assert context.verify_flags & ssl.VERIFY_X509_PARTIAL_CHAIN
    assert context.verify_mode == ssl.CERT_REQUIRED
