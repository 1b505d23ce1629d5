"""Changesets and fingerprints in the state machine, through snapshots, compaction and retention."""

from itertools import count

import pytest
from msgspec.structs import replace

from kvorum.mvcc.commands import (
    Access,
    AddToken,
    AddUser,
    ChangesetWrite,
    ChangeUsers,
    Command,
    Compact,
    CompareAndSet,
    Delete,
    DeleteOp,
    GrantPermission,
    InChangeset,
    Increment,
    LeaseGrant,
    LeaseRevoke,
    Mode,
    Permission,
    PlainCommand,
    Put,
    PutOp,
    SetMode,
    SetPassword,
    SetRetention,
    Stamp,
    Txn,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.format_level import CHANGESETS_LEVEL
from kvorum.mvcc.history.attribution import prefix_of
from kvorum.mvcc.history.history_sources import PageLimits
from kvorum.mvcc.requests.fingerprints import are_different, fingerprint_of, outline_of
from kvorum.mvcc.restore import Restore
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import EVERYTHING, KeyRange, Label, Outcome, Status

STAMP = Stamp(0, 10**6, 10**6, 10**6, 10**6, 1 << 40, unix_ms=1_800_000_000_000)
ALL = PageLimits(10**6, 1 << 40)


class Log:
    """A state machine, and a copy that is loaded from its snapshot before every entry."""

    def __init__(self, level: int = CHANGESETS_LEVEL) -> None:
        self.machine = StateMachine(level=level)
        self._ids = count()

    def new_id(self, user: int = 0) -> str:
        return f"{prefix_of(user) if user else ''}r{next(self._ids)}"

    def apply(self, *commands: Command) -> list[Outcome]:
        copy, index = reloaded(self.machine), self.machine.applied_index + 1
        data = encode_batch(list(map(encode_command, commands)), STAMP, index - 1)
        outcomes = self.machine.apply(index, data)
        assert copy.apply(index, data) == outcomes
        assert copy.state_hash == self.machine.state_hash
        return outcomes

    def put(self, *keys: bytes, label: Label | None = None, user: int = 0) -> Outcome:
        txn = Txn(self.new_id(user), (), tuple(PutOp(key, b"1") for key in keys))
        return self.apply(txn if label is None else InChangeset(txn, label))[0]

    def compact(self, revision: int = 0) -> None:
        self.apply(Compact(self.new_id(), revision or self.machine.revision))

    def retain(self, prefix: bytes, bytes_max: int = 1 << 20) -> None:
        self.apply(SetRetention(self.new_id(), prefix, bytes_max))

    def keys_of(self, number: int) -> list[bytes] | None:
        """Return the keys of a changeset, newest first, or None unless the history has all."""
        source = reloaded(self.machine).history_of_changeset(number)
        page = source.changes_in(number, (0, 0), ALL, lambda _: True)
        return [past.event.key for past in page.events] if source.has_all_of(number) else None


def blocks_of(machine: StateMachine, *, with_past: bool = True) -> list[bytes]:
    frozen = machine.freeze(with_past=with_past)
    blocks = list(frozen.blocks())
    frozen.close()
    return blocks


def reloaded(machine: StateMachine) -> StateMachine:
    restore = Restore()
    for block in blocks_of(machine):
        restore.add(block)
    return restore.finish()


def test_a_changeset_has_only_its_own_writes_and_the_message_of_its_start() -> None:
    log = Log()
    log.put(b"before")
    number = log.put(b"a", b"b", label=Label(0, "deploy")).changeset
    log.put(b"other")
    later = log.put(b"c", label=Label(number, "ignored"))
    assert (number, later.changeset) == (2, 2)
    assert log.keys_of(2) == [b"c", b"a", b"b"]
    assert log.keys_of(3) == [b"other"]
    labels = reloaded(log.machine).history_of(EVERYTHING).labels
    assert list(map(labels.find, (2, 3, 4))) == [Label(0, "deploy"), Label(), Label(2, "deploy")]


@pytest.mark.parametrize(
    "write",
    [
        Put("w", b"k", b"2"),
        CompareAndSet("w", b"k", b"1", b"2"),
        Delete("w", b"k"),
        Increment("w", b"k", 1),
        Txn("w", (), (DeleteOp(b"k", b"l"),)),
        LeaseRevoke("w", "lease"),
    ],
)
def test_every_write_can_continue_a_plain_one_and_is_applied_once(write: ChangesetWrite) -> None:
    log = Log()
    log.apply(LeaseGrant("g", "lease", 10_000), Put("p", b"k", b"1", lease="lease"))
    first, again = log.apply(*[InChangeset(write, Label(1))] * 2)
    assert (first.changeset, again.changeset, log.keys_of(1)) == (1, 1, [b"k", b"k"])


def test_a_write_that_changes_nothing_starts_no_changeset() -> None:
    log = Log()
    log.put(b"other")
    (outcome,) = log.apply(InChangeset(Txn("t", (), (DeleteOp(b"missing"),)), Label(0, "m")))
    assert (outcome.success, outcome.changeset) == (True, 0)
    assert log.machine.history_of(EVERYTHING).labels.find(1) == Label()


@pytest.mark.parametrize("where", ["history", "later revision", "retention"])
def test_only_the_author_continues_a_changeset(where: str) -> None:
    log = Log()
    changes = AddUser("root", "", ("root",)), AddUser("ann"), SetMode(Mode.ON)
    log.apply(*(ChangeUsers(log.new_id(), change) for change in changes))
    if where == "retention":
        log.retain(b"s/")
    log.put(b"s/a", label=Label(0, "m"), user=2)
    log.put(b"s/b", label=Label(1), user=2)
    if where != "history":
        log.compact(1 if where == "later revision" else 2)
    refused = log.put(b"s/c", label=Label(1), user=1)
    assert (refused.status, log.machine.revision) == (Status.CHANGESET_REFUSED, 2)
    assert log.put(b"s/c", label=Label(1), user=2).changeset == 1
    assert log.machine.history_of(EVERYTHING).labels.find(3) == Label(1, "m")


def test_a_continuation_or_a_future_revision_is_no_changeset() -> None:
    log = Log()
    log.put(b"a")
    log.put(b"b", label=Label(1))
    for number in (2, 3):
        assert log.put(b"c", label=Label(number)).status is Status.CHANGESET_REFUSED


def test_a_write_starts_a_new_changeset_if_nothing_is_left_of_its_own() -> None:
    log = Log()
    log.put(b"a", label=Label(0, "m"))
    log.compact()
    assert log.put(b"b", label=Label(1, "m")).changeset == 2
    assert (log.keys_of(1), log.keys_of(2)) == (None, [b"b"])


@pytest.mark.parametrize(
    ("writes", "is_whole"),
    [
        ([[b"s/a"]], True),
        ([[b"s/a", b"s/b"], [b"s/c"]], True),
        ([[b"s/a", b"x"]], False),
        ([[b"x", b"s/a"]], False),
        ([[b"s/a"], [b"x"]], False),
        ([[b"s/a"], [b"s/b", b"x"]], False),
        ([[b"x"], [b"s/a"]], False),
        ([[b"s/a"], [b"t/a"]], False),
    ],
)
def test_a_retained_history_has_a_changeset_only_if_it_has_all_of_its_writes(
    writes: list[list[bytes]], is_whole: bool
) -> None:
    log = Log()
    log.retain(b"s/")
    log.retain(b"t/")
    log.put(*writes[0])
    for keys in writes[1:]:
        log.put(b"s/other", b"y")
        log.put(*keys, label=Label(1))
    expected = [key for keys in reversed(writes) for key in keys]
    assert log.keys_of(1) == expected
    log.compact()
    assert log.keys_of(1) == (expected if is_whole else None)


def test_a_retained_history_drops_changesets_with_their_changes() -> None:
    log = Log()
    log.retain(b"s/", 1000)
    for number in range(1, 40, 2):
        log.put(b"s/a", b"x", label=Label(0, "m"))
        log.put(b"s/b", label=Label(number))
    (view,) = log.machine.retention.views()
    assert [revision for revision, _ in view.labels.rows] == [38, 39, 40]
    assert list(view.partial.numbers) == [39]


def test_an_older_revision_is_a_changeset_until_only_retention_has_it() -> None:
    log = Log(CHANGESETS_LEVEL - 1)
    log.retain(b"s/")
    log.put(b"s/a", b"x")
    log.machine.apply_level(log.machine.applied_index + 1, CHANGESETS_LEVEL)
    log.put(b"s/b")
    assert log.keys_of(1) == [b"s/a", b"x"]
    log.compact()
    assert (log.keys_of(1), log.keys_of(2)) == (None, [b"s/b"])


def test_reading_a_changeset_examines_no_other_changes() -> None:
    log = Log()
    log.put(b"a")
    log.apply(*(Put(log.new_id(), b"other", b"1") for _ in range(6000)))
    log.put(b"b", label=Label(1))
    page = log.machine.history_of_changeset(1).changes_in(1, (0, 0), ALL, lambda _: True)
    assert (len(page.events), page.rest) == (2, None)


def test_the_state_hash_covers_messages() -> None:
    hashes = set()
    for message in ("one", "two"):
        log = Log()
        log.put(b"a", label=Label(0, message))
        hashes.add(log.machine.state_hash)
    assert len(hashes) == 2


def test_plain_puts_and_backups_have_no_changesets() -> None:
    old, new = Log(CHANGESETS_LEVEL - 1), Log()
    for log in (old, new):
        log.apply(*(Put(log.new_id(), b"s/%d" % number, b"1") for number in range(20)))
    assert blocks_of(old.machine)[2:] == blocks_of(new.machine)[2:], "after head and outcomes"
    old.put(b"k")
    new.put(b"k", label=Label(0, "m"))
    assert blocks_of(old.machine, with_past=False) == blocks_of(new.machine, with_past=False)


# --- Fingerprints ---

DISTINCT: list[PlainCommand] = [
    Put("", b"ab", b"1"),
    Put("", b"a", b"b1"),
    Put("", b"ab", b"2"),
    Put("", b"ab", b"1", lease="l"),
    Put("", b"ab", b"1", ttl_ms=1000),
    Put("", b"ab", b"1", content_type="text/plain"),
    Delete("", b"ab"),
    Increment("", b"ab", 1),
    Increment("", b"ab", 2),
    Txn("", (), (PutOp(b"ab", b"1"),)),
    Txn("", (), (), (PutOp(b"ab", b"1"),)),
    Compact("", 1),
    Compact("", 2),
    ChangeUsers("", AddUser("ann")),
    ChangeUsers("", AddUser("bob")),
    ChangeUsers("", SetPassword("ann", "")),
]


def test_different_commands_have_different_fingerprints() -> None:
    fingerprints = list(map(fingerprint_of, DISTINCT))
    for own in fingerprints:
        assert [stored for stored in fingerprints if not are_different(stored, own)] == [own]
    retries = [replace(command, request_id="id", after_index=7) for command in DISTINCT]
    assert list(map(fingerprint_of, retries)) == fingerprints


def test_what_a_node_generates_is_no_part_of_a_fingerprint() -> None:
    def grant(keys: KeyRange) -> GrantPermission:
        return GrantPermission("r", Permission(Access.READ, keys))

    for first, retry in (
        (AddUser("ann", "salt 1"), AddUser("ann", "salt 2")),
        (SetPassword("ann", "salt 1"), SetPassword("ann", "salt 2")),
        (AddToken("1", "ann", b"1", "ci", 100), AddToken("2", "ann", b"2", "ci", 99)),
        (grant(EVERYTHING), grant(KeyRange(b"\0", None))),
    ):
        assert fingerprint_of(ChangeUsers("", first)) == fingerprint_of(ChangeUsers("", retry))


def test_an_outline_matches_only_commands_of_its_kind() -> None:
    outline = outline_of(fingerprint_of(Compact("", 3)))
    matching = [each for each in DISTINCT if not are_different(fingerprint_of(each), outline)]
    assert matching == [Compact("", 1), Compact("", 2)]


@pytest.mark.parametrize("size", [1, 20])
def test_outcomes_have_fingerprints_from_their_format_level_on(size: int) -> None:
    puts = [Put(f"p{n}", b"%d" % n, b"1", content_type="a/b" * (n % 2)) for n in range(size)]
    assert {outcome.fingerprint for outcome in Log(CHANGESETS_LEVEL - 1).apply(*puts)} == {0}
    log = Log()
    log.apply(*puts)
    machine = reloaded(log.machine)
    for put in puts:
        assert machine.outcome(put.request_id).fingerprint == fingerprint_of(put)
