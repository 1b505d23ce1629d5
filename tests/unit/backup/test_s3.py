"""S3 settings and TLS configuration."""

import os
import ssl
import subprocess
import sys
from http.server import BaseHTTPRequestHandler
from pathlib import Path

import pytest
from msgspec import field
from urllib3.util.ssl_ import create_urllib3_context

from kvorum.backup import s3
from kvorum.backup.location import Keys, S3Location, access_of, parse_location
from kvorum.backup.source import open_bucket
from kvorum.util.reporting import InvalidOption, ToolError
from tests.support.backup.fake_node import FakeNode, serving
from tests.support.net.proxy import rejecting_proxy, set_proxy_variables

# --- Settings from the environment -----------------------------------------------------------

KEYS = {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}


def test_access_to_a_custom_endpoint() -> None:
    access = access_of({**KEYS, "S3_ENDPOINT": "http://minio.svc:9000/"})
    assert (access.host, access.is_secure, access.region) == ("minio.svc:9000", False, "us-east-1")
    assert access.endpoint == "http://minio.svc:9000"
    assert access.keys == Keys("id", "secret")


def test_access_to_aws() -> None:
    access = access_of({**KEYS, "S3_ENDPOINT": "", "AWS_SESSION_TOKEN": "token"})
    assert (access.host, access.is_secure, access.region) == ("s3.amazonaws.com", True, "")
    assert access.keys == Keys("id", "secret", "token")
    assert access_of({**KEYS, "AWS_DEFAULT_REGION": "eu-1"}).region == "eu-1"
    assert access_of({**KEYS, "AWS_DEFAULT_REGION": "a", "AWS_REGION": "b"}).region == "b"


def test_trailing_newlines_are_stripped_from_secrets() -> None:
    """``echo secret | base64`` puts one there, and signatures would be wrong."""
    assert access_of({name: f"{value}\n" for name, value in KEYS.items()}).keys == Keys(
        "id", "secret"
    )


def test_access_with_a_role() -> None:
    values = {"AWS_WEB_IDENTITY_TOKEN_FILE": "/token", "AWS_ENDPOINT_URL_STS": "http://sts"}
    access = access_of(values)
    assert (access.keys, access.sts_endpoint) == (None, "http://sts")
    assert (
        access_of({"AWS_CONTAINER_CREDENTIALS_FULL_URI": "http://169.254.170.23/v1"}).keys is None
    )
    assert access_of({**values, **KEYS}).keys == Keys("id", "secret"), "keys win"


@pytest.mark.parametrize(
    ("environ", "words"),
    [
        ({}, "no credentials for the object store: set AWS_ACCESS_KEY_ID and"),
        ({"AWS_ACCESS_KEY_ID": "id"}, "AWS_ACCESS_KEY_ID is set, but AWS_SECRET_ACCESS_KEY is not"),
        (
            {"AWS_SECRET_ACCESS_KEY": "secret"},
            "AWS_SECRET_ACCESS_KEY is set, but AWS_ACCESS_KEY_ID",
        ),
        ({**KEYS, "S3_ENDPOINT": "minio:9000"}, "'minio:9000', but must be a URL such as"),
        (
            {**KEYS, "S3_ENDPOINT": "http://minio/bucket"},
            "the bucket as s3://bucket/path",
        ),
        ({**KEYS, "S3_ENDPOINT": "http://[::1"}, "S3_ENDPOINT is not a valid URL"),
        ({**KEYS, "S3_ENDPOINT": "http://minio:port"}, "S3_ENDPOINT is not a valid URL"),
        (
            {**KEYS, "S3_ENDPOINT": "http://u:secret@minio"},
            "S3_ENDPOINT must not contain credentials",
        ),
    ],
)
def test_configuration_errors_contain_no_secrets(environ: dict[str, str], words: str) -> None:
    with pytest.raises(ToolError) as caught:
        open_bucket(S3Location("bucket"), environ)
    assert isinstance(caught.value, InvalidOption)
    assert words in str(caught.value)
    assert "secret" not in str(caught.value)


def test_nothing_prints_the_keys() -> None:
    assert "secret" not in repr(access_of(KEYS))


WITHOUT_MINIO = """
import sys
sys.modules["minio"] = None
from kvorum.backup.source import S3Location, open_bucket
open_bucket(S3Location("bucket"), {})
"""


def test_a_missing_minio_library_names_the_install_command() -> None:
    command = [sys.executable, "-c", WITHOUT_MINIO]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.stderr.splitlines()[-1].endswith(
        "ToolError: s3://bucket requires the minio library: "
        "pip install 'minio>=7.2.20,<8' 'urllib3>=2.2.3'"
    )


def test_locations() -> None:
    location = parse_location("s3://backups/kvorum/production/")
    assert location == S3Location("backups", "kvorum/production")
    assert str(location) == "s3://backups/kvorum/production"
    assert location.within("x") == "kvorum/production/x"
    assert S3Location("backups").within("x") == "x"
    assert str(parse_location("S3://backups/")) == "s3://backups"


# --- TLS -------------------------------------------------------------------------------------


def test_ordinary_certificates_are_taken_under_python_3_13_too(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def strict() -> ssl.SSLContext:
        context = create_urllib3_context()
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return context

    monkeypatch.setattr(s3, "create_urllib3_context", strict)
    keys = {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}
    environ = {**keys, "S3_ENDPOINT": "https://minio.svc:9000"}
    client = s3._client(access_of(environ), environ)
    context = client._http.connection_from_url("https://minio.svc:9000").conn_kw["ssl_context"]
    assert not context.verify_flags & ssl.VERIFY_X509_STRICT
    assert context.verify_flags & ssl.VERIFY_X509_PARTIAL_CHAIN
    assert context.verify_mode == ssl.CERT_REQUIRED


# --- Rotating keys and broken downloads ------------------------------------------------------


class Flaky(FakeNode):
    """An object store with the object ``backup``, whose first responses are ``faults``."""

    faults: list[str] = field(default_factory=list)
    honours_range: bool = True
    signers: list[str] = field(default_factory=list)

    def answer(self, request: BaseHTTPRequestHandler) -> None:
        self.signers.append(request.headers["authorization"].split("=")[1].split("/")[0])
        fault = self.faults.pop(0) if self.faults else ""
        start = int(request.headers.get("range", "bytes=0-")[6:-1]) * self.honours_range
        content = b"" if fault == "429" else self.backup[start:]
        request.send_response(429 if fault == "429" else 206 if start else 200)
        request.send_header("content-length", str(len(content)))
        request.end_headers()
        request.wfile.write(content[: len(content) * 2 // 3] if fault else content)
        request.close_connection = True


@pytest.mark.parametrize("honours_range", [True, False])
def test_a_download_continues_after_faults(
    monkeypatch: pytest.MonkeyPatch, *, honours_range: bool
) -> None:
    monkeypatch.setattr(s3, "CHUNK_BYTES", 100)
    monkeypatch.setattr(s3, "_RETRIES", s3._RETRIES.new(backoff_factor=0))
    store = Flaky(bytes(range(251)) * 9, faults=["cut", "429", "cut"], honours_range=honours_range)
    with serving(store):
        bucket = open_bucket(S3Location("bucket"), {**KEYS, "S3_ENDPOINT": store.url})
        assert b"".join(bucket.read("name")) == store.backup
        store.faults = ["cut"] * 9
        with pytest.raises(s3.ObjectStoreError, match="the connection was lost"):
            list(bucket.read("name"))


def test_keys_in_files_are_read_for_each_request(tmp_path: Path) -> None:
    file = tmp_path / "id"
    file.write_text("first\n")
    with serving(Flaky(b"x")) as store:
        environ = {**KEYS, "S3_ENDPOINT": store.url, "AWS_ACCESS_KEY_ID_FILE": str(file)}
        bucket = open_bucket(S3Location("bucket"), environ)
        list(bucket.read("name"))
        file.write_text("\ufeffsecond\r\n")
        list(bucket.read("name"))
        assert store.signers == ["first", "second"]
        file.write_text("")
        with pytest.raises(s3.ObjectStoreError, match="must contain one S3 key"):
            list(bucket.read("name"))


# --- Proxies ---------------------------------------------------------------------------------


def test_requests_use_the_proxy_unless_the_store_is_exempt(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(s3, "_RETRIES", s3._RETRIES.new(total=0))
    with rejecting_proxy() as (proxy, requests), serving(Flaky(b"x")) as store:
        host, url = store.url.removeprefix("http://"), f"http://ann:se%40cret@{proxy}"
        set_proxy_variables(monkeypatch, HTTPS_PROXY=url, HTTP_PROXY=url)
        for scheme in ("http", "https"):
            bucket = open_bucket(S3Location("bucket"), KEYS | {"S3_ENDPOINT": f"{scheme}://{host}"})
            with pytest.raises(s3.ObjectStoreError) as caught:
                list(bucket.read("name"))
        assert "the proxy is unreachable or rejected" in str(caught.value)
        credentials = "Basic YW5uOnNlQGNyZXQ="  # ann:se@cret
        assert requests == [(f"{store.url}/bucket/name", credentials), (host, credentials)]
        monkeypatch.setenv("NO_PROXY", "fd01::/48,127.0.0.0/8")
        bucket = open_bucket(S3Location("bucket"), KEYS | {"S3_ENDPOINT": store.url})
        assert list(bucket.read("name")) == [b"x"]


@pytest.mark.parametrize(("scheme", "is_proxy"), [("http", False), ("http", True), ("https", True)])
def test_a_proxy_or_a_store_can_have_an_ipv6_address(
    scheme: str, is_proxy: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(s3, "_RETRIES", s3._RETRIES.new(total=0))
    with rejecting_proxy("::1") as (address, requests):
        set_proxy_variables(monkeypatch, ALL_PROXY=address if is_proxy else "")
        endpoint = f"{scheme}://{'localhost:1' if is_proxy else address}"
        with pytest.raises(s3.ObjectStoreError):
            list(open_bucket(S3Location("bucket"), KEYS | {"S3_ENDPOINT": endpoint}).read("name"))
    assert len(requests) == 1


@pytest.mark.parametrize("is_sts", [False, True])
def test_role_credentials_use_the_proxy_only_for_sts(
    is_sts: bool, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(s3, "_RETRIES", s3._RETRIES.new(total=0))
    (tmp_path / "token").write_text("token")
    with rejecting_proxy() as (proxy, proxied), rejecting_proxy() as (endpoint, direct):
        sts = {
            "AWS_WEB_IDENTITY_TOKEN_FILE": str(tmp_path / "token"),
            "AWS_ENDPOINT_URL_STS": f"https://{endpoint}",
        }
        container = {"AWS_CONTAINER_CREDENTIALS_FULL_URI": f"http://{endpoint}/role"}
        environ = (sts if is_sts else container) | {"S3_ENDPOINT": f"http://{endpoint}"}
        monkeypatch.setattr(os, "environ", environ | {"ALL_PROXY": proxy})
        with pytest.raises(s3.ObjectStoreError, match="cannot get credentials"):
            list(open_bucket(S3Location("bucket"), environ).read("name"))
    assert (len(proxied), len(direct)) == ((1, 0) if is_sts else (0, 1))
