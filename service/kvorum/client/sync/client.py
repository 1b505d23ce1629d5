# Generated from ../aio/client.py by tools/generate_client.py.
"""The synchronous client.

A feature's modules are imported at its first use, because a program that only reads and writes keys
would spend a fifth of its start on them. Each method does so itself, under ``import_lock``. The
lazy imports serve only annotations, which stay strings until ``get_type_hints`` evaluates them.
"""
# ruff: noqa: PLC0415

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Sequence
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any, Self, TypeForm, Unpack, overload

lazy import httpx

from kvorum.client.environment import DEFAULT_ENDPOINT, ClientOptions, Environment
from kvorum.client.errors import ClientError, NotFound, TypeMismatch
from kvorum.client.fork_locks import import_lock
from kvorum.client.model import (
    MISSING,
    Author,
    BatchResult,
    Duration,
    Json,
    KeyValue,
    Outcome,
    RangeDeleted,
    Reverted,
    TxnResult,
    Written,
)
from kvorum.client.recipes import AlreadyDecided, Once, Tick, Ticks, Update
from kvorum.client.request import HEARTBEAT_S, selector, to_seconds, whole_seconds
from kvorum.client.state import Config, imported_property, tls_context
from kvorum.client.sync.background import resolve
from kvorum.client.sync.changesets import Changeset, run_write
from kvorum.client.sync.connections import Job, leader_job
from kvorum.client.sync.executor import Executor
from kvorum.client.txn import Comparison, Operation, Write
from kvorum.client.values import decode
from kvorum.client.wire import calls
from kvorum.client.wire.calls import Range
from kvorum.client.wire.feeds import Pager, WatchFeed, WatchOptions
from kvorum.client.wire.http import (
    Identity,
    RenewToken,
    TracerProvider,
    authorization,
    short_socket_path,
)
from kvorum.client.wire.retry import Limits, parse_endpoints, socket_in
from kvorum.util import client_hooks
lazy from kvorum.client.sync.claims import Elections, Leadership, Lock, Locks, Semaphore
lazy from kvorum.client.sync.cluster import Cluster
lazy from kvorum.client.sync.holders import Holders
lazy from kvorum.client.sync.lease import Lease, OnLost
lazy from kvorum.client.sync.leases import Leases
lazy from kvorum.client.sync.mirror import Mirror
lazy from kvorum.client.sync.quotas import Quotas
lazy from kvorum.client.sync.recipes import LeaderJob, Registration
lazy from kvorum.client.sync.retention import Retention
lazy from kvorum.client.sync.streams import PastChanges, RangeItems, Watch
lazy from kvorum.client.sync.users import Users
lazy from kvorum.schemas.instances import Mirrors


class Client:
    """A client for a kvorum cluster, which several threads can share.

    ::

        with Client("http://a:8081,http://b:8081") as client:
            client.put("colour", "green")

    The client prefers the leader, and fails over to another endpoint when one stops working. Calls
    are retried until their timeout whenever that is safe. This includes writes, because each
    carries a request ID that the cluster applies at most once.

    Any call can raise the exceptions in :mod:`kvorum.client.errors`. In particular, a timeout
    raises ``DeadlineExceeded``, and a write that may or may not have been applied raises
    ``OutcomeUnknown``. Durations are seconds or a ``timedelta``.

    Args:
        endpoints: The REST URLs of some or all nodes, as a sequence or separated by commas.
            A single ``unix:PATH`` stands for ``socket_file``.
        timeout_s: The time limit of a call, including retries. Methods accept an override.
        connect_timeout_s: The time limit for establishing one connection.
        attempt_timeout_s: How long a node may send nothing before the attempt is abandoned. It does
            not limit a response that keeps arriving.
        tracer_provider: An OpenTelemetry provider. If given, each call creates a span.
        transport: An httpx transport for all requests, for custom TLS settings or tests. It belongs
            to the process that uses it.
        ca_file: A PEM file with the CAs for https endpoints. The default is ``SSL_CERT_FILE`` and
            ``SSL_CERT_DIR`` if set, and otherwise the public CAs from certifi.
        cert_file: A PEM file with the client certificate. It is reloaded when it changes, as are
            ``ca_file`` and ``key_file``.
        key_file: A PEM file with the client certificate's key, unless that is in ``cert_file``.
        user: The user name, if authentication is enabled.
        password: The password of ``user``.
        token: An API token or an OIDC token, instead of ``user`` and ``password``.
        renew_token: Called to get a new token after a 401 response, and while the token is
            about to expire. If there is none yet, it should return "" or raise ``OSError``.
        socket_file: The admin socket in a node's data directory. If given, the client connects to
            it instead of using TCP, and needs no credentials.
        cluster_uid: The UID of the only cluster to use, as ``kvorum status -o json`` shows it. By
            default, the client stays with the cluster that it reaches first.
    """

    _executor_class: type[Executor] = Executor

    def __init__(
        self,
        endpoints: str | Sequence[str] = DEFAULT_ENDPOINT,
        *,
        timeout_s: Duration = 15.0,
        connect_timeout_s: Duration = 1.5,
        attempt_timeout_s: Duration = 6.0,
        tracer_provider: TracerProvider | None = None,
        transport: httpx.BaseTransport | None = None,
        ca_file: str | Path | None = None,
        cert_file: str | Path | None = None,
        key_file: str | Path | None = None,
        user: str = "",
        password: str = "",
        token: str = "",
        renew_token: RenewToken | None = None,
        socket_file: str | Path | None = None,
        cluster_uid: str = "",
    ) -> None:
        urls = parse_endpoints(endpoints)
        if path := socket_in(urls):
            socket_file = short_socket_path(path)
        limits = Limits(
            to_seconds(timeout_s), to_seconds(connect_timeout_s), to_seconds(attempt_timeout_s)
        )
        identity = Identity(authorization(user, password, token), renew_token)
        tls = tls_context(urls, ca_file, cert_file, key_file)
        config = Config(
            urls, limits, identity, tls, transport, socket_file, tracer_provider, cluster_uid
        )
        self._executor = self._executor_class(config)
        self._unsettled_ticks: dict[object, list[str]] = {}

    @classmethod
    def from_env(cls, **options: Unpack[ClientOptions]) -> Self:
        """Create a client from the ``KVORUM_…`` variables that the CLI reads.

        They are KVORUM_ENDPOINT, KVORUM_CLUSTER_UID, KVORUM_CACERT, KVORUM_CERT and KVORUM_KEY, and
        either KVORUM_TOKEN_FILE, which is read again when it expires, or KVORUM_USER and
        KVORUM_PASSWORD_FILE. ``options`` are constructor arguments, and take precedence.
        """
        client = cls(**Environment(os.environ).options(options))
        if "endpoints" not in options:
            client_hooks.created(client._executor, is_from_env=True)
        return client

    @imported_property
    def leases(self) -> Leases:
        """Operations on leases by ID, without automatic keep-alives."""
        from kvorum.client.sync.leases import Leases

        return Leases(self._executor)

    @imported_property
    def locks(self) -> Locks:
        """Operations that inspect and release locks."""
        from kvorum.client.sync.claims import Locks

        return Locks(self._executor)

    @imported_property
    def elections(self) -> Elections:
        """Operations that inspect and observe elections."""
        from kvorum.client.sync.claims import Elections

        return Elections(self._executor)

    @imported_property
    def holders(self) -> Holders:
        """The holders of all locks, semaphores and elections."""
        from kvorum.client.sync.holders import Holders

        return Holders(self._executor)

    @imported_property
    def cluster(self) -> Cluster:
        """Status, membership, compaction and backups."""
        from kvorum.client.sync.cluster import Cluster

        return Cluster(self._executor)

    @imported_property
    def quotas(self) -> Quotas:
        """The limits on the size of prefixes."""
        from kvorum.client.sync.quotas import Quotas

        return Quotas(self._executor)

    @imported_property
    def retention(self) -> Retention:
        """The prefixes that keep their own history."""
        from kvorum.client.sync.retention import Retention

        return Retention(self._executor)

    @imported_property
    def users(self) -> Users:
        """Authentication, users, roles and tokens."""
        from kvorum.client.sync.users import Users

        return Users(self._executor)

    @property
    def is_closed(self) -> bool:
        """Whether the client has been closed."""
        return self._executor.is_closed

    def close(self) -> None:
        """Stop the started recipes, then close all connections and abort calls in progress.

        Other leases and locks are no longer renewed. They are left to expire, because the work that
        they protect may still be running. If one step raises an exception, the others still run.
        """
        self._executor.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, _kind: object, _error: object, _trace: object) -> None:
        self.close()

    def get(
        self,
        key: str,
        *,
        revision: int = 0,
        stale: bool = False,
        timeout_s: Duration | None = None,
    ) -> KeyValue:
        """Return a key with its value and metadata.

        The read is linearizable by default: it sees every write acknowledged before it.

        Args:
            key: The key to read.
            revision: Read the key as it was at this revision. 0 means the current revision.
            stale: Read one node's local state, which may lag but needs no quorum.
            timeout_s: Overrides the client's timeout.

        Raises:
            NotFound: The key does not exist.
            Compacted: ``revision`` has been compacted.
            FutureRevision: The store has not reached ``revision``.
        """
        return self._executor.run(calls.get(key, revision=revision, stale=stale), timeout_s)

    @overload
    def value(
        self,
        key: str,
        default: Any = ...,
        *,
        type: None = ...,
        **options: Unpack[calls.ReadOptions],
    ) -> Any: ...
    @overload
    def value[T](
        self, key: str, default: T = ..., *, type: TypeForm[T], **options: Unpack[calls.ReadOptions]
    ) -> T: ...
    def value(
        self,
        key: str,
        default: Any = MISSING,
        *,
        type: TypeForm[Any] | None = None,
        revision: int = 0,
        stale: bool = False,
        timeout_s: Duration | None = None,
    ) -> Any:
        """Return only the value of a key: as ``type``, or else as decoded JSON or bytes.

        If the key does not exist, return ``default``, or raise ``NotFound`` if no default is given.
        Raises ``TypeMismatch``, which names the key and the field, if the value does not fit
        ``type``. The other arguments are those of :meth:`get`.
        """
        try:
            found = self.get(key, revision=revision, stale=stale, timeout_s=timeout_s)
        except NotFound:
            if default is MISSING:
                raise
            return default
        return decode(found, type)

    def put(
        self,
        key: str,
        value: object,
        *,
        content_type: str = "",
        ttl_s: Duration | None = None,
        lease: Lease | str = "",
        if_revision: int | None = None,
        if_absent: bool = False,
        previous: bool = False,
        message: str = "",
        changeset: Changeset | None = None,
        skip_check: bool = False,
        request_id: str = "",
        timeout_s: Duration | None = None,
    ) -> Written:
        """Set a key to a value, and return once the write is durable on a majority of voters.

        Args:
            key: The key to set.
            value: Bytes to store unchanged, or an object to store as JSON. That includes
                dataclasses, msgspec Structs, pydantic models, datetimes, UUIDs and Decimals.
            content_type: The media type of a bytes value; ``application/octet-stream`` by default.
            ttl_s: Delete the key after this many seconds. Cannot be combined with ``lease``.
            lease: A lease or lease ID. The key is deleted when it expires or is revoked.
            if_revision: Write only if the key's mod revision is this; 0 means that it is absent.
            if_absent: Write only if the key does not exist.
            previous: Return the key's previous state in ``previous`` of the result.
            message: Up to 256 bytes of text that the history shows with the write.
            changeset: The :meth:`changeset` that the write is a part of, instead of ``message``.
            skip_check: Store the value without asking the applications that validate this key.
            request_id: The idempotency key, generated by default. To retry after
                ``OutcomeUnknown``, pass the ``request_id`` of that error.
            timeout_s: Overrides the client's timeout.

        Raises:
            PreconditionFailed: ``if_revision`` or ``if_absent`` was not met.
            SettingsRejected: A running application rejects the value.
            LeaseNotFound: ``lease`` does not exist.
            TooLarge: The key or value exceeds its size limit.
            Full: The store or a prefix has reached its quota.
            RequestIdReused: A different request has used ``request_id``.
            OutcomeUnknown: The write may or may not have been applied.
        """
        call = calls.put(
            key,
            value,
            content_type=content_type,
            ttl_s=ttl_s,
            lease=lease,
            if_revision=if_revision,
            if_absent=if_absent,
            previous=previous,
            request_id=request_id,
        )
        return run_write(self._executor, call, message, changeset, timeout_s, skip_check=skip_check)

    def delete(
        self,
        key: str,
        *,
        if_revision: int | None = None,
        missing_ok: bool = False,
        previous: bool = False,
        message: str = "",
        changeset: Changeset | None = None,
        skip_check: bool = False,
        request_id: str = "",
        timeout_s: Duration | None = None,
    ) -> Written:
        """Delete a key.

        The other arguments work as in :meth:`put`.

        Raises:
            NotFound: The key does not exist. With ``missing_ok``, the result has ``changed=False``
                instead.
            PreconditionFailed: The key's mod revision is not ``if_revision``.
        """
        call = calls.delete(key, if_revision, missing_ok, previous, request_id)
        return run_write(self._executor, call, message, changeset, timeout_s, skip_check=skip_check)

    def cas(
        self,
        key: str,
        old: object,
        new: object,
        *,
        message: str = "",
        changeset: Changeset | None = None,
        skip_check: bool = False,
        request_id: str = "",
        timeout_s: Duration | None = None,
    ) -> Written:
        """Compare and swap: set ``key`` to ``new`` if its value equals ``old`` as JSON.

        This misses a change that was later undone. To detect every change, use :meth:`put` with
        ``if_revision``.

        Raises:
            ValueMismatch: The key has a different value.
            NotFound: The key does not exist.
        """
        call = calls.cas(key, old, new, request_id=request_id)
        return run_write(self._executor, call, message, changeset, timeout_s, skip_check=skip_check)

    def increment(
        self,
        key: str,
        by: int = 1,
        *,
        ttl_s: Duration | None = None,
        message: str = "",
        changeset: Changeset | None = None,
        skip_check: bool = False,
        request_id: str = "",
        timeout_s: Duration | None = None,
    ) -> int:
        """Add ``by`` to an integer value, and return the new value. A missing key counts as 0.

        The cluster adds atomically, so concurrent calls need no retries. A call that returns was
        applied exactly once. After ``OutcomeUnknown``, retry with its ``request_id``. Raises
        ``Conflict`` if the value is not an integer.

        With ``ttl_s``, a key that has no TTL or lease yet is deleted after that time. Later calls
        do not extend it, so the key counts the calls of one window, as a rate limit needs.
        """
        call = calls.increment(key, by, ttl_s=ttl_s, request_id=request_id)
        return run_write(self._executor, call, message, changeset, timeout_s, skip_check=skip_check)

    @overload
    def update[T](
        self,
        key: str,
        function: Callable[[Any], T],
        default: Json | bytes = ...,
        *,
        type: None = ...,
        message: str = ...,
        changeset: Changeset | None = ...,
        skip_check: bool = ...,
        timeout_s: Duration | None = ...,
    ) -> T: ...
    @overload
    def update[T](
        self,
        key: str,
        function: Callable[[T], T],
        default: T,
        *,
        type: None = ...,
        message: str = ...,
        changeset: Changeset | None = ...,
        skip_check: bool = ...,
        timeout_s: Duration | None = ...,
    ) -> T: ...
    @overload
    def update[T](
        self,
        key: str,
        function: Callable[[T], T],
        default: T = ...,
        *,
        type: TypeForm[T],
        message: str = ...,
        changeset: Changeset | None = ...,
        skip_check: bool = ...,
        timeout_s: Duration | None = ...,
    ) -> T: ...
    def update(
        self,
        key: str,
        function: Callable[[Any], Any],
        default: Any = MISSING,
        *,
        type: TypeForm[Any] | None = None,
        message: str = "",
        changeset: Changeset | None = None,
        skip_check: bool = False,
        timeout_s: Duration | None = None,
    ) -> Any:
        """Replace a key's value with ``function(value)``, and return the new value.

        The result is written only if the key has not changed since it was read. Otherwise the
        call starts again after a random delay, so ``function`` may run several times, but only its
        last result is stored, once. The key keeps its lease or TTL, its content type, the digits of
        unchanged numbers, and the stored fields that ``type`` lacks. With a type, this raises
        ``TypeMismatch`` if it cannot determine where such a field or number belongs, because list
        elements were both changed and rearranged.

        Args:
            key: The key to update.
            function: Returns the new value. If it raises, nothing is written.
            default: A copy of this is passed to ``function`` if the key does not exist.
            type: As in :meth:`value`. If ``default`` is not plain JSON, it defaults to its class.
            message: As in :meth:`put`.
            changeset: As in :meth:`put`.
            skip_check: As in :meth:`put`.
            timeout_s: Overrides the client's timeout, which covers all attempts.

        Raises:
            NotFound: The key does not exist, and there is no ``default``.
            InvalidRequest: ``function`` changed its argument and returned None.
            Conflict: Other writers came first until the timeout. Nothing was written.
            OutcomeUnknown: The last result may have been written; see :meth:`outcome`.
        """
        timeout_s = self._executor.limits.timeout_s if timeout_s is None else timeout_s
        update = Update(key, default, type, timeout_s)
        while True:
            value = resolve(function(self._executor.run(update.read(), update.timeout_s)))
            write = update.write(value)
            left_s = update.timeout_s
            if run_write(self._executor, write, message, changeset, left_s, skip_check=skip_check):
                return value
            self._executor.pause(update.backoff_s())

    def outcome(self, request_id: str, *, timeout_s: Duration | None = None) -> Outcome:
        """Look up the result of the write with this request ID, after an ``OutcomeUnknown``.

        If ``found`` is false in the result, the write may still be applied later.
        """
        return self._executor.run(calls.outcome(request_id), timeout_s)

    def range(
        self,
        *,
        prefix: str | None = None,
        start: str | None = None,
        end: str | None = None,
        limit: int | None = None,
        reverse: bool = False,
        keys_only: bool = False,
        revision: int = 0,
        stale: bool = False,
        page_size: int | None = None,
        timeout_s: Duration | None = None,
    ) -> RangeItems:
        """Iterate over keys in order. All keys are read at the same revision.

        Pages are fetched during iteration, so that is also when errors are raised. Without
        ``prefix``, ``start`` or ``end``, all keys are returned.

        Args:
            prefix: Select the keys with this prefix. Cannot be combined with ``start`` or ``end``.
            start: The first key of the range (inclusive).
            end: The end of the range (exclusive).
            limit: The maximum number of keys in total.
            reverse: Iterate in descending order.
            keys_only: Do not fetch the values.
            revision: Read at this revision. 0 means the current revision.
            stale: Read one node's local state, which may lag but needs no quorum.
            page_size: The maximum number of keys per request. By default, that is 500 at first,
                and then up to 5,000 if they fit into about 768 KiB.
            timeout_s: Overrides the client's timeout, for each page.

        Raises:
            Compacted: The revision was compacted before the last page was read.
        """
        keys = Range(prefix, start, end, reverse, keys_only, revision, stale)
        with import_lock:
            from kvorum.client.sync.streams import RangeItems
        pager = Pager(keys.page, limit=limit, page_size=page_size)
        return RangeItems(self._executor, pager, timeout_s)

    def history(
        self,
        key: str | None = None,
        *,
        prefix: str | None = None,
        start: str | None = None,
        end: str | None = None,
        changeset: int | None = None,
        user: str | None = None,
        author: Author | None = None,
        message: str | None = None,
        since: datetime | None = None,
        until: datetime | None = None,
        limit: int | None = None,
        keys_only: bool = False,
        timeout_s: Duration | None = None,
    ) -> PastChanges:
        """Iterate over the past changes of a key or a range, newest first, with times and authors.

        ::

            for change in client.history(prefix="shop/settings/", limit=20):
                print(change.time, change.user, change.key)

        A selection inside one retained prefix gets that prefix's history. Any other reaches back to
        the last compaction. ``changeset`` selects the changes of one changeset, and without a range
        those of all keys that the user may read.

        The node filters by ``user``, by the kind of ``author``, by a part of the ``message`` in any
        case, and by the inclusive times ``since`` and ``until``, which are local without a zone.
        The other arguments are those of :meth:`range`.
        """
        selection = tuple(selector(key=key, prefix=prefix, start=start, end=end).items())
        with import_lock:
            from kvorum.client.sync.streams import PastChanges
            from kvorum.client.wire.history_calls import Filters, HistoryPager, unix_ms
        since_ms, until_ms = unix_ms("since", since), unix_ms("until", until)
        filters = Filters(changeset, user, author, message, since_ms, until_ms)
        pager = HistoryPager(selection + filters.query, limit, values=not keys_only)
        return PastChanges(self._executor, pager, timeout_s)

    def count(
        self,
        *,
        prefix: str | None = None,
        start: str | None = None,
        end: str | None = None,
        revision: int = 0,
        stale: bool = False,
        timeout_s: Duration | None = None,
    ) -> int:
        """Return the number of keys in a range. The arguments are those of :meth:`range`."""
        keys = Range(prefix, start, end, revision=revision, stale=stale)
        return self._executor.run(calls.count(keys), timeout_s)

    def delete_range(
        self,
        *,
        prefix: str | None = None,
        start: str | None = None,
        end: str | None = None,
        limit: int | None = None,
        everything: bool = False,
        message: str = "",
        changeset: Changeset | None = None,
        skip_check: bool = False,
        request_id: str = "",
        timeout_s: Duration | None = None,
    ) -> RangeDeleted:
        """Atomically delete the keys in a range, selected as in :meth:`range`.

        At most ``limit`` keys are deleted; ``more`` in the result says whether any remain. To
        delete all keys, pass ``everything=True`` and no range. An omitted range or an empty
        string raises ``InvalidRequest``; omit ``start`` or ``end`` for an open range.
        """
        call = calls.delete_range(Range(prefix, start, end), limit, everything, request_id)
        return run_write(self._executor, call, message, changeset, timeout_s, skip_check=skip_check)

    def txn(
        self,
        *,
        when: Comparison | Iterable[Comparison] = (),
        then: Operation | Iterable[Operation] = (),
        otherwise: Operation | Iterable[Operation] = (),
        message: str = "",
        changeset: Changeset | None = None,
        skip_check: bool = False,
        request_id: str = "",
        timeout_s: Duration | None = None,
    ) -> TxnResult:
        """Atomically run ``then`` if all comparisons in ``when`` hold, or else ``otherwise``.

        Build comparisons and operations with :mod:`kvorum.client.txn`; a transaction can have up to
        512 in total. A comparison that fails is not an error: check ``succeeded`` in the result.
        Only two numbers or two strings have an order. Decimals and datetimes are stored as strings,
        so the client rejects them in ``<`` and similar comparisons.
        """
        call = calls.txn(when, then, otherwise, request_id=request_id)
        return run_write(self._executor, call, message, changeset, timeout_s, skip_check=skip_check)

    def batch(
        self,
        operations: Write | Iterable[Write],
        *,
        message: str = "",
        changeset: Changeset | None = None,
        skip_check: bool = False,
        request_id: str = "",
        timeout_s: Duration | None = None,
    ) -> BatchResult:
        """Apply puts and deletes atomically, at one revision.

        Build the operations with :mod:`kvorum.client.txn`.
        """
        call = calls.batch(operations, request_id=request_id)
        return run_write(self._executor, call, message, changeset, timeout_s, skip_check=skip_check)

    def changeset(self, message: str = "", *, number: int = 0) -> Changeset:
        """Return a changeset, which groups the writes that get it as their ``changeset``.

        ::

            deploy = client.changeset("deploy 1a2b")
            client.put("shop/rate", 5, changeset=deploy)
            client.delete("shop/old", changeset=deploy)

        The writes are not atomic, but the history shows them as one change with ``message``. With
        ``number``, they continue that changeset, and raise ``Conflict`` if it is another user's.
        """
        return Changeset(self._executor, message, number)

    def revert(
        self,
        changeset: int,
        *,
        message: str = "",
        skip_check: bool = False,
        timeout_s: Duration | None = None,
    ) -> Reverted:
        """Undo a changeset, and nothing else.

        Each key that still has the value that the changeset gave it returns to its earlier state.
        The others are kept, and listed in the result. Check its ``lease_ended`` for keys that could
        not be restored. The revert is a changeset too. It takes one transaction for each 512 keys,
        with ``timeout_s`` for each. A ``Refused`` error means that nothing was written.

        Raises:
            Conflict: Keys differ from their earlier state, and none of them can be reverted.
            Compacted: The history lacks a part of the changeset.
            SettingsRejected: A running application rejects the result of the whole revert.
            PermissionDenied: The user may not read and write all of its keys.
            RevertIncomplete: It stopped after some writes. Repeat it within an hour, as you can
                after ``OutcomeUnknown``.
        """
        own = self.changeset(message)
        with import_lock:
            from kvorum.client.wire import revert_calls

        def write(cursor: str) -> revert_calls.RevertPage:
            step = revert_calls.step(changeset, cursor)
            return run_write(self._executor, step, "", own, timeout_s, skip_check=skip_check)

        tally = revert_calls.RevertTally(changeset)
        page = write("")
        tally.add(page)
        while page.cursor:
            try:
                page = write(page.cursor)
            except ClientError as error:
                tally.check_unwritten(error, own.number)
                raise
            tally.add(page)
        tally.check()
        return tally.result(own.number)

    def watch(
        self,
        key: str | None = None,
        *,
        prefix: str | None = None,
        start: str | None = None,
        end: str | None = None,
        from_revision: int | None = None,
        previous: bool = False,
        puts: bool = True,
        deletes: bool = True,
        heartbeat_s: int | timedelta = HEARTBEAT_S,
        timeout_s: Duration | None = None,
        outage_s: Duration | None = None,
    ) -> Watch:
        """Iterate over the changes to a key or a range as they happen.

        ::

            with client.watch(prefix="config/") as changes:
                for change in changes:
                    print(change.revision, change.events)

        Each revision is delivered once, in order, with all its events. After a lost connection, the
        watch resumes on any endpoint without a gap. It does so after an outage or a rejected client
        certificate too. Any other error stops it.

        Args:
            key: Watch this key only.
            prefix: Watch the keys with this prefix.
            start: The first key of the range (inclusive).
            end: The end of the range (exclusive).
            from_revision: The first revision to deliver. None means changes from now on.
            previous: Include each key's previous state in its event.
            puts: Deliver put events.
            deletes: Deliver delete events.
            heartbeat_s: The interval of the node's heartbeats. The client reconnects after missing
                two.
            timeout_s: Overrides the client's timeout for opening the watch.
            outage_s: How long to keep trying to reconnect. None means indefinitely.

        Raises:
            Compacted: Changes that were not yet delivered have been compacted. Read the keys again,
                and watch from the revision after that read.
            DeadlineExceeded: The watch could not be opened, or not resumed within ``outage_s``.
        """
        heartbeat_s = whole_seconds(heartbeat_s)
        options = WatchOptions(
            key, prefix, start, end, from_revision, previous, puts, deletes, heartbeat_s
        )
        with import_lock:
            from kvorum.client.sync.streams import Watch
        return Watch(self._executor, WatchFeed(options), timeout_s=timeout_s, outage_s=outage_s)

    def lease(self, ttl_s: Duration, *, lease_id: str = "", on_lost: OnLost | None = None) -> Lease:
        """Return a lease that is granted, kept alive and revoked by ``with``.

        ::

            with client.lease(10) as lease:
                client.put("service/web/1", "10.0.0.5:80", lease=lease)

        Args:
            ttl_s: How long the lease outlives its last keep-alive, in seconds.
            lease_id: The ID to use, generated by default.
            on_lost: Called once, without arguments, if the lease has or may have expired.
        """
        with import_lock:
            from kvorum.client.sync.lease import Lease
        return Lease(self._executor, ttl_s, lease_id=lease_id, on_lost=on_lost)

    def lock(
        self,
        name: str,
        *,
        ttl_s: Duration = 10.0,
        lease: Lease | str | None = None,
        value: Json = None,
        wait_s: Duration | None = None,
        on_lost: OnLost | None = None,
    ) -> Lock:
        """Return a distributed lock that is acquired and released by ``with``.

        ::

            with client.lock("jobs/nightly") as lock:
                run_job(fencing_token=lock.token)

        Callers that share the object take turns. If an operator releases the lock, its holder
        notices within one TTL, and the lease's other locks stay held. That check costs one read per
        renewal, once the lock has been held for a quarter of the TTL.

        Args:
            name: The name of the lock.
            ttl_s: The TTL of the lease that the lock creates and keeps alive.
            lease: Use this lease instead, which the caller keeps alive. If only an ID is given, the
                lock cannot detect a loss during an outage, and checks every third of ``ttl_s``.
            value: A JSON value that other clients can see in the lock's queue. The default is the
                string ``HOST:PID``.
            wait_s: How long to wait for the lock. None waits indefinitely, and 0 does not wait.
                It also limits the wait for an unreachable cluster.
            on_lost: Called once, without arguments, if the lock is lost while it is held.

        Raises:
            Taken: On acquiring, if the lock is still held by another lease after ``wait_s``.
        """
        with import_lock:
            from kvorum.client.sync.claims import Lock
        return Lock(
            self._executor,
            name,
            ttl_s=ttl_s,
            lease=lease,
            value=value,
            wait_s=wait_s,
            on_lost=on_lost,
        )

    def campaign(
        self,
        name: str,
        value: Json = None,
        *,
        ttl_s: Duration = 10.0,
        lease: Lease | str | None = None,
        wait_s: Duration | None = None,
        on_lost: OnLost | None = None,
    ) -> Leadership:
        """Return a candidacy that waits to be elected, and later resigns, in ``with``.

        Observers see ``value`` while this client leads. The other arguments and the errors are
        those of :meth:`lock`. Use ``client.elections`` to read or observe the leader.
        """
        with import_lock:
            from kvorum.client.sync.claims import Leadership
        return Leadership(
            self._executor,
            name,
            ttl_s=ttl_s,
            lease=lease,
            value=value,
            wait_s=wait_s,
            on_lost=on_lost,
        )

    def semaphore(
        self,
        name: str,
        limit: int = 3,
        *,
        ttl_s: Duration = 10.0,
        wait_s: Duration | None = None,
        on_lost: OnLost | None = None,
    ) -> Semaphore:
        """Return a semaphore, whose permits are acquired and released by ``with``.

        At most ``limit`` holders have a valid lease at any time, provided that all callers pass the
        same ``limit``. Permits are granted in the order in which the cluster received the requests.
        The other arguments, the errors and the permissions are those of :meth:`lock`.
        Each waiter uses one watch.
        """
        with import_lock:
            from kvorum.client.sync.claims import Semaphore
        return Semaphore(self._executor, name, limit, ttl_s=ttl_s, wait_s=wait_s, on_lost=on_lost)

    def run_as_leader[T](
        self,
        name: str,
        job: Job[Leadership, T],
        *,
        value: Json = None,
        ttl_s: Duration = 10.0,
    ) -> T | None:
        """Run ``job(leadership)`` whenever this client leads the election ``name``.

        If leadership is lost, the job is stopped, and started again after the next election won.
        A coroutine is cancelled, and need not take the argument. A blocking job must return when
        ``leadership.lost`` is set. That happens before the lease can expire and another process can
        take over. A job that is paused or slow to stop can still overlap with its successor, so
        fence its writes with ``leadership.still_held``. The same holds if an operator releases the
        leadership, which is noticed within ``ttl_s``.

        If the job returns or raises while it leads, this resigns and does the same. But if a client
        call in the job fails because of an outage or a replaced token, this resigns and campaigns
        again. If the client is closed, the job is stopped, this resigns once it has returned,
        and the result is None. ``value`` and ``ttl_s`` are those of :meth:`campaign`.
        """
        with import_lock:
            from kvorum.client.sync.recipes import Campaign
        return Campaign[T](self._executor, name, leader_job(job), value=value, ttl_s=ttl_s).run()

    def leader_job(
        self, name: str, job: Job[Leadership, object], *, value: Json = None, ttl_s: Duration = 10.0
    ) -> LeaderJob:
        """Return the background form of :meth:`run_as_leader`, with ``start`` and ``stop``.

        If the job raises any exception, that is logged, and the process resigns and campaigns
        again. If it returns or calls ``sys.exit(0)`` while it leads, the process resigns and the
        recipe stops.
        """
        with import_lock:
            from kvorum.client.sync.recipes import Campaign, LeaderJob
        executor, run = self._executor, leader_job(job)
        return LeaderJob(executor, partial(Campaign, executor, name, run, value=value, ttl_s=ttl_s))

    def once(self, name: str, tick: Tick, *, timeout_s: Duration | None = None) -> bool:
        """Return True to exactly one of all callers that pass the same ``name`` and ``tick``.

        ``tick`` identifies a scheduled run, such as its planned time. Ticks may arrive late or out
        of order. The greatest 256 of a name are remembered, and any tick below those returns False.
        If the chosen caller dies, no other takes over its tick.

        After an error or a cancellation, repeat the call on the same client. It returns True if the
        failed call took the tick, and fewer than 32 other ticks were taken since. The permissions
        are those of the lock ``name``.
        """
        once = Once(name, tick, self._unsettled_ticks)
        try:
            self.update(once.key, once.take, Ticks(), timeout_s=timeout_s)
        except AlreadyDecided as decided:
            return decided.is_first
        except BaseException:
            once.interrupted()
            raise
        return True

    def register(
        self, key: str | Callable[[], str], value: object, ttl_s: Duration = 10.0
    ) -> Registration:
        """Return a key that exists while this process runs, for service discovery.

        The key is written by ``start`` or on entering ``with``, and deleted by ``stop`` or
        on exit. If the process dies, is paused or cannot reach a majority, the key expires after
        ``ttl_s``. Every third of ``ttl_s``, the client checks for a lost lease or a deleted key,
        and then writes the key again. An edited key keeps its new value, and gets the lease back.

        Give each process its own key, because the last one to register takes the key over. If
        ``key`` is a function, each forked process calls it for a key of its own.
        """
        with import_lock:
            from kvorum.client.sync.recipes import Registration
        return Registration(self._executor, key, value, ttl_s)

    @overload
    def mirror[T](
        self,
        prefix: str,
        *,
        type: TypeForm[T],
        on_change: Callable[[T], object] | None = ...,
        on_error: Callable[[TypeMismatch], object] | None = ...,
        heartbeat_s: int | timedelta = ...,
        cache_file: str | Path | None = ...,
        application: tuple[str, str] | None = ...,
        default: T = ...,
    ) -> Mirror[T]: ...
    @overload
    def mirror(
        self,
        prefix: str,
        *,
        on_change: Callable[[dict[str, Any]], object] | None = ...,
        on_error: Callable[[TypeMismatch], object] | None = ...,
        heartbeat_s: int | timedelta = ...,
        cache_file: str | Path | None = ...,
        default: dict[str, Any] = ...,
    ) -> Mirror[dict[str, Any]]: ...
    def mirror(
        self,
        prefix: str,
        *,
        type: TypeForm[Any] | None = None,
        on_change: Callable[[Any], object] | None = None,
        on_error: Callable[[TypeMismatch], object] | None = None,
        heartbeat_s: int | timedelta = 5,
        cache_file: str | Path | None = None,
        application: tuple[str, str] | None = None,
        default: Any = MISSING,
    ) -> Mirror[Any]:
        """Return a local copy of the keys below ``prefix``, which is kept current once started.

        ``current`` always shows all the keys as of one revision, never part of a transaction. It
        starts with every write acknowledged before entry, and follows later ones in order after a
        short delay. It skips revisions that arrive together. During an outage it keeps its value.
        It then reads all keys again, so it survives compaction and restores.

        ``with`` raises if the keys cannot be read. ``start`` instead falls back on
        ``cache_file``, or else on ``default``, and ``is_stale`` is then true. Without either,
        ``current`` raises ``Unavailable`` until the keys have been read.

        Args:
            prefix: Each key below it is a field, and ``/`` nests.
            type: The type of ``current``, such as a dataclass. By default it is a dictionary.
            on_change: Called in the background with each new value, but not with the first.
            on_error: Called with the ``TypeMismatch`` if the keys become invalid. It is also logged
                and stored in ``error``, and ``current`` keeps the last valid value.
            heartbeat_s: As in :meth:`watch`.
            cache_file: A file in which to keep the last valid keys, for the next ``start``. It
                is ignored by a client of another cluster. Processes can share it.
            application: The application's name and release, such as ``("shop", "v42")``. The
                mirror then stores its verdict on each change, and the last valid keys, in the
                cluster. New workers start from that copy while the keys are invalid.
            default: The value of ``current`` after a ``start`` that could not read the keys, and
                found no ``cache_file``. It never stands in for invalid keys.

        Raises:
            TypeMismatch: If the keys are invalid on entry, or on a start without cached keys,
                and the cluster has no copy for ``application``.
        """
        with import_lock:
            from kvorum.client.mirrors.mirror_state import typed_state
            from kvorum.client.sync.mirror import Mirror
        state = typed_state(
            prefix,
            type,
            heartbeat_s,
            cache_file,
            self._executor,
            application=application,
            default=default,
        )
        mirror = Mirror(self._executor, state)
        if self._executor.is_for_tests:
            self._executor.checkpoints[mirror] = state.checkpoint()
        if on_change is not None:
            mirror.on_change(on_change)
        if on_error is not None:
            mirror.on_error(on_error)
        return mirror

    def mirrors(
        self,
        prefix: str = "",
        *,
        revision: int = 0,
        wait_s: Duration | None = 0,
        timeout_s: Duration | None = None,
    ) -> Mirrors:
        """List the running mirrors of the keys below ``prefix``, and the settings in force in each.

        ::

            written = client.put("shop/rate", 5)
            mirrors = client.mirrors("shop/", revision=written.revision, wait_s=None)
            assert mirrors.rollout == "complete"

        It lists each mirror with an ``application``, and each ``kvorum mirror``. Hosts, files and
        reasons are included only if the user may read a mirror's whole prefix.

        Args:
            prefix: Select the mirrors that follow any key with this prefix.
            revision: Compare them with the settings of this revision. 0 means the newest ones.
            wait_s: How long to wait for instances that are on their way. None waits until each has
                the settings, is stuck, or has stopped making progress.
            timeout_s: Overrides the client's timeout, for each request.
        """
        with import_lock:
            from kvorum.client.wire.mirror_calls import POLL_S, MirrorsQuery, deadline_of
        query, clock = MirrorsQuery(prefix=prefix, revision=revision), self._executor.clock
        deadline_s = deadline_of(wait_s, clock())
        while (left_s := deadline_s - clock()) > POLL_S:
            if not (found := self._executor.run(query.poll(POLL_S), timeout_s)).is_waiting:
                return found
        return self._executor.run(query.poll(left_s), timeout_s)
