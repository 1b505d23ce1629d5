"""The backup target for S3-compatible object stores.

A multipart upload is invisible until it is completed, which happens only after the whole backup has
been verified. Nothing is written to the local disk.
"""

import hashlib
import re
import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from threading import current_thread, main_thread
from types import FrameType

from kvorum.backup.files import FileMissing
from kvorum.backup.location import Names
from kvorum.backup.s3 import PART_BYTES, Bucket, ObjectStoreError
from kvorum.backup.targets import Checksum, Upload, verify_bytes
from kvorum.util.reporting import Progress, ToolError

_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
_MD5 = re.compile(r"[0-9a-f]{32}")
_ACCESS_ERRORS = ("AccessDenied", "NoSuchBucket", "InvalidAccessKeyId", "SignatureDoesNotMatch")


class S3Target:
    """A backup target in a bucket. Without ``reads_back``, only the ETag or size is verified."""

    def __init__(self, bucket: Bucket, *, reads_back: bool) -> None:
        self.verification_warning = ""
        self._bucket = bucket
        self._reads_back = reads_back

    def check_usable(self, names: Names, *, needs_names: bool) -> None:
        """Check that the bucket can be listed. Ignore AccessDenied unless ``needs_names``."""
        try:
            self._bucket.names(names.beginning, f"{names.beginning}~")  # after all backups
        except ObjectStoreError as error:
            if needs_names or error.store_code != "AccessDenied":
                raise

    def keep(self, stream: Upload, name: str, on_progress: Progress) -> None:
        """Upload and verify a backup. On failure, delete the object if it may have been created."""
        upload = _Upload(stream, counts_etag=not self._reads_back)
        try:
            etag = self._put(name, upload)
            if upload.etag is None:
                verify_bytes(self.shown(name), stream.content, self._bucket.read(name), on_progress)
            else:
                self._verify_metadata(name, stream.content, etag, upload.etag.text)
        except BaseException as reason:
            if upload.may_be_stored:
                self._discard(name, reason)
            raise

    def _put(self, name: str, upload: _Upload) -> str:
        try:
            with upload.deferring_signals():
                return self._bucket.put(name, upload)
        except ObjectStoreError as error:
            if error.store_code in _ACCESS_ERRORS:
                upload.may_be_stored = False
            raise

    def names(self, prefix: str, after: str = "") -> list[str]:
        return self._bucket.names(prefix, after)

    def read(self, name: str) -> Iterator[bytes]:
        return self._bucket.read(name)

    def remove(self, name: str) -> None:
        with suppress(FileMissing):  # Unlike S3, some stores report that as an error.
            self._bucket.remove(name)

    def shown(self, name: str) -> str:
        return self._bucket.shown(name)

    def _verify_metadata(self, name: str, content: Checksum, etag: str, expected: str) -> None:
        """Verify an upload by its ETag, which needs no read permission, or else by its size.

        An unexpected ETag of a multipart upload does not show damage. It can depend on the
        bucket's encryption, which MinIO does not report when it completes the upload. Each part is
        sent with a checksum for the store to verify.
        """
        if etag == expected:
            return
        if _MD5.fullmatch(etag) and _MD5.fullmatch(expected):
            raise ToolError(f"{self.shown(name)} has checksum {etag}, but {expected} was stored")
        try:
            size_bytes = self._bucket.size_bytes(name)
        except ObjectStoreError as error:
            if error.store_code != "AccessDenied":
                raise
            self.verification_warning = f"its size was not compared: {error}"
            return
        if size_bytes != content.size_bytes:
            found = "is missing" if size_bytes is None else f"has {size_bytes} bytes"
            raise ToolError(
                f"{self.shown(name)} {found}, but {content.size_bytes} bytes were stored"
            )

    def _discard(self, name: str, reason: BaseException) -> None:
        """Delete an object that may exist but was not verified."""
        try:
            self._bucket.remove(name)
        except ObjectStoreError as error:
            raise ToolError(
                f"{str(reason) or 'interrupted'}. An unverified object may remain, because "
                f"deleting it also failed: {error}"
            ) from reason


class _Upload:
    """The stream that minio uploads. It turns signals into an exception at the next read.

    minio aborts a multipart upload on an ``Exception``, but not on KeyboardInterrupt.
    """

    def __init__(self, stream: Upload, *, counts_etag: bool) -> None:
        self._stream = stream
        self.etag = _Etag() if counts_etag else None
        self._deferred: Callable[[], object] | None = None  # the handler of a received signal
        self.may_be_stored = False
        """Whether the object may exist, which is possible only after the last byte was read."""

    def read(self, size_bytes: int, /) -> bytes:
        if self._deferred is not None:
            raise ToolError("the upload was interrupted")
        part = self._stream.read(size_bytes)
        if self.etag is not None:
            self.etag.add(part)
        self.may_be_stored = not part
        return part

    @contextmanager
    def deferring_signals(self) -> Iterator[None]:
        """Make a signal fail the next read, and run its handler after the block.

        A second signal is handled at once.
        """
        numbers = _SIGNALS if current_thread() is main_thread() else ()
        handlers = {
            int(number): found for number in numbers if callable(found := signal.getsignal(number))
        }

        def defer(number: int, frame: FrameType | None) -> None:
            if self._deferred is not None:
                self._deferred()
            self._deferred = partial(handlers[number], number, frame)

        for number in handlers:
            signal.signal(number, defer)
        try:
            yield
        finally:
            for number, handler in handlers.items():
                signal.signal(number, handler)
            if self._deferred is not None:
                self._deferred()


class _Etag:
    """The expected ETag of an unencrypted object: its MD5, or the MD5 of its parts' MD5s."""

    def __init__(self) -> None:
        self._parts: list[bytes] = []
        self._digest = hashlib.md5(usedforsecurity=False)
        self._part_left_bytes = PART_BYTES

    def add(self, part: bytes) -> None:
        view = memoryview(part)
        while view:
            if not self._part_left_bytes:
                self._parts.append(self._digest.digest())
                self._digest, self._part_left_bytes = hashlib.md5(usedforsecurity=False), PART_BYTES
            fitting = view[: self._part_left_bytes]
            self._digest.update(fitting)
            self._part_left_bytes -= len(fitting)
            view = view[len(fitting) :]

    @property
    def text(self) -> str:
        if not self._parts:
            return self._digest.hexdigest()
        parts = [*self._parts, self._digest.digest()]
        return f"{hashlib.md5(b''.join(parts), usedforsecurity=False).hexdigest()}-{len(parts)}"
