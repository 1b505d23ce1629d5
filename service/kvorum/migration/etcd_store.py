"""An etcd client for migrations, and the :class:`Store` interface of a source or target.

The CLI imports this module, so it must not import the node.
"""

import asyncio
import ssl
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import AsyncExitStack, aclosing
from functools import partial
from itertools import groupby
from typing import Final, NamedTuple, Protocol

from google.protobuf.message import Message

from kvorum.etcd.convert import lease_id, lease_number
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.types import prefix_range
from kvorum.net.http2.calls import CallFailed, Metadata, Status
from kvorum.net.http2.client import Client, connect

# --- The interface --------------------------------------------------------------------------------


class Entry(NamedTuple):
    """A key with its value, which is None for a deletion. ``lease`` is "" if there is none."""

    key: bytes
    value: bytes | None
    lease: str = ""
    revision: int = 0


class Page(NamedTuple):
    """Sorted keys as of ``revision``. If ``more`` is true, further keys may follow."""

    revision: int
    entries: Sequence[Entry]
    more: bool


class Change(NamedTuple):
    """The writes of one revision, in order."""

    revision: int
    entries: Sequence[Entry]


class Mark(NamedTuple):
    """A checkpoint key that is put with every write.

    The write succeeds only if the key's mod revision is ``revision`` (0 if it must not exist).
    """

    key: bytes
    value: bytes
    revision: int


class RevisionCompacted(Exception):
    """The requested revision has been compacted."""


class LeaseExpired(Exception):
    """A write refers to a lease that has expired or been revoked."""


class WriteRejected(Exception):
    """The store does not accept one of the keys or values, so a retry would fail too."""


class StoreFailed(Exception):
    """The store returned an error that needs an operator's attention."""


class Unreachable(Exception):
    """No endpoint served the request before the timeout."""


class Store(Protocol):
    """The source or target of a migration, restricted to the keys under a prefix.

    All methods may raise :class:`Unreachable` and :class:`StoreFailed`.
    """

    name: str
    operations_max: int
    """The most entries in one write, not counting the mark."""
    takes_any_key: bool
    """Whether keys that are not UTF-8 can be written."""

    async def cluster_id(self) -> str: ...

    async def count(self) -> int: ...

    async def revision(self) -> int:
        """Return the current revision of the whole store."""

    async def page(
        self, after: bytes | None = None, *, revision: int = 0, keys_only: bool = False
    ) -> Page:
        """Read the keys after ``after`` at ``revision``, or at the current one if it is 0.

        Raises :class:`RevisionCompacted`.
        """

    async def get(self, key: bytes) -> Entry | None:
        """Read one key, which may be outside the prefix."""

    async def write(self, entries: Sequence[Entry], mark: Mark) -> int | None:
        """Write the entries and the checkpoint key ``mark`` atomically, and return the revision.

        If another writer has changed that key, write nothing and return None. Raises
        :class:`WriteRejected` or :class:`LeaseExpired`.
        """

    def changes(self, revision: int) -> AsyncGenerator[Sequence[Change]]:
        """Yield changes from ``revision`` on indefinitely, reconnecting as needed.

        Raises :class:`RevisionCompacted`.
        """

    async def ttl_s(self, lease: str) -> float:
        """Return the TTL that a lease was granted with, or 0 if it no longer exists."""

    async def hold(self, lease: str, ttl_s: float) -> bool:
        """Renew a lease, or grant it with this ID if it is missing. Return True if granted."""


# --- Endpoint failover ----------------------------------------------------------------------------

CONNECT_S: Final = 2.0
ATTEMPT_S: Final = 5.0
PAUSE_S: Final = 0.2
"""The delay between attempts."""
_TRANSIENT: Final = (Status.UNAVAILABLE, Status.DEADLINE_EXCEEDED)
_TOO_LONG: Final = (Status.DEADLINE_EXCEEDED, Status.RESOURCE_EXHAUSTED)
"""The statuses that can mean that a response was too slow to transfer, or too large."""
_AUTHENTICATE: Final = "/etcdserverpb.Auth/Authenticate"
_BUSY: Final = "too many requests"
_STALE_TOKEN: Final = ("invalid auth token", "revision of auth store is old", "user name is empty")
"""etcd's errors for a token that has expired, predates a permission change, or is missing."""


class FailoverClient:
    """A gRPC client that connects on demand to one endpoint, and moves to the next on failure."""

    def __init__(
        self,
        endpoints: Sequence[tuple[str, int]],
        timeout_s: float,
        tls: ssl.SSLContext | None = None,
        credentials: tuple[str, str] | None = None,
    ) -> None:
        self._endpoints = endpoints
        self._timeout_s = timeout_s
        self._tls = tls
        self._credentials = credentials  # the user name and password to log in with
        self._token: Metadata | None = None  # None until the next call has logged in
        self._logging_in = asyncio.Lock()
        self._number = 0
        self._client: Client | None = None
        self._open = AsyncExitStack()
        self._connecting = asyncio.Lock()

    async def client(self) -> Client:
        """Return the connection to the current endpoint, or raise ``OSError``."""
        async with self._connecting:
            if self._client is None:
                host, port = self._endpoints[self._number % len(self._endpoints)]
                async with asyncio.timeout(CONNECT_S):
                    connecting = connect(host, port, tls=self._tls)
                    self._client = await self._open.enter_async_context(connecting)
            return self._client

    async def token(self, client: Client) -> Metadata:
        """Return the metadata that authenticates a call, logging in if necessary.

        Raises :class:`StoreFailed` if etcd rejects the login, and ``CallFailed`` if it may succeed
        later.
        """
        if self._credentials is None:
            return ()
        async with self._logging_in:
            if self._token is None:
                name, password = self._credentials
                request = pb.AuthenticateRequest(name=name, password=password).SerializeToString()
                try:
                    raw = await client.unary(_AUTHENTICATE, request, timeout_s=ATTEMPT_S)
                    self._token = (("token", pb.AuthenticateResponse.FromString(raw).token),)
                except CallFailed as error:
                    if is_transient(error):
                        raise
                    if "authentication is not enabled" not in error.text:
                        reason = f"cannot log in to etcd as {name}: {error.text}"
                        raise StoreFailed(reason) from error
                    self._token = ()
            return self._token

    def discard_stale(self, token: Metadata, reason: str) -> bool:
        """Return whether a new login may fix a call's error. If so, the next call logs in."""
        if self._credentials is None or not any(text in reason for text in _STALE_TOKEN):
            return False
        if token is self._token:
            self._token = None
        return True

    async def fail_over(self, client: Client | None) -> None:
        """Switch to the next endpoint, unless another task has already replaced ``client``."""
        async with self._connecting:
            if client is self._client:
                self._number += 1
                self._client = self._token = None  # etcd forgets simple tokens when it restarts.
                if client is not None:
                    client.transport.abort()  # close() would wait for unsent data
                await self._open.aclose()

    async def close(self) -> None:
        await self._open.aclose()

    async def unary[M: Message](
        self, path: str, request: Message, response: type[M], *, smaller: Message | None = None
    ) -> M:
        """Make a call, retrying transient errors. Use it only for reads and conditional writes.

        If the response may have been too large, retry with the request ``smaller`` and a fresh
        timeout. Raises :class:`Unreachable`, or ``CallFailed`` for a permanent error.
        """
        clock = asyncio.get_running_loop().time
        end_s = clock() + self._timeout_s
        while True:
            client = None
            token: Metadata = ()
            try:
                client = await self.client()
                token = await self.token(client)
                limit_s = max(PAUSE_S, min(ATTEMPT_S, end_s - clock()))
                message = request.SerializeToString()
                raw = await client.unary(path, message, metadata=token, timeout_s=limit_s)
                return response.FromString(raw)
            except (OSError, CallFailed) as error:
                failure = error if isinstance(error, CallFailed) else None
                if failure and self.discard_stale(token, failure.text) and clock() < end_s:
                    continue
                if smaller is not None and failure is not None and failure.status in _TOO_LONG:
                    request, smaller, end_s = smaller, None, clock() + self._timeout_s
                elif failure is not None and not is_transient(failure):
                    raise
                await self.fail_over(client)
                if clock() + PAUSE_S >= end_s:
                    raise Unreachable(self.describe(error)) from error
            await asyncio.sleep(PAUSE_S)

    def describe(self, error: Exception) -> str:
        where = ",".join(f"{host}:{port}" for host, port in self._endpoints)
        detail = error.text if isinstance(error, CallFailed) else str(error) or "no response"
        return f"etcd cannot be reached at {where}: {detail}"


def is_transient(error: CallFailed) -> bool:
    """Return whether a retry, later or on another endpoint, may succeed."""
    return error.status in _TRANSIENT or _BUSY in error.text


# --- etcd as a store ------------------------------------------------------------------------------

PAGE_BYTES: Final = 1 << 20
PAGE_KEYS: Final = 1000
GROWTH: Final = 4
"""The largest factor by which the number of keys grows from one page to the next."""
CHECK_EVERY_S: Final = 10.0
ALL: Final = b"\0"
_RANGE: Final = "/etcdserverpb.KV/Range"
_LEADER: Final = (("hasleader", "true"),)
"""Makes a member without a leader end the watch, so that it continues on another member."""
_DENIED: Final = (Status.INVALID_ARGUMENT, Status.UNAUTHENTICATED, Status.PERMISSION_DENIED)
_ADVICE: Final = {
    "etcdserver: user name is empty": ". It has authentication enabled; use --etcd-user",
    "etcdserver: permission denied": (
        ". The user must be able to read the copied keys, and for --to-etcd to read and write them "
        "and _moves/"
    ),
}


class EtcdStore:
    """The keys under ``prefix`` in an etcd cluster. ``report`` is told about watch outages."""

    name = "etcd"
    operations_max = 127
    takes_any_key = True

    def __init__(self, calls: FailoverClient, prefix: bytes, report: Callable[[str], None]) -> None:
        self._calls = calls
        self._start = prefix or ALL
        self._end = prefix_range(prefix).end or ALL
        # The user may have no permission for keys outside the prefix.
        self._probe = pb.RangeRequest(key=self._start, count_only=True)
        self._report = report
        self._page_keys = 500

    async def cluster_id(self) -> str:
        response = await self._range(self._probe)
        return f"{response.header.cluster_id:016x}"

    async def revision(self) -> int:
        return (await self._range(self._probe)).header.revision

    async def count(self) -> int:
        request = pb.RangeRequest(key=self._start, range_end=self._end, count_only=True)
        return (await self._range(request)).count

    async def page(
        self, after: bytes | None = None, *, revision: int = 0, keys_only: bool = False
    ) -> Page:
        start = self._start if after is None else after + b"\0"
        request = partial(
            pb.RangeRequest, key=start, range_end=self._end, revision=revision, keys_only=keys_only
        )
        response = await self._range(request(limit=self._page_keys), smaller=request(limit=1))
        if count := len(response.kvs):
            fitting = PAGE_BYTES * count // response.ByteSize()
            self._page_keys = max(1, min(PAGE_KEYS, GROWTH * count, fitting))
        entries = [_entry(pair) for pair in response.kvs]
        return Page(revision or response.header.revision, entries, response.more)

    async def get(self, key: bytes) -> Entry | None:
        found = (await self._range(pb.RangeRequest(key=key))).kvs
        return _entry(found[0]) if found else None

    async def _range(
        self, request: pb.RangeRequest, smaller: pb.RangeRequest | None = None
    ) -> pb.RangeResponse:
        try:
            return await self._calls.unary(_RANGE, request, pb.RangeResponse, smaller=smaller)
        except CallFailed as error:
            if "compacted" in error.text:
                raise RevisionCompacted from error
            raise _failure(error.text) from error

    async def write(self, entries: Sequence[Entry], mark: Mark) -> int | None:
        unchanged = pb.Compare(key=mark.key, target=pb.Compare.MOD, mod_revision=mark.revision)
        operations = [*map(_operation, entries), _operation(Entry(mark.key, mark.value))]
        request = pb.TxnRequest(compare=[unchanged], success=operations)
        try:
            response = await self._calls.unary("/etcdserverpb.KV/Txn", request, pb.TxnResponse)
        except CallFailed as error:
            if error.status is Status.NOT_FOUND:
                raise LeaseExpired from error
            is_invalid = error.status is Status.INVALID_ARGUMENT and error.text not in _ADVICE
            if is_invalid or "larger than max" in error.text:
                raise WriteRejected(error.text.removeprefix("etcdserver: ")) from error
            raise _failure(error.text) from error
        return response.header.revision if response.succeeded else None

    async def changes(self, revision: int) -> AsyncGenerator[Sequence[Change]]:
        """Yield changes, resuming after the last one on the next endpoint if the watch fails."""
        is_lost = False
        while True:
            client = None
            try:
                client = await self._calls.client()
                async with aclosing(self._watch(client, revision)) as batches:
                    async for changes in batches:
                        if is_lost:
                            self._report("reconnected to etcd")
                        is_lost = False
                        if changes:
                            yield changes
                            revision = changes[-1].revision + 1
            except (OSError, CallFailed) as error:
                if isinstance(error, CallFailed) and not is_transient(error):
                    raise _failure(error.text) from error
                if not is_lost:
                    self._report(f"{self._calls.describe(error)}; trying again")
                is_lost = True
            await self._calls.fail_over(client)
            await asyncio.sleep(PAUSE_S)

    async def _watch(self, client: Client, revision: int) -> AsyncGenerator[Sequence[Change]]:
        """Yield the changes of one watch stream. The first batch is empty and confirms it."""
        create = pb.WatchCreateRequest(
            key=self._start, range_end=self._end, start_revision=revision
        )
        token = await self._calls.token(client)
        call = client.stream("/etcdserverpb.Watch/Watch", metadata=(*_LEADER, *token))
        checking = asyncio.create_task(_keep_alive(client))
        try:
            await call.send(pb.WatchRequest(create_request=create).SerializeToString())
            while (message := await call.receive()) is not None:
                response = pb.WatchResponse.FromString(message)
                if response.compact_revision:
                    raise RevisionCompacted
                if response.canceled:
                    if self._calls.discard_stale(token, response.cancel_reason):
                        return  # The caller starts another watch.
                    raise StoreFailed(f"etcd ended the watch: {response.cancel_reason}")
                yield [
                    Change(number, [_changed(event) for event in events])
                    for number, events in groupby(response.events, lambda at: at.kv.mod_revision)
                ]
        finally:
            checking.cancel()
            call.cancel()

    async def ttl_s(self, lease: str) -> float:
        path, request = "LeaseTimeToLive", pb.LeaseTimeToLiveRequest(ID=lease_number(lease))
        response = await self._lease(path, request, pb.LeaseTimeToLiveResponse)
        return response.grantedTTL if response.TTL >= 0 else 0  # -1: no such lease

    async def hold(self, lease: str, ttl_s: float) -> bool:
        number = lease_number(lease)
        renewal = pb.LeaseKeepAliveRequest(ID=number)
        renewed = await self._lease("LeaseKeepAlive", renewal, pb.LeaseKeepAliveResponse)
        if renewed.TTL > 0:
            return False
        grant = pb.LeaseGrantRequest(ID=number, TTL=max(1, round(ttl_s)))
        try:
            await self._lease("LeaseGrant", grant, pb.LeaseGrantResponse)
        except StoreFailed as error:
            if "already exists" not in str(error):  # an earlier attempt granted it
                raise
        return True

    async def _lease[M: Message](self, method: str, request: Message, response: type[M]) -> M:
        try:
            return await self._calls.unary(f"/etcdserverpb.Lease/{method}", request, response)
        except CallFailed as error:
            raise _failure(error.text) from error


async def _keep_alive(client: Client) -> None:
    """Send a cheap read periodically, and abort the connection if it fails."""
    request = pb.RangeRequest(key=ALL, count_only=True, serializable=True).SerializeToString()
    while True:
        await asyncio.sleep(CHECK_EVERY_S)
        try:
            await client.unary(_RANGE, request, timeout_s=CHECK_EVERY_S)
        except CallFailed as error:
            if error.status not in _DENIED:  # The read is anonymous, and any response will do.
                client.transport.abort()
                return


def _failure(reason: str) -> StoreFailed:
    return StoreFailed(f"etcd: {reason}{_ADVICE.get(reason, '')}")


def _entry(pair: pb.KeyValue) -> Entry:
    return Entry(pair.key, pair.value, lease_id(pair.lease), pair.mod_revision)


def _changed(event: pb.Event) -> Entry:
    if event.type == pb.Event.DELETE:
        return Entry(event.kv.key, None, "", event.kv.mod_revision)
    return _entry(event.kv)


def _operation(entry: Entry) -> pb.RequestOp:
    if entry.value is None:
        return pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=entry.key))
    put = pb.PutRequest(key=entry.key, value=entry.value, lease=lease_number(entry.lease))
    return pb.RequestOp(request_put=put)
