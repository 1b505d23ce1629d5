"""The watches of a case. They share one stream, as in the Go client."""

import queue
import threading
from collections.abc import Callable, Iterator, Sequence

import grpc

from kvorum.etcd.api import METHODS
from kvorum.etcd.pb import etcd_pb2 as pb
from tests.compat.etcd.answers import error_text, pair, relative

LAST_KEY, LAST_WATCH = b"~last", 999
"""A sentinel that is written and watched last, to show that earlier events have arrived."""


class Watches:
    """Collects the server's watch responses, which are shown at the end of the case."""

    def __init__(self, channel: grpc.Channel, base: int) -> None:
        self._base = base
        self._requests: queue.Queue[pb.WatchRequest | None] = queue.Queue()
        self._responses: list[pb.WatchResponse] = []
        self._news = threading.Condition()
        self._error = ""
        method = METHODS["Watch"]
        call = channel.stream_stream(
            method.path, method.request.SerializeToString, pb.WatchResponse.FromString
        )
        self._call = call(iter(self._requests.get, None))
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self) -> None:
        try:
            for response in self._call:
                with self._news:
                    self._responses.append(response)
                    self._news.notify_all()
        except grpc.RpcError as error:
            with self._news:
                self._error = error_text(error)
                self._news.notify_all()

    def create(self, request: pb.WatchRequest) -> None:
        """Create a watch, and wait for the server's response."""
        before = self._count_created()
        self._requests.put(request)
        self._await(lambda: self._count_created() > before, within_s=10)

    def _count_created(self) -> int:
        return sum(response.created for response in self._responses)

    def cancel(self, watch_id: int) -> None:
        """Cancel a watch, and wait for the server's response."""
        request = pb.WatchCancelRequest(watch_id=watch_id)
        self._requests.put(pb.WatchRequest(cancel_request=request))
        self._await(lambda: any(response.canceled for response in self._responses), within_s=10)

    def ask_for_progress(self) -> None:
        """Request progress until it arrives. A server does not respond while its watches lag."""
        request = pb.WatchRequest(progress_request=pb.WatchProgressRequest())
        for _ in range(100):
            self._requests.put(request)
            if self._await(lambda: any(map(_is_progress, self._responses)), within_s=0.1):
                return

    def _await(self, condition: Callable[[], bool], *, within_s: float) -> bool:
        with self._news:
            return bool(self._news.wait_for(lambda: self._error or condition(), within_s))

    def await_lines(self, count: int, *, within_s: float) -> None:
        """Wait until there are at least ``count`` lines to show."""
        self._await(lambda: len(self.lines()) >= count, within_s=within_s)

    def finish(self, lines: int, *, within_s: float) -> None:
        """Wait until there are at least ``lines`` lines, and the sentinel's event has arrived."""
        self._await(lambda: len(self.lines()) >= lines and self._saw_last(), within_s=within_s)

    def _saw_last(self) -> bool:
        return any(r.watch_id == LAST_WATCH and r.events for r in self._responses)

    def error(self) -> str:
        return self._error

    def lines(self) -> Sequence[str]:
        """Format the responses, grouped by watch. Plain ``created`` responses are omitted."""
        seen = [r for r in self._responses if r.watch_id != LAST_WATCH]
        seen.sort(key=lambda response: response.watch_id)
        return [line for response in seen for line in self._lines(response)]

    def _lines(self, response: pb.WatchResponse) -> Iterator[str]:
        name = f"#{response.watch_id}"
        yield from (f"{name} {self._event(event)}" for event in response.events)
        if any(event.kv.mod_revision > response.header.revision for event in response.events):
            yield f"{name} has an event newer than its header"
        if response.fragment:
            yield f"{name} goes on in another part"
        if response.canceled:
            compacted = relative(response.compact_revision, self._base)
            at = f" compacted {compacted}" if response.compact_revision else ""
            yield f"{name} canceled{at}: {response.cancel_reason}".rstrip(": ")
        if _is_progress(response):
            yield f"{name} progress {relative(response.header.revision, self._base)}"

    def _event(self, event: pb.Event) -> str:
        before = f" ← {pair(event.prev_kv, self._base)}" if event.HasField("prev_kv") else ""
        return f"{pb.Event.EventType.Name(event.type)} {pair(event.kv, self._base)}{before}"

    def close(self) -> None:
        self._requests.put(None)
        self._call.cancel()
        self._reader.join()


def _is_progress(response: pb.WatchResponse) -> bool:
    return not (response.events or response.created or response.canceled)
