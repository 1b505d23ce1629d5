"""Cleanup in an object store after lost or incorrect responses."""

from collections.abc import Iterator
from typing import cast

import pytest

from kvorum.backup.s3 import Bucket, ObjectStoreError, Reading
from kvorum.backup.s3_target import S3Target
from kvorum.backup.targets import Upload, VerifyingStream
from kvorum.util.reporting import ToolError

NAME = "kvorum-20261123T030000Z-r5.snapshot"


class FakeBucket:
    """An in-memory bucket. The operations in ``fails`` take effect and then raise an error."""

    def __init__(self, *fails: str, etag: str = "") -> None:
        self.objects: dict[str, bytes] = {}
        self._fails = fails
        self._etag = etag

    def put(self, name: str, reading: Reading) -> str:
        content = b""
        while part := reading.read(100):
            content += part
        self.objects[name] = content
        self._maybe_fail("put")
        return self._etag

    def size_bytes(self, name: str) -> int | None:
        self._maybe_fail("size_bytes")
        return len(self.objects[name]) if name in self.objects else None

    def read(self, name: str) -> Iterator[bytes]:
        self._maybe_fail("read")
        yield self.objects[name]

    def remove(self, name: str) -> None:
        self._maybe_fail("remove")
        self.objects.pop(name, None)

    def shown(self, name: str) -> str:
        return f"s3://b/{name}"

    def _maybe_fail(self, operation: str) -> None:
        if operation in self._fails:
            raise ObjectStoreError(f"cannot {operation} it: the connection was lost")


def keep(bucket: FakeBucket, content: bytes, *, reads_back: bool = True) -> S3Target:
    place = S3Target(cast("Bucket", bucket), reads_back=reads_back)
    stream = VerifyingStream("b", iter([content]), len(content), lambda done: None)
    place.keep(Upload(stream), NAME, lambda done: None)
    return place


def test_a_backup_is_uploaded(backup: bytes) -> None:
    bucket = FakeBucket()
    keep(bucket, backup)
    assert bucket.objects == {NAME: backup}


@pytest.mark.parametrize("operation", ["put", "read"])
def test_a_lost_response_leaves_no_unverified_object(backup: bytes, operation: str) -> None:
    """The object may exist despite the error, and has not been verified."""
    bucket = FakeBucket(operation)
    with pytest.raises(ObjectStoreError, match="the connection was lost"):
        keep(bucket, backup)
    assert bucket.objects == {}


def test_a_failed_cleanup_warns_of_an_unverified_object(backup: bytes) -> None:
    with pytest.raises(ToolError) as caught:
        keep(FakeBucket("read", "remove"), backup)
    assert str(caught.value) == (
        "cannot read it: the connection was lost. An unverified object may remain, "
        "because deleting it also failed: cannot remove it: the connection was lost"
    )


def test_another_checksum_is_rejected(backup: bytes) -> None:
    bucket = FakeBucket(etag="0" * 32)
    with pytest.raises(ToolError, match=f"has checksum {'0' * 32}, but [0-9a-f]{{32}} was"):
        keep(bucket, backup, reads_back=False)
    assert bucket.objects == {}


def test_an_etag_that_is_no_checksum_proves_nothing(backup: bytes) -> None:
    bucket = FakeBucket(etag="CLnMhd+n5ocDEAE=")
    keep(bucket, backup, reads_back=False)
    assert bucket.objects == {NAME: backup}


def test_a_size_that_may_not_be_read_costs_no_backup(
    backup: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    bucket = FakeBucket("size_bytes")
    with pytest.raises(ObjectStoreError):  # The cause is unknown.
        keep(bucket, backup, reads_back=False)
    assert bucket.objects == {}

    def refuse(_name: str) -> int:
        raise ObjectStoreError("access denied", "AccessDenied")

    monkeypatch.setattr(bucket, "size_bytes", refuse)
    place = keep(bucket, backup, reads_back=False)
    assert place.verification_warning == "its size was not compared: access denied"
    assert bucket.objects == {NAME: backup}


def test_another_size_is_rejected(backup: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    bucket = FakeBucket()
    monkeypatch.setattr(bucket, "size_bytes", lambda _name: 7)
    with pytest.raises(ToolError, match=f"has 7 bytes, but {len(backup)} bytes were stored"):
        keep(bucket, backup, reads_back=False)
    monkeypatch.setattr(bucket, "size_bytes", lambda _name: None)
    with pytest.raises(ToolError, match="is missing"):
        keep(bucket, backup, reads_back=False)
