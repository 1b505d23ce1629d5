"""Clients of etcd's Watch service, and the check of what they received.

A client keeps several watches on one stream, and resumes them on another node when it ends. Every
response must continue exactly where the previous one stopped, so watches are ordered, unique,
reliable, atomic, resumable and bookmarkable, as etcd's API guarantees define these terms.
"""

from collections.abc import Sequence
from contextlib import closing

from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.net.http2.calls import CallFailed, Status
from tests.simulator.history import WrongAnswer
from tests.simulator.workloads.base import Workload
from tests.simulator.workloads.etcd_model import Past
from tests.simulator.workloads.etcd_port import EtcdPort, Stream

_ALL_WATCHES = -1
_QUIET_S = 0.7


class Watch:
    """One watch, resumed any number of times. It has received everything up to ``progress``."""

    def __init__(self, create: pb.WatchCreateRequest) -> None:
        self.create = create
        self.progress = 0
        self.responses: list[pb.WatchResponse] = []

    def add(self, response: pb.WatchResponse) -> None:
        self.responses.append(response)
        self.progress = _progress_after(response)

    def wants(self, event: pb.Event) -> bool:
        create = self.create
        hidden = create.NOPUT if event.type == pb.Event.PUT else create.NODELETE
        end = create.range_end or create.key + b"\0"
        return create.key <= event.kv.key < end and hidden not in create.filters


def _progress_after(response: pb.WatchResponse) -> int:
    if response.compact_revision:
        return response.compact_revision - 1
    return response.events[-1].kv.mod_revision if response.events else response.header.revision


class WatchClient:
    def __init__(self, workload: Workload, port: EtcdPort, watches: Sequence[Watch]) -> None:
        self.watches = dict(enumerate(watches, 1))
        self._workload = workload
        self._port = port

    async def watch(self) -> None:
        """Watch on a random node until a watch or the stream ends, or for a random time."""
        workload = self._workload
        until_s = workload.loop.time() + workload.random.uniform(1, 6)
        try:
            with closing(self._port.open("Watch")) as stream:
                for number, watch in self.watches.items():
                    watch.create.watch_id, watch.create.start_revision = number, watch.progress + 1
                    stream.send(pb.WatchRequest(create_request=watch.create))
                while workload.loop.time() < until_s and await self._receive(stream):
                    pass
        except CallFailed:
            workload.counts["etcd watch errors"] += 1

    async def _receive(self, stream: Stream) -> bool:
        """Record the next response, or ask for progress. Return False if a watch was cancelled."""
        try:
            response: pb.WatchResponse = await stream.receive(_QUIET_S)
        except CallFailed as failure:
            if failure.status is not Status.DEADLINE_EXCEEDED:
                raise
            stream.send(pb.WatchRequest(progress_request=pb.WatchProgressRequest()))
            return True
        if response.compact_revision or not (response.created or response.canceled):
            is_for_all = response.watch_id == _ALL_WATCHES
            for watch in self.watches.values() if is_for_all else [self.watches[response.watch_id]]:
                watch.add(response)
            self._workload.counts["etcd events"] += len(response.events)
            self._workload.counts["etcd bookmarks"] += not (response.events or response.canceled)
        return not response.canceled


def check_watch(past: Past, watch: Watch, compacted: int) -> None:
    """Raise :class:`WrongAnswer` unless a watch received exactly the log's events, in order.

    ``compacted`` is the revision up to which the history was compacted in the end.
    """
    done, name = 0, f"the etcd watch of {watch.create.key!r}"
    for response in watch.responses:
        progress = _progress_after(response)
        if not done <= progress < len(past.events):
            raise WrongAnswer(f"{name} went from revision {done} to {progress}")
        if response.compact_revision:
            if not done < progress <= compacted:
                raise WrongAnswer(f"{name} was cancelled, but revision {done + 1} is retained")
        else:
            events = (
                event
                for revision_events in past.events[done + 1 : progress + 1]
                for event in revision_events
            )
            due = [
                event if watch.create.prev_kv else pb.Event(type=event.type, kv=event.kv)
                for event in filter(watch.wants, events)
            ]
            if list(response.events) != due:
                raise WrongAnswer(f"after revision {done}, {name} received {response}, not {due}")
        done = progress
