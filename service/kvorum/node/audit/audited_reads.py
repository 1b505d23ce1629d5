"""Reads that are told to the audit log, if it is to have them."""

from asyncio import Future, ensure_future
from collections.abc import Awaitable, Callable, Coroutine
from functools import partial
from typing import Any, TypeVar

from kvorum.mvcc.types import EVERYTHING, KeyRange, prefix_range, single_key
from kvorum.node.audit.telling import Telling, Told, followed, tell_end
from kvorum.node.reads.read_results import (
    KeyCount,
    KeyHistory,
    KeyRead,
    LeaseView,
    LevelRead,
    ReadResult,
)
from kvorum.node.reads.read_service import ReadService
from kvorum.node.waiter import Waiter

_Result = TypeVar("_Result")


class AuditedReads(ReadService):
    """Methods as of the base class."""

    def __init__(self, telling: Telling, *parts: Any, **named: Any) -> None:
        super().__init__(*parts, **named)
        self._telling = telling

    def get(self, request_id: str, key: bytes, *, is_awaited: bool = False) -> "Future[ReadResult]":
        future = super().get(request_id, key, is_awaited=is_awaited)
        return self._followed("get", single_key(key), future)

    def get_for(self, waiter: Waiter[ReadResult], request_id: str, key: bytes) -> None:
        super().get_for(Told(self._reading("get", single_key(key)), waiter), request_id, key)

    def get_stale(self, request_id: str, key: bytes) -> ReadResult:
        result = super().get_stale(request_id, key)
        self._tell("get", single_key(key))
        return result

    def read_at(
        self, request_id: str, key: bytes, revision: int, *, stale: bool = False
    ) -> "Future[ReadResult]":
        future = super().read_at(request_id, key, revision, stale=stale)
        return self._followed("get", single_key(key), future)

    def range_for(
        self, waiter: Waiter[KeyRead], request_id: str, keys: KeyRange, **options: Any
    ) -> None:
        if isinstance(waiter, Future):  # traces follow futures alone
            super().range_for(waiter, request_id, keys, **options)
            waiter.add_done_callback(partial(tell_end, self._reading("range", keys)))
        else:
            told = Told(self._reading("range", keys), waiter)
            super().range_for(told, request_id, keys, **options)

    def history(self, request_id: str, key: bytes, **options: Any) -> Awaitable[KeyHistory]:
        future = ensure_future(super().history(request_id, key, **options))
        return self._followed("history", single_key(key), future)

    def level(
        self, request_id: str, prefix: bytes, delimiter: bytes, start: bytes, **options: Any
    ) -> "Future[LevelRead]":
        future = super().level(request_id, prefix, delimiter, start, **options)
        return self._followed("range", prefix_range(prefix), future)

    def count(
        self, request_id: str, keys: KeyRange, **options: Any
    ) -> Coroutine[Any, Any, KeyCount]:
        ended = partial(self._reading("count", keys), None)
        return followed(super().count(request_id, keys, **options), ended)

    def leases(self, after: str = "", *, limit: int) -> tuple[LeaseView, ...]:
        found = super().leases(after, limit=limit)
        self._tell("leases", EVERYTHING)
        return found

    # --- parts -------------------------------------------------------------------------

    def _tell(self, operation: str, keys: KeyRange) -> None:
        self._telling.read(operation, (keys,), self._telling.whence())

    def _reading(
        self, operation: str, keys: KeyRange
    ) -> Callable[[object, BaseException | None], None]:
        """To be called with what becomes of a read that begins now."""
        return partial(self._telling.read, operation, (keys,), self._telling.whence())

    def _followed(
        self, operation: str, keys: KeyRange, future: "Future[_Result]"
    ) -> "Future[_Result]":
        future.add_done_callback(partial(tell_end, self._reading(operation, keys)))
        return future
