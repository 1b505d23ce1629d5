"""The ``v3lockpb.Lock`` and ``v3electionpb.Election`` services.

Both use the key layout of etcd's ``concurrency`` package. A candidate for a lock or an election is
the key ``NAME/LEASE``, attached to that lease, and the key with the lowest create revision holds
the lock or leads. Clients that implement locks on keys themselves, as the Go client does, therefore
share the same queue.
"""

import asyncio
from asyncio import Future
from functools import partial
from typing import Final, NamedTuple

from kvorum.errors import KvorumError, WatchEnded
from kvorum.etcd.api import Headers, Messages, async_unary, service, stream
from kvorum.etcd.convert import content_type_of, fill_pair, lease_id, lease_number
from kvorum.etcd.errors import EtcdError, check
from kvorum.etcd.lease import LeaseIndex
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.etcd.txn import check_key
from kvorum.mvcc.commands import Access, Compare, DeleteOp, Field, PutOp, Relation
from kvorum.mvcc.types import KeyRange, Outcome, prefix_range, single_key
from kvorum.mvcc.types import Status as WriteStatus
from kvorum.net.http2.calls import CallFailed, Handlers, Status, StreamCall, StreamHandler
from kvorum.node.api import (
    Item,
    KvService,
    LeaderWatch,
    LeaseRenewal,
    WaitQueues,
    retry_in_background,
    revoke,
    wait_for_delete,
    withdraw_in_background,
)
from kvorum.util.futures import shielded

_TTL_MS: Final = 60_000
"""The TTL of the lease that is granted for a request without one."""
_POLL_S: Final = 60.0
"""A waiter rereads the queue at this interval, even if it sees no change."""
_HELD_MAX: Final = 10_000
_HISTORY_MAX: Final = 2
"""If a key was put after a revision, one of its last two changes is such a put."""


class Candidate(NamedTuple):
    """The key of a lock waiter or candidate, identified by its name and ``create_revision``."""

    key: bytes
    lease: int
    create_revision: int
    revision: int
    """The revision of this request's write. Later than ``create_revision`` if the key existed."""


type Held = tuple[Candidate, int]
"""A lock holder or election leader, and the store revision at which it was seen to be first."""


class Candidates:
    """The queue operations of locks and elections, performed for one caller."""

    def __init__(self, node: KvService, leases: LeaseIndex, queues: WaitQueues) -> None:
        self._node = node
        self._leases = leases
        self._queues = queues  # shared by all callers
        self._held: dict[bytes, int] = {}  # granted keys and their mod revisions

    async def hold(self, name: bytes, lease: int, value: bytes) -> Held:
        """Acquire a lock or win an election: put a key, and wait until no older one remains.

        On failure, the key is deleted. Requests with the same lease share a key, so if another one
        deletes it, this request joins the queue again.

        If ``lease`` is 0, a new lease is granted and kept alive during the wait, so its full TTL
        starts when the lock is acquired. Raises ``CallFailed`` if the key is deleted while waiting.
        """
        prefix = prefix_range(name + b"/")
        self._node.checked((Access.READ, prefix), (Access.WRITE, prefix))
        if lease and (kept := await self._already_held(b"%s/%x" % (name, lease), lease, value)):
            return kept
        started_s = asyncio.get_running_loop().time()
        number = lease or await self._new_lease()
        renewal = None if lease else LeaseRenewal(self._node, lease_id(number), _TTL_MS, started_s)
        enqueue = partial(self._enqueue, prefix, b"%s/%x" % (name, number), number, value)
        enqueuing = asyncio.ensure_future(enqueue())
        try:
            candidate = await shielded(enqueuing, KvorumError, CallFailed)
            with self._queues.waiting(prefix):
                while True:
                    queue = await self._queues.read_local(self._node, prefix)
                    place = queue.place(candidate.key)
                    if place is None or place.record.create_revision != candidate.create_revision:
                        if not await self._was_shared(candidate):
                            raise EtcdError.LEASE_NOT_FOUND.error()  # noqa: TRY301 - cleaned up below
                        enqueuing = asyncio.ensure_future(enqueue())
                        candidate = await shielded(enqueuing, KvorumError, CallFailed)
                        continue
                    predecessor = place.before
                    if predecessor is None:
                        if renewal is not None:
                            await renewal.hand_over()
                        self._remember(candidate)
                        return candidate, queue.revision
                    revision = queue.revision  # the queue changes at any await
                    pause_s = _POLL_S if renewal is None else await renewal.renew_if_due()
                    await wait_for_delete(self._node, predecessor, revision, pause_s)
        except BaseException:  # includes cancellation by the client
            if lease:
                enqueuing.add_done_callback(partial(self._withdraw, prefix))
            else:
                revoke(self._node, lease_id(number))
            raise

    async def _already_held(self, key: bytes, lease: int, value: bytes) -> Held | None:
        """Return the lock if this node already granted it to ``key``, otherwise None.

        The key must be unchanged since then, so no abandoned request can be about to delete it.
        """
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
        return candidate, revision

    def _remember(self, candidate: Candidate) -> None:
        if len(self._held) >= _HELD_MAX:
            self._held.clear()
        self._held[candidate.key] = candidate.revision

    async def _new_lease(self) -> int:
        request_id = self._node.new_request_id()
        number = lease_number(request_id)
        check(await self._node.grant_lease(request_id, lease_id(number), _TTL_MS), self._node)
        return number

    async def _enqueue(self, prefix: KeyRange, key: bytes, lease: int, value: bytes) -> Candidate:
        """Join the queue of a lock or election by putting ``key``, even if it exists.

        The new mod revision prevents an earlier, abandoned request from deleting the key.
        """
        if not await self._queues.has_room(self._node, prefix, key):
            raise EtcdError.TOO_MANY_REQUESTS.error()
        put = await self._put(key, lease, value)
        outcome = check(await self._node.write(self._node.new_request_id(), (), (put,)), self._node)
        record = self._node.get_stale("", key).record
        if record is None or record.create_revision > outcome.revision:  # already deleted again
            return Candidate(key, lease, outcome.revision, outcome.revision)
        return Candidate(key, lease, record.create_revision, outcome.revision)

    async def _was_shared(self, candidate: Candidate) -> bool:
        """Return whether another request has written a waiter's key, which is now gone."""
        read = await self._node.history(
            "", candidate.key, limit=_HISTORY_MAX, stale=True, is_retained=False
        )
        return any(
            change.record and change.revision > candidate.revision for change in read.changes
        )

    async def put_if(self, key: bytes, create_revision: int, lease: int, value: bytes) -> Outcome:
        """Put the key if it has this create revision, with a new lease if ``lease`` is 0.

        The outcome's status is OTHERWISE if the revision does not match.
        """
        number = lease or await self._new_lease()
        compare = _created_at(key, create_revision)
        put = await self._put(key, number, value)
        outcome = check(
            await self._node.write(self._node.new_request_id(), (compare,), (put,)), self._node
        )
        if outcome.status is WriteStatus.OTHERWISE and not lease:
            revoke(self._node, lease_id(number))
        return outcome

    async def delete_if(self, key: bytes, create_revision: int) -> Outcome:
        """Delete the key if it has this create revision. This needs only write permission."""
        compare = _created_at(key, create_revision)
        node = self._node.checked((Access.WRITE, single_key(key)))
        return check(await node.write(node.new_request_id(), (compare,), (DeleteOp(key),)), node)

    async def _put(self, key: bytes, lease: int, value: bytes) -> PutOp:
        if self._leases.unknown((lease,)):
            await self._leases.find(lease)
        return PutOp(key, value, self._leases.id_of(lease), 0, content_type_of(value))

    def _withdraw(self, prefix: KeyRange, enqueuing: Future[Candidate]) -> None:
        """Delete in the background the key of a lock or campaign request that was abandoned.

        A key that another request has written since stays. Every request writes the key before it
        is granted, so only one that wrote it earlier than this one can hold the lock.
        """
        if enqueuing.cancelled() or enqueuing.exception() is not None:
            return
        candidate = enqueuing.result()
        if candidate.revision == candidate.create_revision:
            withdraw_in_background(self._node, candidate.key, candidate.revision)
        else:
            retry_in_background(
                lambda: asyncio.ensure_future(self._delete_unless_first(prefix, candidate)),
                f"queue entry {candidate.key!r}",
            )

    async def _delete_unless_first(self, prefix: KeyRange, candidate: Candidate) -> None:
        """Delete an unchanged key, atomically with a check that another key is still ahead."""
        key, node = candidate.key, self._node
        unchanged = Compare(key, Field.MOD_REVISION, Relation.EQUAL, candidate.revision)
        while True:
            queue = await self._queues.read_local(node, prefix)
            place, first = queue.place(key), queue.first()
            if place is None or first is None or place.before is None:
                return
            if place.record.mod_revision != candidate.revision:
                return
            ahead = _created_at(first[0], first[1].create_revision)
            await node.write(node.new_request_id(), (unchanged, ahead), (DeleteOp(key),))

    async def first(self, name: bytes) -> Item | None:
        """Return the oldest key of a lock or election (its holder or leader), or None."""
        return (await self._queues.read_linearizable(self._node, prefix_range(name + b"/"))).first()

    async def observe(self, name: bytes) -> LeaderWatch[Item | None]:
        """Watch the leader of an election. The caller must close the watch."""
        await self._node.catch_up()
        keys, watch = prefix_range(name + b"/"), partial(self._node.watch, needs_leader=False)
        return LeaderWatch(*await self._queues.follow(self._node, keys, watch), lambda first: first)


def _created_at(key: bytes, revision: int) -> Compare:
    return Compare(key, Field.CREATE_REVISION, Relation.EQUAL, revision)


def queues_of(own: KvService) -> WaitQueues:
    """Create the node's wait queues for etcd locks and elections.

    Every key under a lock's name counts as a waiter, since clients can choose their own keys.
    """
    return WaitQueues(own.watch, lambda _key, _record: True, admit=own.limits.lock_waiters.admit)


def with_unknown_status(handlers: Handlers) -> Handlers:
    """Wrap handlers so that their errors have status UNKNOWN, as etcd's locks and elections do.

    UNAVAILABLE is kept, so that clients fail over.
    """
    wrapped = {path: _with_unknown_status(handler) for path, handler in handlers.stream.items()}
    return handlers._replace(stream=wrapped)


def _with_unknown_status(handler: StreamHandler) -> StreamHandler:
    async def handle(call: StreamCall) -> None:
        try:
            await handler(call)
        except CallFailed as failure:
            if failure.status is Status.UNAVAILABLE:
                raise
            raise CallFailed(Status.UNKNOWN, failure.text) from failure

    return handle


_NO_LEADER: Final = "election: no leader"
_NOT_LEADER: Final = "election: not leader"
_NO_KEY: Final = '"leader" field must be provided'


class Concurrency:
    """The ``Lock`` and ``Election`` services for one caller."""

    def __init__(
        self, node: KvService, headers: Headers, leases: LeaseIndex, queues: WaitQueues
    ) -> None:
        self._node = node
        self._headers = headers
        self._candidates = Candidates(node, leases, queues)

    def handlers(self) -> Handlers:
        locks = {
            "Lock": async_unary(pb.LockRequest, self._lock),
            "Unlock": async_unary(pb.UnlockRequest, self._unlock),
        }
        elections = {
            "Campaign": async_unary(pb.CampaignRequest, self._campaign),
            "Proclaim": async_unary(pb.ProclaimRequest, self._proclaim),
            "Resign": async_unary(pb.ResignRequest, self._resign),
            "Leader": async_unary(pb.LeaderRequest, self._leader),
            "Observe": stream(pb.LeaderRequest, self._observe),
        }
        lock = service("v3lockpb.Lock", stream=locks)
        election = service("v3electionpb.Election", stream=elections)
        return lock._replace(stream={**lock.stream, **election.stream})

    async def _lock(self, request: pb.LockRequest) -> pb.LockResponse:
        """Wait until the lock is acquired. If the client cancels, its key leaves the queue."""
        candidate, revision = await self._candidates.hold(request.name, request.lease, b"")
        return pb.LockResponse(header=self._headers.at(revision), key=candidate.key)

    async def _unlock(self, request: pb.UnlockRequest) -> pb.HeaderResponse:
        check_key(request.key)
        outcome = await self._node.delete(self._node.new_request_id(), request.key)
        return pb.HeaderResponse(header=self._headers.at(outcome.revision))

    async def _campaign(self, request: pb.CampaignRequest) -> pb.CampaignResponse:
        """Wait until the caller is elected. If the client cancels, its key leaves the queue."""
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
        """Give up leadership. It is not an error if the caller is not the leader."""
        leader = _key_of(request)
        outcome = await self._candidates.delete_if(leader.key, leader.rev)
        return pb.HeaderResponse(header=self._headers.at(outcome.revision))

    async def _leader(self, request: pb.LeaderRequest) -> pb.LeaderResponse:
        leader = await self._candidates.first(request.name)
        if leader is None:
            raise CallFailed(Status.UNKNOWN, _NO_LEADER)
        return self._leader_response(leader)

    async def _observe(self, messages: Messages[pb.LeaderRequest]) -> None:
        """Stream the current leader, and then every change of the leader or its value."""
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
        response = pb.LeaderResponse(header=self._headers.now())
        fill_pair(response.kv, *leader)
        return response


def _key_of(request: pb.ProclaimRequest | pb.ResignRequest) -> pb.LeaderKey:
    if not request.HasField("leader"):
        raise CallFailed(Status.UNKNOWN, _NO_KEY)
    check_key(request.leader.key)
    return request.leader
