"""The cluster, the clock and the log as a continuous backup sees them. Tests replace all three."""

import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager
from typing import Protocol

import msgspec
from msgspec import Struct

from kvorum.backup.files import File
from kvorum.backup.single import LAST_KEY, recent_backup
from kvorum.backup.targets import Offer
from kvorum.backup.timelines import Mark, Marks
from kvorum.client.environment import ClientOptions
from kvorum.client.errors import ClientError, Compacted, WrongCluster
from kvorum.client.request import Call
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire.feeds import StreamInterrupted
from kvorum.mvcc.changes import END, BatchHead, decode_frame
from kvorum.util.reporting import Reporter, ToolError

RESTORABLE_KEY = "_backups/continuous"
"""The key with the newest restorable time and revision, which nodes export as a metric.

Both are 0 until a continuous backup has succeeded for the first time.
"""
MARKS = "_backups/timelines/"
"""The prefix of the keys that name the timelines which a cluster's state descends from."""
_POLL_TIMEOUT_S = 10.0
_WRITE_TIMEOUT_S = 2.0


class Clock:
    def unix_ms(self) -> int:
        """Return the wall clock's time, which can step in either direction."""
        return time.time_ns() // 1_000_000

    def monotonic_ms(self) -> int:
        return time.monotonic_ns() // 1_000_000


class Log(Reporter, Protocol):
    def event(self, kind: str, text: str, file: File) -> None:
        """Log a step of a continuous backup."""


class FollowedCluster(Protocol):
    """Methods raise ClientError or ToolError."""

    def changes(self, after: int | None, users_index: int | None) -> tuple[BatchHead, memoryview]:
        """Return the head and the other frames of the batch after a revision, or after the newest.

        Raises Compacted or FutureRevision if the cluster does not have that history.
        """

    def backup(self) -> AbstractContextManager[Offer]:
        """Open a full backup with every write acknowledged so far."""

    def records(self) -> list[tuple[str, bytes, int]]:
        """Return the key, the value and the create revision of everything under ``_backups/``."""

    def put(self, key: str, value: dict[str, object]) -> None: ...


class _StoredMark(Struct):
    revision: int
    time: int = 0


def read_marks(cluster: FollowedCluster) -> Marks:
    """Read what backup processes have written into a cluster, and ignore what they cannot have."""
    marks, records = [], []
    for key, value, created in sorted(cluster.records(), key=lambda record: record[2]):
        try:
            record = msgspec.json.decode(value, type=_StoredMark)
        except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
            continue
        if key in (LAST_KEY, RESTORABLE_KEY):
            records.append((record.time * 1000, record.revision))
        # A lower revision means that the mark was meant for a cluster that was emptied meanwhile.
        elif key.startswith(MARKS) and created > record.revision:
            marks.append(Mark(key.removeprefix(MARKS), created))
    return Marks(marks, records)


class RemoteCluster:
    """A cluster behind a client, which is replaced when its options or the cluster change.

    ``options`` returns the current endpoint and credentials, and ``connect`` creates a client.
    """

    def __init__(
        self,
        connect: Callable[[ClientOptions], ToolClient],
        options: Callable[[], ClientOptions],
        timeout_s: float | None,
    ) -> None:
        self._connect, self._options = connect, options
        self._timeout_s = timeout_s  # for the first byte of a full backup
        self._used = options()
        self._client = connect(self._used)
        self._endpoint = ""  # the node that served the last batch

    def close(self) -> None:
        self._client.close()

    def changes(self, after: int | None, users_index: int | None) -> tuple[BatchHead, memoryview]:
        with self._reconnecting():
            try:
                return self._fetch(after, users_index)
            except Compacted as error:
                holder, self._endpoint = self._endpoint, ""
                if not holder or error.problem is None or error.problem.endpoint == holder:
                    raise
            self._client.executor.router.served(holder)  # It may have been slow, and holds them.
            return self._fetch(after, users_index)

    def backup(self) -> AbstractContextManager[Offer]:
        return recent_backup(self._client, self._timeout_s)

    def records(self) -> list[tuple[str, bytes, int]]:
        with self._reconnecting():
            items = self._client.range(prefix="_backups/")
            return [(item.key, item.raw, item.create_revision) for item in items]

    def put(self, key: str, value: dict[str, object]) -> None:
        self._client.put(key, value, timeout_s=_WRITE_TIMEOUT_S)

    @contextmanager
    def _reconnecting(self) -> Iterator[None]:
        """Prepare a new client for the next call if this one fails permanently. Not thread-safe."""
        try:
            yield
        except ClientError as error:
            current = self._options()
            if current != self._used or isinstance(error, WrongCluster):
                former, self._client, self._used = self._client, self._connect(current), current
                former.close()
            raise

    def _fetch(self, after: int | None, users_index: int | None) -> tuple[BatchHead, memoryview]:
        query = {"after": after, "usersIndex": users_index}
        call = Call(
            "changes",
            "GET",
            "/changes",
            lambda response: response,
            query=tuple((name, str(value)) for name, value in query.items() if value is not None),
            headers=(("accept-encoding", "identity"),),
            is_stream=True,
            read_timeout_s=_POLL_TIMEOUT_S,
            prefers_leader=False,
        )
        stream = self._client.executor.open(call, _POLL_TIMEOUT_S)
        try:
            with closing(stream):
                content = b"".join(iter(stream.next_part, b""))
            head, rest = decode_frame(memoryview(content))
        except (StreamInterrupted, ValueError) as error:
            text = f"the response of {stream.head.endpoint} is incomplete: {error}"
            raise ToolError(text) from error
        if not (isinstance(head, BatchHead) and content.endswith(END)):
            raise ToolError(f"{stream.head.endpoint} did not send a batch of changes")
        self._endpoint = stream.head.endpoint
        return head, rest
