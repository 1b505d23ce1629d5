"""`kvorum backup s3://…` from a real node to a real S3 server."""

import hashlib
import json
import logging
import os
import re
import shlex
import signal
from pathlib import Path

import pytest
from werkzeug.wrappers import Request

from tests.support.backup.fake_node import FakeNode, serving
from tests.support.backup.names import old_name
from tests.support.backup.s3_server import SECRET_KEY, Fault, S3Server, TestBucket
from tests.support.cli.command_line import CommandLine, ended
from tests.support.processes.nodes import NodeProcess
from tests.support.storage.logs import flipped

TOKEN = "a-token-of-kubernetes"


def test_a_backup_is_uploaded_and_loads(kvorum: CommandLine, bucket: TestBucket) -> None:
    result = kvorum("backup", f"{bucket.url}/nightly/", "-o", "json").json
    (name,) = bucket.names()
    assert name == f"nightly/{result['name']}"
    assert result["location"] == f"{bucket.url}/{name}"
    content = bucket.content(name)
    assert result["sizeBytes"] == len(content)
    assert result["sha256"] == hashlib.sha256(content).hexdigest()
    looked = kvorum("snapshot", "status", result["location"], "-o", "json").json
    assert (looked["file"], looked["revision"]) == (result["location"], result["revision"])
    assert json.loads(kvorum("get", "_backups/last").out)["name"] == result["name"]


@pytest.mark.usefixtures("small_parts")
def test_a_large_backup_uses_a_multipart_upload(large: CommandLine, bucket: TestBucket) -> None:
    result = large("backup", bucket.url, "-o", "json").json
    (name,) = bucket.names()
    assert result["sizeBytes"] == len(bucket.content(name)) > 2 * (5 << 20)
    assert any("partNumber=3" in request for request in bucket.server.seen)
    assert bucket.unfinished_uploads() == []


@pytest.mark.usefixtures("small_parts")
@pytest.mark.parametrize("size", ["kvorum", "large"])
def test_without_reading_it_back_the_checksum_is_compared(
    bucket: TestBucket, size: str, request: pytest.FixtureRequest
) -> None:
    kvorum: CommandLine = request.getfixturevalue(size)
    ran = kvorum("backup", bucket.url, "--no-read-back")
    (name,) = bucket.names()
    assert ran.out.endswith("; verified, stored, not read back\n")
    assert f"GET /{bucket.name}/{name}?" not in bucket.server.seen


def test_with_kms_encryption_there_is_no_checksum(kvorum: CommandLine, bucket: TestBucket) -> None:
    """Write-only credentials cannot query the object's size either."""
    bucket.encrypt_by_kms()
    bucket.server.faults = [Fault("HEAD", bucket.name, 403, "AccessDenied")]
    ran = kvorum("backup", bucket.url, "--no-read-back")
    assert len(bucket.names()) == 1
    assert ran.err.startswith("kvorum: the backup succeeded, but its size was not compared: cannot")


@pytest.mark.parametrize("is_write_only", [False, True])
def test_an_unexpected_multipart_etag_keeps_the_backup(
    large: CommandLine, bucket: TestBucket, *, is_write_only: bool
) -> None:
    """MinIO returns such an ETag under SSE-KMS, without a header that names the encryption."""

    def with_another_etag(body: bytes) -> bytes:
        return re.sub(rb"[0-9a-f]{32}-2", b"0" * 32 + b"-2", body)

    bucket.server.faults = [Fault("POST", "uploadId", change=with_another_etag)]
    if is_write_only:
        bucket.server.faults.append(Fault("HEAD", "", 403, "AccessDenied"))
    ran = large("backup", bucket.url, "--no-read-back")
    (name,) = bucket.names()
    assert f"HEAD /{bucket.name}/{name}?" in bucket.server.seen
    assert ("its size was not compared" in ran.err) == is_write_only


@pytest.mark.parametrize("has_directory_object", [False, True])
def test_a_path_with_single_backups_names_the_newest_of_each_series(
    kvorum: CommandLine, bucket: TestBucket, *, has_directory_object: bool
) -> None:
    path = f"{bucket.url}/every night"
    if has_directory_object:
        bucket.put("every night")
    bucket.put(f"every night/{old_name(kvorum)}")
    bucket.put("every night/kvorum-29990101T000000Z-r1.snapshot.sha256")
    newest = [
        kvorum("backup", path, "--prefix", prefix, "-o", "json").json["location"]
        for prefix in ("kvorum", "other")
    ]
    for command in (("snapshot", "status"), ("export", "--from")):
        ran = kvorum(*command, path, code=1)
        assert re.findall("Newest: (.*)", ran.err) == [shlex.quote(each) for each in newest]


def test_retention(kvorum: CommandLine, bucket: TestBucket) -> None:
    old = old_name(kvorum)
    for name in (old, "kvorum-x.snapshot", "a/kvorum-1"):
        bucket.put(f"deep/{name}")
    result = kvorum("backup", f"{bucket.url}/deep", "--keep", "1", "-o", "json").json
    assert result["removed"] == [old]
    assert bucket.names() == sorted(
        ["deep/a/kvorum-1", "deep/kvorum-x.snapshot", f"deep/{result['name']}"]
    )


def test_a_denied_removal_of_an_old_backup_is_a_warning(
    kvorum: CommandLine, bucket: TestBucket
) -> None:
    name = old_name(kvorum)
    bucket.put(name)
    bucket.server.faults = [Fault("DELETE", name, 403, "AccessDenied")]
    ran = kvorum("backup", bucket.url, "--keep", "1")
    assert ran.err == (
        "kvorum: the backup succeeded, but an old backup was not removed: cannot "
        f"remove {bucket.url}/{name} at http://{bucket.server.host}: access denied; "
        "the credentials need s3:DeleteObject\n"
    )


@pytest.mark.parametrize(
    ("fault", "words"),
    [
        (
            Fault("GET", "list-type", 403, "InvalidAccessKeyId"),
            "does not recognize AWS_ACCESS_KEY_ID",
        ),
        (Fault("GET", "list-type", 403, "SignatureDoesNotMatch"), "AWS_SECRET_ACCESS_KEY does not"),
        (Fault("GET", "list-type", 400, "ExpiredToken"), "have expired (AWS_SESSION_TOKEN)"),
        (
            Fault("GET", "list-type", 403, "RequestTimeTooSkewed"),
            "this machine's clock differs too much from the store's",
        ),
        (Fault("GET", "list-type", 301, "PermanentRedirect"), "in another region: set AWS_REGION"),
        (Fault("PUT", "", 403, "AccessDenied"), "access denied; the credentials need s3:PutObject"),
        (Fault("PUT", "", 507, "XMinioStorageFull"), "the store is full"),
        (Fault("PUT", "", 418, "Teapot"), "Teapot: as the test says"),
        (Fault("PUT", "", 503, "SlowDown"), "too many 503 error responses, after several retries"),
        (Fault("GET", "/kvorum-2", 403, "AccessDenied"), "the credentials need s3:GetObject"),
        (Fault("GET", "/kvorum-2", change=lambda body: body[:-1] + b"!"), "differs from what was"),
        (Fault("GET", "/kvorum-2", change=lambda body: body[:-1]), "differs from what was"),
    ],
)
def test_an_object_store_fault_is_reported_and_leaves_no_object(
    kvorum: CommandLine,
    bucket: TestBucket,
    fault: Fault,
    words: str,
    caplog: pytest.LogCaptureFixture,
) -> None:
    caplog.set_level(logging.DEBUG)
    fault.hits = 0
    bucket.server.faults = [fault]
    ran = kvorum("backup", bucket.url, "--keep", "1", code=1)
    assert words in ran.err
    assert ran.err.count("\n") == 1
    assert ran.out == ""
    assert fault.hits > 0
    bucket.server.faults = []
    assert bucket.names() == []
    assert bucket.unfinished_uploads() == []
    assert SECRET_KEY not in ran.err + caplog.text


def test_a_transient_error_is_retried(kvorum: CommandLine, bucket: TestBucket) -> None:
    hiccup = Fault("PUT", "", 503, "SlowDown", times=2)
    bucket.server.faults = [hiccup]
    kvorum("backup", bucket.url)
    assert hiccup.hits == 2
    assert len(bucket.names()) == 1


@pytest.mark.parametrize(
    ("part", "status"), [("?uploads", 503), ("?uploadId", 503), ("?uploadId", 200)]
)
def test_the_start_and_the_completion_of_an_upload_are_retried(
    large: CommandLine, bucket: TestBucket, part: str, status: int
) -> None:
    hiccup = Fault("POST", part, status, "SlowDown", times=2)
    bucket.server.faults = [hiccup]
    large("backup", bucket.url)
    assert (hiccup.hits, len(bucket.names()), bucket.unfinished_uploads()) == (2, 1, [])


@pytest.mark.parametrize(
    ("code", "words"),
    [
        ("InternalError", "InternalError: as the test says"),
        ("InvalidPart", "InvalidPart: as the test says"),
        ("", "does not confirm that the object was stored"),
    ],
)
def test_a_completion_with_status_200_and_no_object_fails_and_deletes_no_backup(
    large: CommandLine, bucket: TestBucket, code: str, words: str
) -> None:
    good = large("backup", bucket.url, "--prefix", "x", "-o", "json").json["name"]
    bucket.server.faults = [
        Fault("POST", "?uploadId", 200, code),
        Fault("HEAD", "", 403, "AccessDenied"),
    ]
    large("put", "between", "1")
    ran = large("backup", bucket.url, "--prefix", "x", "--keep", "1", "--no-read-back", code=1)
    assert words in ran.err
    assert (bucket.names(), bucket.unfinished_uploads()) == ([good], [])
    assert json.loads(large("get", "_backups/last").out)["name"] == good


def test_a_small_upload_without_an_etag_fails(kvorum: CommandLine, bucket: TestBucket) -> None:
    bucket.server.faults = [Fault("PUT", "", 200), Fault("HEAD", "", 403, "AccessDenied")]
    ran = kvorum("backup", bucket.url, "--no-read-back", code=1)
    assert "does not confirm that the object was stored" in ran.err


@pytest.mark.parametrize("page", [b"", b"<html><br></html>", b"<html></html>", b"\xff\xfe"])
@pytest.mark.parametrize(("method", "part"), [("GET", "list-type"), ("POST", "?uploads")])
def test_a_response_that_is_not_the_xml_of_s3_is_reported(
    large: CommandLine, bucket: TestBucket, method: str, part: str, page: bytes
) -> None:
    bucket.server.faults = [Fault(method, part, change=lambda _body: page)]
    assert "is not an object store (S3_ENDPOINT)" in large("backup", bucket.url, code=1).err


def test_a_bucket_that_is_missing(kvorum: CommandLine, server: S3Server) -> None:
    ran = kvorum("backup", "s3://no-such-bucket/x", code=1)
    assert ran.err == (
        f"kvorum: cannot list s3://no-such-bucket/x at http://{server.host}: the "
        "bucket does not exist; create it, or use another one\n"
    )


def test_write_only_credentials_can_back_up(kvorum: CommandLine, bucket: TestBucket) -> None:
    bucket.server.faults = [
        Fault(method, "", 403, "AccessDenied") for method in ("GET", "HEAD", "DELETE")
    ]
    kvorum("backup", bucket.url, "--no-read-back")
    refused = kvorum("backup", bucket.url, "--keep", "2", code=1)
    assert "s3:ListBucket" in refused.err
    bucket.server.faults = []
    assert len(bucket.names()) == 1


@pytest.mark.usefixtures("small_parts")
def test_a_failed_part_aborts_the_upload(large: CommandLine, bucket: TestBucket) -> None:
    bucket.server.faults = [Fault("PUT", "partNumber=2", 403, "AccessDenied")]
    large("backup", bucket.url, code=1)
    assert any("partNumber=1" in request for request in bucket.server.seen)
    assert bucket.names() == []
    assert bucket.unfinished_uploads() == []


@pytest.mark.usefixtures("small_parts")
@pytest.mark.parametrize("damage", ["cut", "flipped"])
def test_a_node_failure_aborts_the_upload(
    large_node: NodeProcess, bucket: TestBucket, damage: str
) -> None:
    content = large_node.request("GET", "/snapshot").content
    node = FakeNode(content, present=0, records=[])
    if damage == "cut":
        node.sends = 8_000_000
    else:
        node.backup = flipped(content, 8_000_000)
    with serving(node):
        ran = CommandLine(node.url)("backup", bucket.url, code=5 if damage == "cut" else 1)
    assert "interrupted after 8000000 bytes" in ran.err or "is damaged" in ran.err
    assert any("partNumber=1" in request for request in bucket.server.seen)
    assert bucket.names() == []
    assert bucket.unfinished_uploads() == []
    assert node.records == []


@pytest.mark.usefixtures("small_parts")
@pytest.mark.parametrize(
    ("number", "code"), [(signal.SIGTERM, 143), (signal.SIGINT, 130), (signal.SIGHUP, 129)]
)
def test_a_signal_aborts_the_upload(
    large: CommandLine, bucket: TestBucket, number: signal.Signals, code: int
) -> None:
    def interrupt(request: Request) -> None:
        if "partNumber=1" in request.query_string.decode():
            bucket.server.during = None
            os.kill(os.getpid(), number)

    bucket.server.during = interrupt
    with pytest.raises(KeyboardInterrupt) as caught:
        large("backup", bucket.url)
    assert getattr(caught.value, "code", 130) == code
    assert not any("partNumber=3" in request for request in bucket.server.seen)
    assert bucket.names() == []
    assert bucket.unfinished_uploads() == []


def test_a_session_token_is_sent(
    kvorum: CommandLine, bucket: TestBucket, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("AWS_SESSION_TOKEN", "of-a-session")
    tokens: set[str | None] = set()
    bucket.server.during = lambda request: tokens.add(request.headers.get("x-amz-security-token"))
    kvorum("backup", bucket.url)
    assert tokens == {"of-a-session"}
    bucket.server.faults = [Fault("PUT", "", 403, "AccessDenied")]
    assert "of-a-session" not in kvorum("backup", bucket.url, code=1).err


def test_the_role_of_a_service_account(
    kvorum: CommandLine, bucket: TestBucket, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The pod's web identity token file is exchanged for credentials through STS."""
    token = tmp_path / "token"
    token.write_text(TOKEN)
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        monkeypatch.delenv(name)
    monkeypatch.setenv("AWS_WEB_IDENTITY_TOKEN_FILE", str(token))
    monkeypatch.setenv("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/kvorum-backup")
    monkeypatch.setenv("AWS_ENDPOINT_URL_STS", f"http://{bucket.server.host}")
    hiccup = Fault("POST", "AssumeRoleWithWebIdentity", 503, "ServiceUnavailable", times=2)
    bucket.server.faults = [hiccup]
    kvorum("backup", bucket.url)
    assert (hiccup.hits, len(bucket.names())) == (2, 1)


@pytest.mark.parametrize(
    ("what", "words"),
    [
        ("refused", "the credentials endpoint returned status 403"),
        ("unreadable", "the token file cannot be read"),
    ],
)
def test_a_role_that_has_no_credentials(
    what: str, words: str, server: S3Server, tmp_path: Path, node: NodeProcess
) -> None:
    """The command runs as a process, to check that the token stays out of standard error."""
    token = tmp_path / "token"
    if what != "unreadable":
        token.write_text(TOKEN)
    server.faults = [Fault("POST", "AssumeRole", 403, "AccessDenied")]
    kvorum = CommandLine(f"http://{node.environ['REST_ADDRESS']}")
    environ = {
        "AWS_ACCESS_KEY_ID": "",
        "AWS_SECRET_ACCESS_KEY": "",
        "AWS_WEB_IDENTITY_TOKEN_FILE": str(token),
        "AWS_ENDPOINT_URL_STS": f"http://{server.host}",
    }
    with kvorum.started("backup", "s3://backups", environ=environ) as process:
        code, out, err = ended(process)
    assert (code, out) == (1, "")
    assert f"cannot get credentials for the IAM role: {words}" in err
    assert TOKEN not in err
    if what != "unreadable":
        assert any(TOKEN in request for request in server.seen), "it was there to be told"


def test_a_store_that_is_down(
    kvorum: CommandLine, server: S3Server, unused_endpoint: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("S3_ENDPOINT", unused_endpoint)
    ran = kvorum("backup", "s3://backups", code=1)
    assert ran.err == (
        f"kvorum: cannot list s3://backups at {unused_endpoint}: Connection refused, "
        "after several retries\n"
    )


def test_a_token_service_that_is_down(
    kvorum: CommandLine,
    server: S3Server,
    unused_endpoint: str,
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Path,
) -> None:
    (tmp_path / "token").write_text(TOKEN)
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "")
    monkeypatch.setenv("AWS_WEB_IDENTITY_TOKEN_FILE", str(tmp_path / "token"))
    monkeypatch.setenv("AWS_ENDPOINT_URL_STS", unused_endpoint)
    ran = kvorum("backup", "s3://backups", code=1)
    assert "the credentials endpoint cannot be reached" in ran.err
    assert TOKEN not in ran.err


def test_an_endpoint_that_is_no_object_store_is_reported(
    kvorum: CommandLine, node: NodeProcess, server: S3Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("S3_ENDPOINT", f"http://{node.environ['REST_ADDRESS']}")
    ran = kvorum("backup", "s3://backups", code=1)
    assert "the server there is not an object store (S3_ENDPOINT)" in ran.err


def test_a_node_is_restored_from_the_store(
    kvorum: CommandLine, bucket: TestBucket, tmp_path: Path
) -> None:
    result = kvorum("backup", bucket.url, "-o", "json").json
    restore = ("snapshot", "restore", result["location"], "--data-dir", f"{tmp_path}/new")
    restored = kvorum(*restore, "-o", "json").json
    assert (restored["keys"], restored["formerRevision"]) == (result["keys"], result["revision"])
    assert (tmp_path / "new" / "identity.json").exists()
    others = (
        "--self-id",
        "A",
        "--self-address",
        "a:1",
        "--other-nodes",
        "b:1",
        "--data-dir",
        f"{tmp_path}/other",
    )
    shown = kvorum(*restore[:3], *others).out
    assert f"kvorum snapshot restore {result['location']} --restore-id" in shown


def test_a_missing_or_empty_object_is_reported(kvorum: CommandLine, bucket: TestBucket) -> None:
    ran = kvorum("snapshot", "status", f"{bucket.url}/none", code=1)
    assert ran.err == f"kvorum: object not found: {bucket.url}/none\n"
    bucket.put("empty")
    ran = kvorum("snapshot", "status", f"{bucket.url}/empty", code=1)
    assert "it ends inside its header" in ran.err


def test_a_damaged_object_fails_without_a_traceback(
    kvorum: CommandLine, bucket: TestBucket
) -> None:
    result = kvorum("backup", bucket.url, "-o", "json").json
    bucket.server.faults = [Fault("GET", result["name"], change=lambda body: body[:-20])]
    for command in (("status",), ("restore", "--data-dir", "/nowhere/at/all")):
        ran = kvorum("snapshot", command[0], result["location"], *command[1:], code=1)
        assert "Traceback" not in ran.err
