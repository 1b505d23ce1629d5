"""A reference model that replays the committed log one command at a time.

The real state machine must always agree with it. The model remembers every executed request ID, so
it detects a request that is executed twice.
"""

from bisect import bisect_right
from collections import Counter, deque
from collections.abc import Iterable
from operator import itemgetter

from msgspec import Struct

from kvorum.mvcc.commands import (
    UNSTAMPED,
    Advertise,
    Begin,
    ChangeUsers,
    Command,
    ForgetKey,
    InChangeset,
    Introduce,
    LeaseGrant,
    LeaseKeepAlive,
    LeaseKeepAlives,
    PinChangeset,
    PlainCommand,
    RecordProgress,
    Stamp,
    decode_batch,
    unwrapped,
)
from kvorum.mvcc.format_level import (
    ATTRIBUTION_LEVEL,
    CHANGESETS_LEVEL,
    FAIR_SHARING_LEVEL,
    LEASE_QUOTA_LEVEL,
    TEAMS_LEVEL,
    WHOLE_LEASES_LEVEL,
    decode_level,
)
from kvorum.mvcc.history.history_sources import PageLimits
from kvorum.mvcc.space.declaration_table import DECLARATIONS
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.thresholds import THRESHOLDS, Thresholds
from kvorum.mvcc.types import EVERYTHING, EXPIRY, Attribution, Author, Status, prefix_range
from kvorum.raft.types import Entry, EntryKind
from tests.simulator.history import ANSWERS, History, WrongAnswer
from tests.simulator.plain_changesets import PlainChangesets
from tests.simulator.plain_retention import PlainTable
from tests.simulator.plain_space import by_folder
from tests.simulator.plain_store import Kept, PlainStore
from tests.simulator.plain_users import PlainUsers, contents_of


class Result(Struct, frozen=True):
    """The result of a request that was executed by the log entry at ``index``."""

    status: Status
    revision: int
    index: int


class _Kept(Struct, frozen=True):
    request_id: str
    time_ms: int
    index: int


type _Folders = tuple[int, dict[bytes, tuple[int, int]]]


class Oracle:
    def __init__(self, log: Iterable[Entry], thresholds: Thresholds = THRESHOLDS) -> None:
        """Build the expected state by replaying the committed ``log`` on a reference model.

        The log must start at index 1. Raises :class:`WrongAnswer`.
        """
        self.store = PlainStore(thresholds)
        self.users = PlainUsers()
        self.made_by: list[int] = [0]
        """The index of the log entry that created each revision."""
        self.attributions: list[Attribution | None] = [None]
        """The time and author of each revision."""
        self.changesets = PlainChangesets(self.store, self.attributions)
        self._tables: list[tuple[int, list[PlainTable]]] = [(0, [])]  # after each log index
        self._folders: dict[int, _Folders] = {}  # after each batch
        self._has_folders = False
        self.results: dict[str, Result] = {}
        self._kept: deque[_Kept] = deque()
        self._kept_ids: set[str] = set()
        self._evicted_index = 0
        self.has_erased_keys = False
        self._records_times = False
        self._has_changesets = False
        self._has_owners = False
        self.lease_owners: dict[str, str] = {}
        """The user that has last granted each lease ID."""
        for number, entry in enumerate(log, 1):
            if entry.index != number:
                raise WrongAnswer(f"no node was seen to commit entry {number}")
            if entry.kind is EntryKind.COMMANDS:
                self._apply(entry)
            elif entry.kind is EntryKind.LEVEL:
                level = decode_level(entry.data)
                self.store.ends_whole_leases |= level >= WHOLE_LEASES_LEVEL
                self.store.shares_space |= level >= TEAMS_LEVEL
                self.store.charges_leases |= level >= LEASE_QUOTA_LEVEL
                if level >= FAIR_SHARING_LEVEL:
                    self.store.share_fairly()
                self.users.add_roles_of(level)
                self._records_times |= level >= ATTRIBUTION_LEVEL
                self._has_changesets |= level >= CHANGESETS_LEVEL
                self._has_folders |= level >= TEAMS_LEVEL
                self._has_owners |= level >= TEAMS_LEVEL

    @property
    def revision(self) -> int:
        return self.store.revision

    def value_at(self, key: bytes, revision: int) -> bytes | None:
        """Return a key's value at a store revision, or None if it did not exist."""
        kept = self.store.key_at(key, revision)
        return None if kept is None else kept.value

    def tables_at(self, index: int) -> list[PlainTable]:
        """Return the declared prefixes after a log entry, in order."""
        return self._tables[bisect_right(self._tables, index, key=itemgetter(0)) - 1][1]

    def folders_at(self, index: int) -> _Folders | None:
        """Return the floor after a batch, and the start and size of each folder's history."""
        return self._folders.get(index)

    # --- Commands ---

    def _apply(self, entry: Entry) -> None:
        stamp, commands = decode_batch(entry.data)
        self.store.index = entry.index
        if self._has_folders:
            self.store.begin_folders()
        self.store.begin(stamp)
        self.users.now_ms = self.store.now_ms
        if not self.users.is_outdated(entry.data):
            authors = [self.users.author_of(command.request_id) for command in commands]
            for command, author in zip(commands, authors, strict=True):
                self._execute_once(command, author, entry.index)
                self._attribute(stamp, author)
        self.store.end()
        self._attribute(stamp, EXPIRY)
        self._tables.append((entry.index, self.store.retention.in_order()))
        if (folders := self.store.folders) is not None:
            tables = {name: (at, folders.size_bytes(name)) for name, at in folders.starts.items()}
            self._folders[entry.index] = folders.default_start, tables
        self.users.expire_tokens(entry.index)
        self.made_by += [entry.index] * (self.revision + 1 - len(self.made_by))
        self._forget(stamp)

    def _attribute(self, stamp: Stamp, author: Author) -> None:
        """Attribute the revisions that have been created since the last call."""
        is_recorded = self._records_times and stamp.unix_ms
        attribution = Attribution(stamp.unix_ms, author) if is_recorded else None
        self.attributions += [attribution] * (self.revision + 1 - len(self.attributions))

    def _execute_once(self, command: Command, author: Author, index: int) -> None:
        request_id = command.request_id
        if isinstance(command, Introduce | Advertise | RecordProgress | PinChangeset):
            return  # These do not affect keys.
        if isinstance(command, LeaseKeepAlives):
            for lease in command.leases:
                self.store.execute(LeaseKeepAlive(request_id, lease))
            return
        if isinstance(command, LeaseKeepAlive | Begin):  # These are not deduplicated.
            self.store.execute(command)
            return
        if request_id in self._kept_ids or command.after_index < self._evicted_index:
            return
        if request_id in self.results:
            raise WrongAnswer(
                f"{request_id} was executed by entry {self.results[request_id].index} "
                f"and again by entry {index}"
            )
        if not self.users.may_do(unwrapped(command), index):
            raise WrongAnswer(f"{request_id} was executed by entry {index} without permission")
        self.store.grantor = self.users.author_of(request_id).name if self._has_owners else ""
        if isinstance(command, InChangeset):
            status = self._execute_in_changeset(command, author, index)
        else:
            status = self._execute(command, index)
        if isinstance(command, LeaseGrant) and status is Status.SUCCESS:
            self.lease_owners[command.lease] = self.store.grantor
        self.results[request_id] = Result(status, self.revision, index)
        self._kept.append(_Kept(request_id, self.store.now_ms, index))
        self._kept_ids.add(request_id)

    def _execute_in_changeset(self, write: InChangeset, author: Author, index: int) -> Status:
        if not self._has_changesets:
            raise WrongAnswer(f"entry {index} has a changeset, but not its format level")
        label = self.changesets.label_for(write.label, author, len(self.made_by) - 1)
        if label is None:
            return Status.CHANGESET_REFUSED
        before = self.revision
        status = self._execute(write.command, index)
        if self.revision > before:
            self.changesets.labels[self.revision] = label
            self.store.add_message(label.message)
        return status

    def _execute(self, command: PlainCommand, index: int) -> Status:
        self.has_erased_keys |= isinstance(command, ForgetKey)
        try:
            if isinstance(command, ChangeUsers):
                self.users.has_keys = bool(self.store.keys)
                return self.users.change(command.change, index)
            return self.store.execute(command)
        except ValueError as error:
            raise WrongAnswer(str(error)) from error

    def _forget(self, stamp: Stamp) -> None:
        if stamp == UNSTAMPED:
            return
        oldest_ms = self.store.now_ms - stamp.outcomes_age_s_max * 1000
        kept = self._kept
        while kept and (len(kept) > stamp.outcomes_count_max or kept[0].time_ms < oldest_ms):
            evicted = kept.popleft()
            self._kept_ids.discard(evicted.request_id)
            self._evicted_index = evicted.index


def check_unix_times(log: Iterable[Entry]) -> None:
    """Check that writes have a Unix time from the entry that enables it on.

    This is a property of this release's leaders, so :class:`Oracle` does not require it. Stored
    logs have writes without a time just after that entry, and are still valid.
    """
    records_times = False
    for entry in log:
        if entry.kind is EntryKind.LEVEL:
            records_times |= decode_level(entry.data) >= ATTRIBUTION_LEVEL
        elif entry.kind is EntryKind.COMMANDS:
            stamp, commands = decode_batch(entry.data)
            if commands and records_times and not stamp.unix_ms:
                raise WrongAnswer(f"the Unix time of entry {entry.index} is missing")


def check_answers(oracle: Oracle, history: History) -> None:
    """Raise :class:`WrongAnswer` unless every response in the history agrees with the log."""
    for ended in history.ended:
        result = oracle.results.get(ended.request_id)
        if result is None:
            raise WrongAnswer(f"acknowledged, but not in the log: {ended.operation}")
        said = (ended.operation.result, ended.operation.revision)
        if said != (ANSWERS[result.status], result.revision):
            raise WrongAnswer(f"the log says {result}, the client received: {ended.operation}")
    for request_id in history.refused:
        if request_id in oracle.results:
            raise WrongAnswer(
                f"{request_id} was rejected, but executed: {oracle.results[request_id]}"
            )
    for read in history.reads:
        value = oracle.value_at(read.key.encode(), read.revision)
        if value != read.value:
            raise WrongAnswer(f"{read}, but the log says {value!r}")


def check_state(oracle: Oracle, machine: StateMachine, node: str) -> None:
    """Raise :class:`WrongAnswer` unless a fully caught-up state machine matches the model."""
    store = oracle.store
    if machine.revision != oracle.revision:
        raise WrongAnswer(f"{node} is at revision {machine.revision}, not {oracle.revision}")
    page = machine.range(prefix_range(b""), limit=1 << 20, bytes_max=1 << 40)
    records = dict(page.items)
    found = {
        key: Kept(
            at.value, at.create_revision, at.mod_revision, at.version, at.lease, at.content_type
        )
        for key, at in page.items
    }
    for key in sorted({*found, *store.keys}):
        if found.get(key) != store.keys.get(key) or machine.get(key) != records.get(key):
            raise WrongAnswer(f"{node} holds {found.get(key)} under {key!r}: {store.keys.get(key)}")
    if machine.compacted_revision != store.compacted:
        raise WrongAnswer(
            f"{node} is compacted at {machine.compacted_revision}, not {store.compacted}"
        )
    if machine.size_bytes != store.size_bytes:
        raise WrongAnswer(f"{node} counts {machine.size_bytes} bytes, not {store.size_bytes}")
    if frozenset(machine.alarms) != store.alarms:
        raise WrongAnswer(f"{node} has the alarms {machine.alarms}, not {store.alarms}")
    if not store.alarms and machine.is_full is not store.is_full:
        raise WrongAnswer(f"{node} has is_full {machine.is_full}, not {store.is_full}")
    if difference := oracle.users.difference_from(contents_of(machine.users)):
        raise WrongAnswer(f"the auth table of {node} has {difference}")
    _check_sizes(store, machine, node)
    _check_attributions(oracle, machine, node)
    _check_leases(oracle, machine, node)


def _check_leases(oracle: Oracle, machine: StateMachine, node: str) -> None:
    store = oracle.store
    leases = {lease.id: lease.deadline_ms for lease in machine.leases("", 1 << 20)}
    deadlines = {id_: lease.deadline_ms for id_, lease in store.leases.items()}
    expected = {id_: at_ms for id_, at_ms in deadlines.items() if at_ms > store.now_ms}
    if leases != expected:
        raise WrongAnswer(f"{node} has the leases {leases}, not {expected}")
    for lease in machine.leases("", 1 << 20):
        if lease.owner != (owner := oracle.lease_owners.get(lease.id, "")):
            raise WrongAnswer(f"{node} says that {lease.owner!r} owns {lease.id}, not {owner!r}")


def _check_sizes(store: PlainStore, machine: StateMachine, node: str) -> None:
    """Compare the quotas, and the sizes of their prefixes and of the largest folders."""
    sizes, quotas = store.sizes, store.quotas
    found = {
        each.limits.prefix: (each.limits.quota_bytes, each.size_bytes)
        for each in machine.table(DECLARATIONS).with_quota
    }
    expected = {name: (most, quotas.size_of(name, sizes)) for name, most in quotas.limits.items()}
    if found != expected:
        raise WrongAnswer(f"{node} has the quotas and sizes {found}, not {expected}")
    locks = {name: each.used_bytes for name, each in machine.table(DECLARATIONS).locks.items()}
    limited = quotas.limits if quotas.limits_locks else ()
    if locks != {name: quotas.lock_size_of(name, sizes) for name in limited}:
        raise WrongAnswer(f"{node} has the sizes of locks {locks}, unlike the model")
    folders = Counter({name: size_bytes for name, size_bytes, _ in machine.largest_folders(1000)})
    if folders != by_folder(sizes):
        raise WrongAnswer(f"{node} has the folders {folders}, not {by_folder(sizes)}")


def _check_attributions(oracle: Oracle, machine: StateMachine, node: str) -> None:
    source = machine.history_of(EVERYTHING)
    for past in source.changes(0, 0, PageLimits(1 << 20, 1 << 40)).events:
        revision = past.event.revision
        if source.labels.find(revision) != oracle.changesets.label_of(revision):
            raise WrongAnswer(f"{node} labels revision {revision} {source.labels.find(revision)}")
        if past.attribution != oracle.attributions[revision]:
            raise WrongAnswer(
                f"{node} attributes revision {revision} to {past.attribution}, "
                f"not {oracle.attributions[revision]}"
            )
