"""Kubernetes-shaped traffic over gRPC, recorded for :mod:`tests.faults.chaos.etcd_history`."""

import asyncio
import itertools
from collections.abc import Sequence
from contextlib import suppress
from random import Random
from time import monotonic
from typing import Any, Self

from grpc import aio

from kvorum.etcd.pb import etcd_pb2 as pb
from tests.faults.chaos import etcd_history
from tests.faults.chaos.etcd_history import EVERYTHING, Call, Compaction, EtcdHistory, Lease, Watch
from tests.support.wait import eventually_async

CLIENTS = 6
TIMEOUT_S = 1.0
TTL_S = 2
"""etcd's minimum."""
NAMESPACES = (b"/registry/pods/a/", b"/registry/pods/b/")
EVENTS = b"/registry/events/"
"""The keys with leases. No request deletes them, so each deletion is the end of a lease."""
WATCHED = (EVERYTHING, EVERYTHING, NAMESPACES[0], EVENTS)
CHANNEL = (("grpc.initial_reconnect_backoff_ms", 100), ("grpc.max_reconnect_backoff_ms", 300))
DEFINITE = {
    "etcdserver: mvcc: required revision has been compacted": etcd_history.COMPACTED,
    "etcdserver: requested lease not found": etcd_history.NO_LEASE,
}


def prefixed(prefix: bytes) -> dict[str, bytes]:
    return {"key": prefix, "range_end": prefix[:-1] + b"0"}


def put(**fields: Any) -> pb.RequestOp:
    return pb.RequestOp(request_put=pb.PutRequest(**fields))


def get(**fields: Any) -> pb.RequestOp:
    return pb.RequestOp(request_range=pb.RangeRequest(**fields))


def delete(**fields: Any) -> pb.RequestOp:
    return pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(**fields))


class EtcdWorkload:
    """Clients, watchers and a compactor, which send each request to a random node.

    They run while the context is entered. The store must be empty, with auto-compaction off.
    """

    def __init__(self, addresses: Sequence[str], random: Random) -> None:
        self._channels = [aio.insecure_channel(address, CHANNEL) for address in addresses]
        self._random = random
        self._numbers = itertools.count(1)
        self._mod_revisions: dict[bytes, int] = {}  # As the API server's cache; may be outdated.
        self._watched: list[int] = []  # The revision that each watcher has reached.
        self._is_stopping = False
        self._clients: list[asyncio.Task[None]] = []
        self._watchers: list[asyncio.Task[None]] = []
        self.acknowledged = 0
        self.history = EtcdHistory(0)

    async def __aenter__(self) -> Self:
        first = await self._until_success(get(**prefixed(EVERYTHING)))
        self.history.first_revision = first
        self._watched = [first] * len(WATCHED)
        self._watchers = [asyncio.create_task(self._watcher(n)) for n in range(len(WATCHED))]
        self._clients = [asyncio.create_task(self._client()) for _ in range(CLIENTS)]
        return self

    async def __aexit__(self, *_: object) -> None:
        for task in (*self._clients, *self._watchers):
            task.cancel()
            with suppress(asyncio.CancelledError):
                await task
        for channel in self._channels:
            await channel.close()

    async def progress(self, writes: int) -> None:
        """Wait until so many more writes are acknowledged."""
        wanted = self.acknowledged + writes

        async def has_progressed() -> bool:
            for task in filter(asyncio.Task.done, (*self._clients, *self._watchers)):
                task.result()  # Raises the error that ended it.
            return self.acknowledged >= wanted

        await eventually_async(f"{writes} more writes succeed", has_progressed)

    async def finish(self) -> None:
        """Stop the clients, read everything from every node, and let all watchers catch up."""
        self._is_stopping = True
        await asyncio.gather(*self._clients)
        everything = get(**prefixed(EVERYTHING))
        last = max([await self._until_success(everything, each) for each in self._channels])

        async def have_caught_up() -> bool:
            return min(self._watched) >= last

        await eventually_async(f"all watchers reach revision {last}", have_caught_up)

    # --- calls -----------------------------------------------------------------------------

    async def _rpc(self, method: str, request: Any, channel: aio.Channel | None = None) -> Any:
        name = type(request).__name__.replace("Request", "Response")
        response = getattr(pb, name, pb.HeaderResponse)  # Some responses have only a header.
        call = (channel or self._random.choice(self._channels)).unary_unary(
            f"/etcdserverpb.{method}", type(request).SerializeToString, response.FromString
        )
        metadata = self._random.choice([(), (("hasleader", "true"),)])
        return await call(request, timeout=TIMEOUT_S, metadata=metadata)

    async def _call(
        self, request: pb.TxnRequest | pb.RequestOp, channel: aio.Channel | None = None
    ) -> pb.TxnResponse | None:
        """Send and record a transaction, or a single operation through its own method."""
        is_txn = isinstance(request, pb.TxnRequest)
        call = Call(request if is_txn else pb.TxnRequest(success=[request]), monotonic())
        self.history.calls.append(call)
        try:
            if is_txn:
                call.response = await self._rpc("KV/Txn", request, channel)
            else:
                kind = request.WhichOneof("request")
                inner = getattr(request, kind)
                method = type(inner).__name__.removesuffix("Request")
                response = await self._rpc(f"KV/{method}", inner, channel)
                result = pb.ResponseOp(**{kind.replace("request", "response"): response})
                call.response = pb.TxnResponse(
                    header=response.header, succeeded=True, responses=[result]
                )
            call.error = ""
        except aio.AioRpcError as error:
            call.error = DEFINITE.get(error.details(), etcd_history.UNKNOWN)
        call.end_s = monotonic()
        return call.response

    async def _until_success(self, read: pb.RequestOp, channel: aio.Channel | None = None) -> int:
        response = await eventually_async("a read succeeds", lambda: self._call(read, channel))
        return response.header.revision

    # --- clients ---------------------------------------------------------------------------

    async def _client(self) -> None:
        weights = {
            self._update: 10,
            self._nested: 2,
            self._read: 3,
            self._list: 3,
            self._delete_namespace: 0.3,
            self._lease: 1,
            self._compact: 0.5,
        }
        while not self._is_stopping:
            await self._random.choices(list(weights), list(weights.values()))[0]()
            await asyncio.sleep(self._random.uniform(0, 0.03))  # Limits the rate.

    def _pod(self) -> bytes:
        return self._random.choice(NAMESPACES) + b"%d" % self._random.randrange(5)

    def _value(self) -> bytes:
        return b"k8s\0\xff%08d" % next(self._numbers)

    async def _update(self) -> None:
        """Create, update or delete a pod if it is unchanged, as the API server does."""
        key = self._pod()
        known = self._mod_revisions.get(key, 0)
        is_delete = known and self._random.random() < 0.15
        response = await self._call(
            pb.TxnRequest(
                compare=[pb.Compare(key=key, target=pb.Compare.MOD, mod_revision=known)],
                success=[delete(key=key) if is_delete else put(key=key, value=self._value())],
                failure=[get(key=key)],
            )
        )
        if response and response.succeeded:
            self.acknowledged += 1
            self._mod_revisions[key] = 0 if is_delete else response.header.revision
        elif response:
            stored = response.responses[0].response_range.kvs
            self._mod_revisions[key] = stored[0].mod_revision if stored else 0

    async def _nested(self) -> None:
        """Write to both namespaces at one revision, depending on a comparison of bytes."""
        first, second = (prefix + b"%d" % self._random.randrange(5) for prefix in NAMESPACES)
        is_older = pb.Compare(
            key=second, target=pb.Compare.VALUE, result=pb.Compare.LESS, value=self._value()
        )
        inner = pb.TxnRequest(
            compare=[is_older],
            success=[put(key=second, value=self._value(), ignore_lease=True, prev_kv=True)],
            failure=[get(key=second)],
        )
        operations = [put(key=first, value=self._value()), pb.RequestOp(request_txn=inner)]
        await self._call(pb.TxnRequest(success=[*operations, get(**prefixed(NAMESPACES[1]))]))

    async def _read(self) -> None:
        await self._call(get(key=self._pod()))

    async def _list(self) -> None:
        """Read a page at the current revision, or at a past one, which may be compacted."""
        past = max(self.history.first_revision, max(self._watched) - self._random.randrange(80))
        revision = self._random.choice((0, past))
        await self._call(get(**prefixed(EVERYTHING), limit=8, revision=revision))

    async def _delete_namespace(self) -> None:
        await self._call(delete(**prefixed(self._random.choice(NAMESPACES)), prev_kv=True))

    async def _lease(self) -> None:
        """Attach keys to a new lease, and either revoke it or let it expire."""
        lease_id = next(self._numbers)
        lease = self.history.leases[lease_id] = Lease(monotonic() + TTL_S)
        with suppress(aio.AioRpcError):  # The history allows for both outcomes.
            await self._rpc("Lease/LeaseGrant", pb.LeaseGrantRequest(ID=lease_id, TTL=TTL_S))
            for _ in range(3):
                key = EVENTS + b"%d" % self._random.randrange(30)
                await self._call(put(key=key, value=self._value(), lease=lease_id))
            if self._random.random() < 0.5:
                lease.earliest_end_s = min(lease.earliest_end_s, monotonic())
                revoked = await self._rpc("Lease/LeaseRevoke", pb.LeaseRevokeRequest(ID=lease_id))
                lease.revoked_at = revoked.header.revision

    async def _compact(self) -> None:
        """Compact what a watcher of all keys has received, which can cancel slower watchers."""
        received = max(
            at for at, prefix in zip(self._watched, WATCHED, strict=True) if prefix == EVERYTHING
        )
        compaction = Compaction(max(1, received - self._random.randrange(40)), monotonic())
        self.history.compactions.append(compaction)
        with suppress(aio.AioRpcError):  # The history allows for both outcomes.
            await self._rpc("KV/Compact", pb.CompactionRequest(revision=compaction.revision))
            compaction.end_s = monotonic()

    # --- watchers --------------------------------------------------------------------------

    async def _watcher(self, number: int) -> None:
        """Watch through one node for a while, then resume through another."""
        while True:
            with suppress(aio.AioRpcError, TimeoutError, asyncio.InvalidStateError):
                async with asyncio.timeout(self._random.uniform(0.3, 4.0)):
                    await self._watch(number)
            await asyncio.sleep(self._random.uniform(0, 0.2))  # Lets events pile up.

    async def _watch(self, number: int) -> None:
        watch = Watch(WATCHED[number], self._watched[number] + 1)
        self.history.watches.append(watch)
        create = pb.WatchCreateRequest(
            **prefixed(watch.prefix), start_revision=watch.start_revision, prev_kv=True
        )

        async def requests():
            yield pb.WatchRequest(create_request=create)
            while True:
                await asyncio.sleep(0.1)
                yield pb.WatchRequest(progress_request=pb.WatchProgressRequest())

        stream = self._random.choice(self._channels).stream_stream(
            "/etcdserverpb.Watch/Watch",
            pb.WatchRequest.SerializeToString,
            pb.WatchResponse.FromString,
        )(requests())
        try:
            async for response in stream:
                if not response.created:
                    watch.responses.append((monotonic(), response))
                    reached = _reached(response)
                    self._watched[number] = max(self._watched[number], reached)
                if response.canceled:
                    return
        finally:
            stream.cancel()


def _reached(response: pb.WatchResponse) -> int:
    """Return the revision after which a client would resume."""
    if response.canceled:
        return response.compact_revision - 1
    return response.events[-1].kv.mod_revision if response.events else response.header.revision
