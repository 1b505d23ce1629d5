"""What locks and elections of etcd's clients have in common: a queue of keys below a name.

A claim is the key ``NAME/LEASE``, bound to that lease. The oldest key below a name holds; clients
that build locks by themselves, as Go's do, stand in the same queue.
"""

import asyncio
from asyncio import Future
from functools import partial
from typing import Final, NamedTuple

from kvorum.errors import WatchEnded
from kvorum.etcd.api import Headers, Messages, async_unary, service, stream
from kvorum.etcd.convert import content_type_of, lease_id, lease_number, pair
from kvorum.etcd.errors import EtcdError, check
from kvorum.etcd.lease import LeaseIndex
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.http2.calls import CallFailed, Handlers, Status, StreamCall, StreamHandler
from kvorum.mvcc.commands import Access, Compare, DeleteOp, Field, PutOp, Relation
from kvorum.mvcc.types import KeyRange, Outcome, Record, prefix_range, single_key
from kvorum.mvcc.types import Status as WriteStatus
from kvorum.node.lock_queue import ClaimQueue, ClaimQueues, Item, until_gone
from kvorum.node.locks import LeaderWatch, Renewal, insist_on_withdrawal, revoke
from kvorum.node.service import KvService

# --- candidates

_TTL_MS: Final = 60_000
"""Of a lease that is made for a claim without one."""
_POLL_S: Final = 60.0
"""Whoever waits looks at the queue so often, also if nothing happens."""
_HELD_MAX: Final = 10_000


class Candidate(NamedTuple):
    """``create_revision`` tells it from later ones of the same key."""

    key: bytes
    lease: int
    create_revision: int
    revision: int
    """At which it was asked for; later than its creation if the lease had it already."""


class Held(NamedTuple):
    """``revision``: of the store when it was the claim's turn."""

    candidate: Candidate
    revision: int


class Candidates:
    def __init__(self, node: KvService, leases: LeaseIndex, queues: ClaimQueues) -> None:
        """For one caller; ``queues`` are those of the node."""
        self._node = node
        self._leases = leases
        self._queues = queues
        self._held: dict[bytes, int] = {}  # claims that were answered, and when they were made

    async def hold(self, name: bytes, lease: int, value: bytes) -> Held:
        """Claim, and wait until no older key is left; if that fails, the claim goes.

        Without a lease it gets a new one, whose time begins when the claim holds.
        Raises ``CallFailed`` if the claim goes first.
        """
        prefix = prefix_range(name + b"/")
        self._node.checked((Access.READ, prefix), (Access.WRITE, prefix))
        if lease:
            kept = await self._already_held(b"%s/%x" % (name, lease), lease, value)
            if kept is not None:
                return kept
        started_s = asyncio.get_running_loop().time()
        number = lease or await self._new_lease()
        renewal = None if lease else Renewal(self._node, lease_id(number), _TTL_MS, started_s)
        enqueuing = asyncio.ensure_future(
            self._enqueue(prefix, b"%s/%x" % (name, number), number, value)
        )
        has_waited = False
        try:
            candidate = await asyncio.shield(enqueuing)
            with self._queues.waiting(prefix):
                while True:
                    queue = await self._queues.look_here(self._node, prefix)
                    predecessor = _predecessor(queue, candidate)
                    if predecessor is None:
                        if renewal is not None:
                            await renewal.hand_over()
                        self._remember(candidate)
                        return Held(candidate, queue.revision)
                    has_waited, revision = True, queue.revision  # others follow the queue, too
                    pause_s = _POLL_S if renewal is None else await renewal.go_on()
                    await until_gone(self._node, predecessor, revision, pause_s)
        except BaseException:  # a client that gave up has cancelled this
            if lease:
                enqueuing.add_done_callback(partial(self._withdraw, has_waited=has_waited))
            else:
                revoke(self._node, lease_id(number))
            raise

    async def _already_held(self, key: bytes, lease: int, value: bytes) -> Held | None:
        """If it is as this node made and answered it: then nobody is about to withdraw it."""
        made = self._held.get(key)
        if made is None:
            return None
        await self._node.catch_up()
        record, revision = self._node.get_stale("", key).record, self._node.revision
        if record is None or record.mod_revision != made:
            return None
        candidate = Candidate(key, lease, record.create_revision, revision)
        if record.value != value:
            outcome = await self.put_if(key, candidate.create_revision, lease, value)
            if outcome.status is WriteStatus.OTHERWISE:
                return None
            self._held[key] = outcome.revision
        return Held(candidate, revision)

    def _remember(self, candidate: Candidate) -> None:
        if len(self._held) >= _HELD_MAX:
            self._held.clear()
        self._held[candidate.key] = candidate.revision

    async def _new_lease(self) -> int:
        request_id = self._node.new_request_id()
        number = lease_number(request_id)
        check(await self._node.grant_lease(request_id, lease_id(number), _TTL_MS))
        return number

    async def _enqueue(self, prefix: KeyRange, key: bytes, lease: int, value: bytes) -> Candidate:
        """A write in any case: whoever gave up an earlier request cannot withdraw it then."""
        if not await self._queues.has_room(self._node, prefix, key):
            raise EtcdError.TOO_MANY_REQUESTS.error()
        put = await self._put(key, lease, value)
        outcome = check(await self._node.write(self._node.new_request_id(), (), (put,)))
        record = self._node.get_stale("", key).record
        if record is None:
            raise EtcdError.LEASE_NOT_FOUND.error()
        return Candidate(key, lease, record.create_revision, outcome.revision)

    async def put_if(self, key: bytes, create_revision: int, lease: int, value: bytes) -> Outcome:
        """OTHERWISE if the key was not created then; without a lease it gets a new one."""
        number = lease or await self._new_lease()
        compare = Compare(key, Field.CREATE_REVISION, Relation.EQUAL, create_revision)
        put = await self._put(key, number, value)
        outcome = check(await self._node.write(self._node.new_request_id(), (compare,), (put,)))
        if outcome.status is WriteStatus.OTHERWISE and not lease:
            revoke(self._node, lease_id(number))
        return outcome

    async def delete_if(self, key: bytes, create_revision: int) -> Outcome:
        """The same for a deletion; who may write the key learns no more than whether it is so."""
        compare = Compare(key, Field.CREATE_REVISION, Relation.EQUAL, create_revision)
        node = self._node.checked((Access.WRITE, single_key(key)))
        return check(await node.write(node.new_request_id(), (compare,), (DeleteOp(key),)))

    async def _put(self, key: bytes, lease: int, value: bytes) -> PutOp:
        if self._leases.unknown((lease,)):
            await self._leases.find(lease)
        return PutOp(key, value, self._leases.id_of(lease), 0, content_type_of(value))

    def _withdraw(self, enqueuing: "Future[Candidate]", *, has_waited: bool) -> None:
        """Without waiting.

        A claim that was there before stays if its client may hold the lock. So does one that was
        asked for again meanwhile.
        """
        if enqueuing.cancelled() or enqueuing.exception() is not None:
            return
        candidate = enqueuing.result()
        if has_waited or candidate.revision == candidate.create_revision:
            insist_on_withdrawal(self._node, candidate.key, candidate.revision)

    # --- who leads -------------------------------------------------------------------------

    async def first(self, name: bytes) -> Item | None:
        """The oldest claim."""
        return (await self._queues.look(self._node, prefix_range(name + b"/"))).first()

    async def observe(self, name: bytes) -> LeaderWatch[Item | None]:
        """The oldest claim, and each change of that; the caller closes it."""
        await self._node.catch_up()
        return LeaderWatch(
            *await self._queues.follow(self._node, prefix_range(name + b"/")), _itself
        )


def _predecessor(queue: ClaimQueue, candidate: Candidate) -> bytes | None:
    """The next older key; None if the claim holds. Raises ``CallFailed`` if it has gone."""
    place = queue.place(candidate.key)
    if place is None or place.record.create_revision != candidate.create_revision:
        raise EtcdError.LEASE_NOT_FOUND.error()
    return place.before


def _itself(first: Item | None) -> Item | None:
    return first


def queues_of(own: KvService) -> ClaimQueues:
    """Clients that build locks by themselves name their claims as they like."""
    return ClaimQueues(own.watch, _any)


def _any(_key: bytes, _record: Record) -> bool:
    return True


def with_unknown_status(handlers: Handlers) -> Handlers:
    """Errors of locks and elections have this status, unless another node may do better."""
    return handlers._replace(
        stream={path: _with_unknown_status(one) for path, one in handlers.stream.items()}
    )


def _with_unknown_status(handler: StreamHandler) -> StreamHandler:
    async def handle(call: StreamCall) -> None:
        try:
            await handler(call)
        except CallFailed as failure:
            if failure.status is Status.UNAVAILABLE:
                raise
            raise CallFailed(Status.UNKNOWN, failure.text) from failure

    return handle


# --- lock:
# ``v3lockpb.Lock``: one client at a time.


class Locks:
    def __init__(self, node: KvService, headers: Headers, candidates: Candidates) -> None:
        self._node = node
        self._headers = headers
        self._candidates = candidates

    def handlers(self) -> Handlers:
        return service(
            "v3lockpb.Lock",
            stream={
                "Lock": async_unary(pb.LockRequest, self._lock),
                "Unlock": async_unary(pb.UnlockRequest, self._unlock),
            },
        )

    async def _lock(self, request: pb.LockRequest) -> pb.LockResponse:
        """Answered once the lock is held; a client that gives up leaves the queue."""
        candidate, revision = await self._candidates.hold(request.name, request.lease, b"")
        return pb.LockResponse(header=self._headers.at(revision), key=candidate.key)

    async def _unlock(self, request: pb.UnlockRequest) -> pb.HeaderResponse:
        if not request.key:
            raise EtcdError.KEY_EMPTY.error()
        outcome = await self._node.delete(self._node.new_request_id(), request.key)
        return pb.HeaderResponse(header=self._headers.at(outcome.revision))


# --- election:
# ``v3electionpb.Election``: whoever leads has a value that all others can see.

_NO_LEADER: Final = "election: no leader"
_NOT_LEADER: Final = "election: not leader"
_NO_KEY: Final = '"leader" field must be provided'


class Elections:
    def __init__(self, headers: Headers, candidates: Candidates) -> None:
        self._headers = headers
        self._candidates = candidates

    def handlers(self) -> Handlers:
        return service(
            "v3electionpb.Election",
            stream={
                "Campaign": async_unary(pb.CampaignRequest, self._campaign),
                "Proclaim": async_unary(pb.ProclaimRequest, self._proclaim),
                "Resign": async_unary(pb.ResignRequest, self._resign),
                "Leader": async_unary(pb.LeaderRequest, self._leader),
                "Observe": stream(pb.LeaderRequest, self._observe),
            },
        )

    async def _campaign(self, request: pb.CampaignRequest) -> pb.CampaignResponse:
        """Answered once elected; a client that gives up leaves the queue."""
        name = request.name
        candidate, _ = await self._candidates.hold(name, request.lease, request.value)
        key = pb.LeaderKey(
            name=name, key=candidate.key, rev=candidate.create_revision, lease=candidate.lease
        )
        return pb.CampaignResponse(header=self._headers.at(candidate.revision), leader=key)

    async def _proclaim(self, request: pb.ProclaimRequest) -> pb.HeaderResponse:
        leader = _key_of(request)
        outcome = await self._candidates.put_if(leader.key, leader.rev, leader.lease, request.value)
        if outcome.status is WriteStatus.OTHERWISE:
            raise CallFailed(Status.UNKNOWN, _NOT_LEADER)
        return pb.HeaderResponse(header=self._headers.at(outcome.revision))

    async def _resign(self, request: pb.ResignRequest) -> pb.HeaderResponse:
        """Whoever does not lead has nothing to give up, which is no error."""
        leader = _key_of(request)
        outcome = await self._candidates.delete_if(leader.key, leader.rev)
        return pb.HeaderResponse(header=self._headers.at(outcome.revision))

    async def _leader(self, request: pb.LeaderRequest) -> pb.LeaderResponse:
        leader = await self._candidates.first(request.name)
        if leader is None:
            raise CallFailed(Status.UNKNOWN, _NO_LEADER)
        return self._leader_response(leader)

    async def _observe(self, messages: Messages[pb.LeaderRequest]) -> None:
        """The present leader, then each new one and each new value."""
        request = await messages.receive()
        if request is None:
            return
        last_sent = None
        while True:
            leaders = await self._candidates.observe(request.name)
            try:
                found = [leaders.leader]
                while True:
                    for leader in found:
                        if leader is not None and leader != last_sent:
                            last_sent = leader
                            await messages.send(self._leader_response(leader))
                    found = await leaders.next(_POLL_S)
            except WatchEnded as end:
                if end.reason == "stopping":
                    raise
            finally:
                leaders.close()

    def _leader_response(self, leader: Item) -> pb.LeaderResponse:
        return pb.LeaderResponse(header=self._headers.now(), kv=pair(*leader))


def _key_of(request: pb.ProclaimRequest | pb.ResignRequest) -> pb.LeaderKey:
    if not request.HasField("leader"):
        raise CallFailed(Status.UNKNOWN, _NO_KEY)
    if not request.leader.key:
        raise EtcdError.KEY_EMPTY.error()
    return request.leader
