"""The change feed of continuous backups: encoding the changes after a revision, and replaying them.

A *batch* takes a store from one revision to a later one. It is a sequence of frames, each a
little-endian u32 length and a MessagePack array, and ends with a frame of length 0. Batches are
stored in segment files, so the format is frozen; service/kvorum/backup/README.md specifies it.

Events carry whole records, so replaying one is a dict update. Each batch also carries the digest of
all records after it, which proves that a backup and the replayed batches give the cluster's state.
"""

from collections.abc import Generator, Iterable, Iterator, Sequence
from itertools import chain, islice, starmap
from struct import Struct as Layout
from typing import Any, Final
from zlib import crc32

import msgspec
from msgspec.structs import replace

from kvorum.mvcc.catalog import TABLES
from kvorum.mvcc.cluster.member_table import MEMBERS
from kvorum.mvcc.cluster.record_table import CLUSTER_RECORDS
from kvorum.mvcc.format_level import TEAMS_LEVEL
from kvorum.mvcc.hashing import PRIME, combine, records_digest
from kvorum.mvcc.history.retained_frames import DeclarationsFrame, RetainedFrame
from kvorum.mvcc.history.retained_replay import RetainedReplay
from kvorum.mvcc.history.retention_table import RETENTION
from kvorum.mvcc.keys.store import Store
from kvorum.mvcc.keys.store_table import STORE
from kvorum.mvcc.leases.lease_table import LEASES
from kvorum.mvcc.leases.live_leases import LeaseRow, Leases
from kvorum.mvcc.requests.outcome_table import OUTCOMES
from kvorum.mvcc.requests.outcomes import Outcomes
from kvorum.mvcc.space.declaration_table import DECLARATIONS
from kvorum.mvcc.space.declarations import DeclaredPrefix, DeclaredPrefixes, PrefixLimits
from kvorum.mvcc.space.fullness_tables import FULLNESS
from kvorum.mvcc.space.quota_replay import Quotas, quotas_after_batch
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.table import BLOCK_BYTES, BLOCK_ITEMS
from kvorum.mvcc.types import Event, Record, Row, Start, StartReason, is_implicit
from kvorum.mvcc.users.auth import AuthState, Counters, Token, UsersView
from kvorum.mvcc.users.user_table import USERS, UsersBlock

_LENGTH: Final = Layout("<I")
END: Final = _LENGTH.pack(0)
"""The frame that ends a batch."""
_ROLES_PER_STEP: Final = 10
"""Each role can have a thousand permissions."""


class BatchHead(Row, frozen=True, tag=16):
    """The first frame of a batch, which describes the state that its events lead to.

    ``after_ms`` and ``revision_ms`` are the log times of the revision before the batch and of its
    last one, or 0 if they are compacted. Unrelated histories differ in these times.
    """

    cluster_id: str
    index: int  # the applied log index
    revision: int
    digest: int  # Store.records_only_digest
    users_index: int  # the log index of the last change to users, roles or tokens
    after_ms: int
    revision_ms: int
    now_ms: int  # the node's log time


class Events(Row, frozen=True, tag=17):
    """Events as (revision, log time, key, record or None), and the leases of their records.

    A lease is its ID, ``ttl_ms`` and ``deadline_ms``.
    """

    rows: Sequence[tuple[int, int, bytes, Record | None]]
    leases: Sequence[tuple[str, int, int]]


class LeaseOwners(Row, frozen=True, tag=41):
    """The owners of the leases in the preceding :class:`Events`, by ID (format level 12)."""

    owners: dict[str, str]


class Received(Row, frozen=True, tag=18):
    """The frame that the backup process puts before a batch, with Unix times from its clock."""

    previous_ms: int  # when the previous batch was requested
    time_ms: int  # when this batch arrived


type Frame = BatchHead | UsersBlock | Events | LeaseOwners | Received | RetainedFrame

_encode = msgspec.msgpack.Encoder().encode
_decoder: msgspec.msgpack.Decoder[Frame] = msgspec.msgpack.Decoder(Frame)
_DECLARED_START: Final = _encode(DeclarationsFrame((), 0))[:2]  # the array's length and the tag


def encode_frame(frame: Frame) -> bytes:
    content = _encode(frame)
    return _LENGTH.pack(len(content)) + content


def decode_frame(data: memoryview) -> tuple[Frame | None, memoryview]:
    """Return the first frame, or None for ``END``, and the rest. Raises ``ValueError``."""
    end = _LENGTH.size + int.from_bytes(data[: _LENGTH.size], "little")
    if end > len(data):
        raise ValueError("it ends inside a frame")
    try:
        frame = _decoder.decode(data[_LENGTH.size : end]) if end > _LENGTH.size else None
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise ValueError(f"a frame is invalid: {error}") from error
    return frame, data[end:]


def declarations_frame(data: memoryview) -> bytes:
    """Return the first frame if it has the declarations, without decoding another one, or b""."""
    if data[_LENGTH.size : _LENGTH.size + len(_DECLARED_START)] != _DECLARED_START:
        return b""
    return bytes(data[: _LENGTH.size + _LENGTH.unpack_from(data)[0]])


def frames_of(data: memoryview) -> Iterator[Frame | None]:
    while data:
        frame, data = decode_frame(data)
        yield frame


# --- Encoding, on a node ------------------------------------------------------------------


def encode_batch(
    machine: StateMachine, after: int, users_index: int | None, *, cluster_id: str, now_ms: int
) -> Iterator[bytes]:
    """Return the frames of the batch from revision ``after`` to the present state.

    Later writes and compactions do not affect them. The auth table is included unless its last
    change is still that at ``users_index``. Raises Compacted or FutureRevision.

    The auth table's frame is split into several items, some of them empty, so that each takes
    little time to produce and to send.
    """
    store, users = machine.store, machine.users
    events = store.timed_events(after)
    head = BatchHead(
        cluster_id,
        machine.applied_index,
        store.revision,
        machine.records_digest,
        users.counters.changed_index,
        store.time_of(after),
        store.time_of(store.revision),
        now_ms,
    )
    users_frame = () if users_index == head.users_index else _users_frame(users.view())
    retained = map(encode_frame, machine.retained_frames_after(after))
    return chain((encode_frame(head),), users_frame, retained, _event_frames(events, machine))


def lasting_users(state: AuthState) -> UsersBlock:
    """Return the auth table without what logging in and using tokens changes."""
    counters, users, roles, tokens = state.view()
    return UsersBlock(_lasting_counters(counters), users, roles, tuple(_lasting_tokens(tokens)))


def _lasting_counters(counters: Counters) -> Counters:
    return replace(counters, changed_index=min(1, counters.changed_index), revoked_index=0)


def _lasting_tokens(tokens: Iterable[Token]) -> Iterator[Token]:
    return (replace(token, used_ms=token.made_ms) for token in tokens if not token.is_login)


def _users_frame(view: UsersView) -> Iterator[bytes]:
    """Encode the frame of :func:`lasting_users` in steps, and then yield it in slices."""
    users = yield from _encoded_rows(view.users, BLOCK_ITEMS)
    roles = yield from _encoded_rows(view.roles, _ROLES_PER_STEP)
    tokens = yield from _encoded_rows(_lasting_tokens(view.tokens), BLOCK_ITEMS)
    content = _encode(UsersBlock(_lasting_counters(view.counters), users, roles, tokens))
    yield _LENGTH.pack(len(content))
    for start in range(0, len(content), BLOCK_BYTES):
        yield content[start : start + BLOCK_BYTES]


def _encoded_rows[T: Row](rows: Iterable[T], per_step: int) -> Generator[bytes, None, Sequence[T]]:
    """Return stand-ins for rows, which an encoder only has to copy."""
    encoded: list[Any] = []
    for row in rows:
        encoded.append(msgspec.Raw(_encode(row)))
        if len(encoded) % per_step == 0:
            yield b""
    return encoded


def are_same_users(first: UsersBlock, second: UsersBlock) -> bool:
    """Compare two auth tables. ``==`` cannot, as a decoded one has lists instead of tuples."""
    return _encode(first) == _encode(second)


def _event_frames(events: Iterator[tuple[Event, int]], machine: StateMachine) -> Iterator[bytes]:
    while True:
        rows, ids, size_bytes = [], set(), 0
        for event, time_ms in islice(events, 4 * BLOCK_ITEMS):
            record = event.record
            rows.append((event.revision, time_ms, event.key, record))
            if record is not None:
                if record.lease:
                    ids.add(record.lease)
                size_bytes += len(record.value)
                if size_bytes >= BLOCK_BYTES:
                    break
        if not rows:
            break
        leases = list(filter(None, map(machine.last_lease_row, sorted(ids))))
        yield encode_frame(Events(rows, [lease[:3] for lease in leases]))
        if owners := {lease[0]: lease[3] for lease in leases if lease[3]}:
            yield encode_frame(LeaseOwners(owners))
    yield END


# --- Replaying, in a restore --------------------------------------------------------------

UNKNOWN_TTL_MS: Final = 3_600_000
"""The TTL of a lease that no batch recorded. It gives an operator time to correct it."""
_NOT_INHERITED: Final = (STORE, LEASES, USERS, OUTCOMES, MEMBERS, CLUSTER_RECORDS, FULLNESS)
"""The tables that a replay rebuilds or leaves empty. The others are those of the full backup."""


class Replay:
    """Applies batches to the state of a full backup, up to a revision or a Unix time.

    A revision's time is an upper bound of when the leader accepted it: the arrival of its batch,
    minus the log time that had passed since. Log time never runs faster than real time, so a
    write that was sent after ``until_ms`` is never applied. For the same reason, the previous
    batch plus the log time since then is a lower bound. The two are far apart if log time stood
    still in between, as it does while a cluster is down.
    """

    def __init__(
        self, base: StateMachine, time_ms: int, until_revision: int, until_ms: int
    ) -> None:
        """Start from ``base``, a state from before the Unix time ``time_ms``."""
        self.revision = base.revision
        self.time_ms = time_ms
        """The Unix time of ``revision``."""
        self.earliest_ms = time_ms
        """The lower bound of that time."""
        self.left_out: tuple[int, int] | None = None
        """The bounds of the time of the next revision, once it has been found."""
        self.possible_revision = base.revision
        """The last revision found that may have been written before ``until_ms``."""
        self.guessed_leases: list[str] = []
        """The leases to which :meth:`finish` gave ``UNKNOWN_TTL_MS``."""
        self.users = lasting_users(base.users)
        self.is_done = False
        """Whether a revision beyond the limits was found."""
        self._until_revision, self._until_ms = until_revision, until_ms
        self._level = base.level
        self._inherited = {each: base.table(each) for each in TABLES if each not in _NOT_INHERITED}
        self._retained = RetainedReplay(
            base.retention.histories if base.level >= TEAMS_LEVEL else ()
        )
        self._quotas: Quotas = base.table(DECLARATIONS).quotas
        self._records = dict(base.store)
        leases = chain(base.leases_expiring(-1, base.time_ms), base.leases("", base.lease_count))
        self._leases = {each.id: (each.ttl_ms, each.deadline_ms, each.owner) for each in leases}
        self._offset_ms: int | None = None  # Unix time minus log time at the previous batch
        self._log_ms = base.time_ms
        self._users_index = self._index = base.applied_index
        self._undo: dict[bytes, Record | None] = {}  # the records that the surplus replaced
        self._checked = base.revision, base.records_digest

    def add(self, data: memoryview, *, is_misdated: bool = False) -> None:
        """Apply the batches of a segment, except what is already applied. Raises ``ValueError``.

        ``is_misdated`` means that their times are wrong, and that they precede ``until_ms``.
        """
        frames = frames_of(data)
        while not self.is_done and (received := next(frames, None)):
            head = next(frames, None)
            if not (isinstance(received, Received) and isinstance(head, BatchHead)):
                raise ValueError("a batch has no header")  # noqa: TRY004 - invalid data
            if is_misdated:
                received = Received(min(self.earliest_ms, self._until_ms) - 1, 0)
            self._add_batch(head, received, iter(lambda: next(frames, None), None))
            self._offset_ms = None if is_misdated else received.time_ms - head.now_ms

    def _add_batch(self, head: BatchHead, received: Received, frames: Iterator[Frame]) -> None:
        newest = self.revision
        begin = Start(newest, self._log_ms, 0, StartReason.RESTORE)
        is_whole = self._includes(head.revision, received.time_ms)
        quotas: Quotas = ()
        for frame in frames:
            if head.index <= self._index:
                continue
            if is_whole and isinstance(frame, LeaseOwners | DeclarationsFrame):
                # The cluster may have been upgraded since the full backup.
                self._level = max(self._level, TEAMS_LEVEL)
            if isinstance(frame, Events):
                newest = self._add_events(frame, head, received, newest)
            elif isinstance(frame, LeaseOwners):
                self._add_owners(frame.owners)
            elif isinstance(frame, UsersBlock) and is_whole:
                self.use_users(head.index, frame)
            elif isinstance(frame, RetainedFrame):
                self._retained.add_frame(frame)
            if isinstance(frame, DeclarationsFrame):
                quotas = frame.quotas
        if head.index > self._index:
            is_whole = is_whole and not self.is_done
            self._retained.end_batch(begin, self.revision, is_whole=is_whole)
            self._quotas = quotas_after_batch(self._quotas, quotas, is_whole=is_whole)
            self._index, self._checked = head.index, (head.revision, head.digest)

    def _add_owners(self, owners: dict[str, str]) -> None:
        for lease_id, owner in owners.items():
            if lease_id not in self._leases:
                raise ValueError(f"lease {lease_id!r} has an owner, but no TTL")
            ttl_ms, deadline_ms, _ = self._leases[lease_id]
            self._leases[lease_id] = ttl_ms, deadline_ms, owner

    def _includes(self, revision: int, time_ms: int) -> bool:
        return revision <= self._until_revision and time_ms <= self._until_ms

    def _add_events(self, events: Events, head: BatchHead, received: Received, newest: int) -> int:
        """Apply a frame of events, and return the newest revision.

        The surplus, which is the part of the last batch beyond the limits, is applied too, so that
        the digest can be checked. :meth:`finish` undoes it.
        """
        records, known, offset_ms = self._records, self._checked[0], received.time_ms - head.now_ms
        for revision, log_ms, key, record in events.rows:
            if revision <= known:
                continue
            if revision != newest:
                newest, time_ms = revision, max(log_ms + offset_ms, received.previous_ms + 1)
                earliest_ms = received.previous_ms + 1
                if self._offset_ms is not None:
                    earliest_ms = min(max(earliest_ms, log_ms + self._offset_ms), time_ms)
                self._reach(revision, log_ms, earliest_ms, time_ms)
            if self.is_done:
                self._undo.setdefault(key, records.get(key))
            elif self._retained.needs_events:
                self._retained.add_event(Event(revision, key, record, records.get(key)), log_ms)
            if record is None:
                records.pop(key, None)
            else:
                records[key] = record
        for lease_id, ttl_ms, deadline_ms in events.leases:
            self._leases[lease_id] = ttl_ms, deadline_ms, ""
        return newest

    def _reach(self, revision: int, log_ms: int, earliest_ms: int, time_ms: int) -> None:
        """Include a revision, or end before it if it is beyond the limits."""
        if earliest_ms <= self._until_ms:
            self.possible_revision = revision
        if self.is_done:
            return
        if self._includes(revision, time_ms):
            self.revision, self._log_ms = revision, log_ms
            self.earliest_ms, self.time_ms = earliest_ms, time_ms
        else:
            self.is_done, self.left_out = True, (earliest_ms, time_ms)

    def verify(self) -> None:
        """Raise ``ValueError`` unless the records match the digest of the last batch."""
        records, (revision, digest) = self._records, self._checked
        found = records_digest(list(map(crc32, records)), list(records.values()))
        if combine(found % PRIME, 0, revision) != digest:
            raise ValueError(f"the keys differ from those of the cluster at revision {revision}")

    def finish(self) -> StateMachine:
        """Return the state at ``revision``. This object is unusable afterwards.

        Only leases with keys are kept. Renewals are not recorded, so they restart with their full
        TTL. A key's own TTL keeps its deadline. Below format level 12, batches have no
        declarations, so those of the base are kept.
        """
        records = self._records
        for key, record in self._undo.items():
            if record is None:
                records.pop(key, None)
            else:
                records[key] = record
        store, leases, users = Store(compacted_revision=self.revision), Leases(), AuthState()
        keys = iter(sorted(records))
        while block := list(islice(keys, BLOCK_ITEMS)):
            store.load(block, [records.pop(key) for key in block])
        for key, record in store:
            if record.lease:
                if leases.find(record.lease) is None:
                    leases.load(self._lease_row(record.lease))
                leases.attach(record.lease, key)
        users.counters = self.users.counters
        users.load(self.users.users, self.users.roles, self.users.tokens)
        store.time_ms = self._log_ms
        outcomes = Outcomes(now_ms=self._log_ms)
        if self._level >= TEAMS_LEVEL:
            self._inherited[RETENTION] = self._retained.retention
            # The new cluster adds the limits of its histories, and counts the keys.
            limits = starmap(PrefixLimits, self._quotas)
            self._inherited[DECLARATIONS] = DeclaredPrefixes(
                DeclaredPrefix(each, 0, each.prefix) for each in limits
            )
        return StateMachine(
            {**self._inherited, STORE: store, LEASES: leases, USERS: users, OUTCOMES: outcomes},
            applied_index=self._users_index,
            level=self._level if self._level >= TEAMS_LEVEL else users.least_level,
        )

    def use_users(self, index: int, users: UsersBlock) -> None:
        """Replace the auth table with the one at a log index."""
        self.users, self._users_index = users, max(self._users_index, index)

    def _lease_row(self, lease_id: str) -> LeaseRow:
        if lease_id not in self._leases:
            self.guessed_leases.append(lease_id)
        ttl_ms, deadline_ms, owner = self._leases.get(lease_id, (UNKNOWN_TTL_MS, 0, ""))
        restarted_ms = self._log_ms + ttl_ms
        is_kept = is_implicit(lease_id) and self._log_ms < deadline_ms < restarted_ms
        if self._level < TEAMS_LEVEL:  # The point is inside the first batch after the upgrade.
            owner = ""
        return lease_id, ttl_ms, deadline_ms if is_kept else restarted_ms, owner
