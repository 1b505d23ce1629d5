"""Measure a leader's CPU time per put, without sockets or disk I/O.

    python -m bench.cost.leader_work [--connections 64] [--puts 4000] [--rounds 6] [--joined 0]

One process parses the requests, runs a whole member, and encodes the responses and the messages for
two followers. The fake disk and followers acknowledge immediately. This is less sensitive to other
load than a ``wrk`` run. To compare versions, alternate runs and use the fastest round.

With ``--joined``, each request carries that many puts of the Python client.
"""

import argparse
import asyncio
import time
from asyncio import Future
from collections.abc import Sequence

import msgspec
import uvloop
from msgspec.structs import replace
from prometheus_client import CollectorRegistry

from kvorum.client.wire import calls
from kvorum.client.wire.http import build_request
from kvorum.client.wire.retry import Send
from kvorum.mvcc.format_level import FIRST_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.net.asgi import UnreadResponses
from kvorum.node.auth.login import Caller
from kvorum.node.member import Member, Ports
from kvorum.node.ports import Origin
from kvorum.raft.membership import Membership
from kvorum.raft.messages import (
    AppendEntries,
    AppendResponse,
    Message,
    RequestVote,
    VoteResponse,
)
from kvorum.raft.types import Entry, EntryId, HardState, Index, NodeId
from kvorum.rest.fastpath import FastPath, FastRequest
from kvorum.rest.types import RestOptions
from kvorum.schemas.joined import JOINED_TYPE
from kvorum.telemetry.metrics.all_metrics import MemberMetrics
from kvorum.transport.codec import encode_batch
from tests.simulator.sim_cluster import NODE_OPTIONS
from tests.support.node.memory_snapshots import MemorySnapshots, done

MEMBERS = tuple(NodeId(f"node-{number}:8001") for number in (1, 2, 3))
OPTIONS = replace(
    NODE_OPTIONS,
    member=MEMBERS[0],
    node_id=MEMBERS[0],
    tick_s=0.05,
    request_timeout_s=10.0,
    snapshot_entries=100_000,
)
KEYS = 1000
VALUE = b'{"value":"%s"}' % (b"x" * 256)
REQUEST = (
    b"PUT /key/key-%%d HTTP/1.1\r\nHost: localhost:8081\r\nContent-Type: application/json\r\n"
    b"Content-Length: %d\r\n\r\n%s"
) % (len(VALUE), VALUE)


def _joined_request(numbers: range) -> bytes:
    """Return a request that carries a put of the Python client for each number."""
    headers = (("x-kvorum-after-index", str(2**62)),)  # No attempt is too old.
    puts = [calls.put(f"key-{number % KEYS}", "x" * 254) for number in numbers]
    steps = [Send("http://localhost:8081", put, 1, 1, 1, headers) for put in puts]
    body = msgspec.msgpack.encode([build_request(step, ()) for step in steps])
    head = f"Host: localhost:8081\r\nContent-Type: {JOINED_TYPE}\r\nContent-Length: {len(body)}"
    return f"POST /joined HTTP/1.1\r\n{head}\r\n\r\n".encode() + body


def _requests(puts: int, joined: int) -> list[bytes]:
    if not joined:
        return [REQUEST % (number % KEYS) for number in range(puts)]
    return [_joined_request(range(puts)[at : at + joined]) for at in range(0, puts, joined)]


class _Clock:
    def monotonic_s(self) -> float:
        return time.monotonic()


class _Disk:
    """A fake log whose writes complete in the next event loop iteration."""

    def append(
        self,
        _hard_state: HardState | None,
        _entries: Sequence[Entry],
        _base: EntryId | None = None,
    ) -> Future[None]:
        loop = asyncio.get_running_loop()
        written: Future[None] = loop.create_future()
        loop.call_soon(written.set_result, None)
        return written

    def release(self, _index: Index) -> Future[None]:
        return done(None)

    def use_level(self, _level: int) -> Future[None]:
        return done(None)


class _Followers:
    """Fake followers that accept every request in the next event loop iteration."""

    def __init__(self) -> None:
        self.leader: Member | None = None

    def send(self, messages: Sequence[Message]) -> None:
        encode_batch(messages)
        assert self.leader is not None, "nothing is sent before the member runs"
        responses = [
            response for message in messages if (response := _response(message)) is not None
        ]
        asyncio.get_running_loop().call_soon(self.leader.deliver, responses)

    def set_members(self, index: Index, members: Sequence[NodeId]) -> None:
        """Do nothing, because the membership is fixed."""

    def level_max_of(self, _member: NodeId) -> int:
        return FIRST_LEVEL

    def release_of(self, _member: NodeId) -> str:
        return ""


def _response(message: Message) -> Message | None:
    to, sender, term = message.sender, message.to, message.term
    if isinstance(message, RequestVote):
        return VoteResponse(to=to, sender=sender, term=term, granted=True, pre=message.pre)
    if isinstance(message, AppendEntries):
        match = message.entries[-1].index if message.entries else message.prev.index
        return AppendResponse(
            to=to, sender=sender, term=term, success=True, match=match, round=message.round
        )
    return None


class _NoMetrics:
    def request(self, route: str, method: str, status: int, duration_s: float) -> None:
        """Discard the measurement."""


class _Puts:
    """The requests that all connections share."""

    def __init__(self, direct: FastPath, requests: list[bytes]) -> None:
        self.direct = direct
        self.left = requests
        self._unanswered = len(requests)
        self.done: Future[None] = asyncio.get_running_loop().create_future()

    def answered(self) -> None:
        self._unanswered -= 1
        if not self._unanswered:
            self.done.set_result(None)


class _Client:
    """A fake connection that sends its next put when it receives a response."""

    scheme = "http"
    keep_alive = True
    default_headers = ((b"server", b"kvorum"),)
    unread = UnreadResponses()

    def __init__(self, puts: _Puts) -> None:
        self.caller = Caller()
        self.fast_request: FastRequest | None = None
        self._puts = puts

    def send(self) -> None:
        puts = self._puts
        if puts.left:
            taken = puts.direct.take(puts.left.pop(), self)
            assert taken, "the fast path accepts the request"

    def unsent_bytes(self) -> int:
        return 0

    def respond(self, answer: bytes, *, last: bool) -> None:
        assert answer.startswith(b"HTTP/1.1 200 "), answer
        assert b'"success":true' in answer, answer
        assert not last, "the connection stays open"
        self._puts.answered()
        asyncio.get_running_loop().call_soon(self.send)


async def measure(connections: int, puts: int, rounds: int, joined: int = 0) -> list[float]:
    """Return the CPU microseconds per put for each round."""
    followers = _Followers()
    member = followers.leader = Member(
        OPTIONS,
        Origin(Membership(MEMBERS), StateMachine(), HardState(), []),
        Ports(
            log=_Disk(),
            snapshots=MemorySnapshots(),
            peers=followers,
            clock=_Clock(),
            random_ticks=lambda low, _high: low,
            name_of=str,
        ),
        MemberMetrics(CollectorRegistry()),
    )
    call_soon = asyncio.get_running_loop().call_soon
    direct = FastPath(member.auth, RestOptions(version=""), _NoMetrics(), call_soon)
    found: list[float] = []
    async with asyncio.TaskGroup() as tasks:
        running = tasks.create_task(member.run())
        while not member.leadership.is_leader:  # noqa: ASYNC110 - once, before the measurement
            await asyncio.sleep(OPTIONS.tick_s)
        for _ in range(rounds):
            load = _Puts(direct, _requests(puts, joined))
            start_s = time.process_time()
            for _ in range(connections):
                _Client(load).send()
            await load.done
            found.append((time.process_time() - start_s) / puts * 1e6)
        running.cancel()
    return found


def main() -> None:
    parser = argparse.ArgumentParser(description="Measure a leader's CPU time per put.")
    parser.add_argument("--connections", type=int, default=64)
    parser.add_argument("--puts", type=int, default=4000, help="puts per round")
    parser.add_argument("--rounds", type=int, default=6)
    parser.add_argument("--joined", type=int, default=0, help="puts per request")
    options = parser.parse_args()
    found = uvloop.run(measure(options.connections, options.puts, options.rounds, options.joined))
    print(f"{min(found):.1f} us per put;", "rounds:", *(f"{cost_us:.1f}" for cost_us in found))


if __name__ == "__main__":
    main()
