"""Changes to users and roles follow etcd's rules and use its error messages."""

import pytest

from kvorum.errors import SnapshotDamaged
from kvorum.mvcc.commands import (
    Access,
    AddRole,
    AddToken,
    AddUser,
    Change,
    ChangeUsers,
    DeleteRole,
    DeleteUser,
    GrantPermission,
    GrantRole,
    Mode,
    Permission,
    Put,
    RevokePermission,
    RevokeRole,
    SetMode,
    SetPassword,
    SetUp,
    Stamp,
    checked_index_of,
    encode_batch,
    stamped,
)
from kvorum.mvcc.format_level import FIRST_LEVEL, TEAMS_LEVEL, USERS_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange, Status, single_key
from kvorum.mvcc.users import auth
from kvorum.mvcc.users.auth import MONITOR, AuthReason, described
from kvorum.mvcc.users.user_table import USERS
from tests.unit.mvcc.users_bench import ALL, READ_A, ROOT, UsersBench, full_bench, restored

# --- Users and roles --------------------------------------------------------------------


@pytest.fixture
def bench() -> UsersBench:
    return UsersBench()


@pytest.mark.parametrize(
    ("change", "before", "after"),
    [
        (GrantRole("root", MONITOR), AuthReason.ROLE_NOT_FOUND, None),
        (AddUser("ann", "", (MONITOR,)), AuthReason.ROLE_NOT_FOUND, None),
        (AddRole(MONITOR), AuthReason.INVALID, AuthReason.ROLE_EXISTS),
    ],
)
def test_the_monitor_role_exists_from_its_format_level_on(
    change: Change, before: AuthReason, after: AuthReason | None
) -> None:
    """Older nodes apply the same entries, and old logs must replay alike."""
    for level, expected in ((TEAMS_LEVEL - 1, before), (TEAMS_LEVEL, after)):
        bench = UsersBench(StateMachine(level=level))
        bench.do(ROOT)
        assert bench.change(change) is expected


def test_user_numbers_are_never_reused(bench: UsersBench) -> None:
    bench.do(AddUser("ann", "h1"), AddUser("bob"), DeleteUser("bob"), AddUser("bob", "h2"))
    assert [(user.name, user.number) for user in bench.table.users.values()] == [
        ("ann", 1),
        ("bob", 3),
    ]
    assert bench.table.user_of(2) is None


def test_a_new_password_makes_a_new_generation(bench: UsersBench) -> None:
    bench.do(AddUser("ann", "h1"))
    before = bench.table.users["ann"]
    bench.do(SetPassword("ann", "h2"))
    after = bench.table.users["ann"]
    assert after.password_hash == "h2"
    assert after.generation > before.generation
    assert after.number == before.number


@pytest.mark.parametrize(
    ("change", "rejection"),
    [
        (AddUser(""), "user name is empty"),
        (AddUser("ann"), "user name already exists"),
        (AddUser("new", "", ("nobodys",)), "role name not found"),
        (DeleteUser("bob"), "user name not found"),
        (SetPassword("bob", "h"), "user name not found"),
        (GrantRole("bob", "reader"), "user name not found"),
        (GrantRole("ann", "nobodys"), "role name not found"),
        (RevokeRole("ann", "writer"), "role is not granted to the user"),
        (AddRole(""), "role name is empty"),
        (AddRole("reader"), "role name already exists"),
        (AddRole("kvorum:operator"), "role name already exists"),
        (AddRole("kvorum:other"), "invalid auth management"),
        (DeleteRole("nobodys"), "role name not found"),
        (DeleteRole("kvorum:backup"), "invalid auth management"),
        (GrantPermission("nobodys", READ_A), "role name not found"),
        (GrantPermission("kvorum:backup", READ_A), "invalid auth management"),
        (RevokePermission("reader", ALL), "permission is not granted to the role"),
        (SetMode(Mode.ON), "root user does not exist"),
        (SetMode(Mode.OPTIONAL), "root user does not exist"),
    ],
)
def test_what_is_rejected_changes_nothing(
    bench: UsersBench, change: Change, rejection: str
) -> None:
    bench.do(AddRole("reader"), GrantPermission("reader", READ_A), AddUser("ann", "", ("reader",)))
    before = bench.table.digest
    assert bench.change(change) == rejection
    assert bench.table.digest == before


def test_enabling_authentication_requires_a_root_user_with_the_root_role(bench: UsersBench) -> None:
    bench.do(AddUser("root"))
    assert bench.change(SetMode(Mode.ON)) is AuthReason.ROOT_ROLE_MISSING
    bench.do(GrantRole("root", "root"), SetMode(Mode.ON))
    for lost in (DeleteUser("root"), RevokeRole("root", "root"), DeleteRole("root")):
        assert bench.change(lost) is AuthReason.INVALID
    bench.do(SetMode(Mode.OFF), DeleteUser("root"))


def test_fixed_roles_are_there_without_being_added(bench: UsersBench) -> None:
    bench.do(AddUser("jobs", "", ("kvorum:operator",)), GrantRole("jobs", "kvorum:backup"))
    assert bench.table.users["jobs"].roles == ("kvorum:backup", "kvorum:operator")


def test_a_deleted_role_is_removed_from_all_users(bench: UsersBench) -> None:
    bench.do(AddRole("a"), AddRole("b"), AddUser("ann", "", ("b", "a")), DeleteRole("a"))
    assert bench.table.users["ann"].roles == ("b",)


def test_a_permission_replaces_one_for_the_same_range(bench: UsersBench) -> None:
    wide = Permission(Access.WRITE, KeyRange(b"a", None))
    bench.do(AddRole("r"), GrantPermission("r", wide), GrantPermission("r", READ_A))
    both = Permission(Access.BOTH, single_key(b"a"))
    bench.do(GrantPermission("r", both))
    assert list(bench.table.roles["r"].permissions) == [wide, both]
    bench.do(RevokePermission("r", single_key(b"a")))
    assert list(bench.table.roles["r"].permissions) == [wide]


def test_etcds_revision_counts_as_etcd_does(bench: UsersBench) -> None:
    """No-op changes and enabling authentication do not count, but disabling it does."""
    bench.do(ROOT)
    assert bench.table.counters.revision == 2
    bench.do(GrantRole("root", "root"), SetMode(Mode.ON), SetMode(Mode.ON))
    assert bench.table.counters.revision == 2
    bench.do(SetMode(Mode.OFF))
    assert bench.table.counters.revision == 3


def test_only_changes_that_remove_access_count_as_revocations(bench: UsersBench) -> None:
    def revokes(change: Change) -> bool:
        bench.do(change)
        counters = bench.table.counters
        assert counters.changed_index == bench.machine.applied_index
        return counters.revoked_index == counters.changed_index

    both = Permission(Access.BOTH, single_key(b"a"))
    for widening in (ROOT, AddRole("r"), GrantPermission("r", READ_A), GrantPermission("r", both)):
        assert not revokes(widening)
    assert revokes(GrantPermission("r", READ_A)), "writing is gone"
    assert not revokes(AddUser("ann"))
    assert not revokes(GrantRole("ann", "r"))
    assert revokes(RevokeRole("ann", "r"))
    assert revokes(RevokePermission("r", single_key(b"a")))
    assert revokes(DeleteRole("r"))
    assert revokes(SetPassword("ann", ""))
    assert revokes(DeleteUser("ann"))
    assert revokes(SetMode(Mode.ON))
    assert not revokes(SetMode(Mode.OPTIONAL))
    assert not revokes(SetMode(Mode.OFF))


def test_users_roles_and_permissions_are_bounded(
    bench: UsersBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(auth, "USERS_MAX", 1)
    monkeypatch.setattr(auth, "ROLES_MAX", 1)
    monkeypatch.setattr(auth, "PERMISSIONS_MAX", 1)
    bench.do(AddUser("a"), AddRole("a"), GrantPermission("a", READ_A))
    assert bench.change(AddUser("b")) is AuthReason.FULL
    assert bench.change(AddRole("b")) is AuthReason.FULL
    assert bench.change(GrantPermission("a", Permission(Access.READ, ALL))) is AuthReason.FULL
    bench.do(GrantPermission("a", Permission(Access.BOTH, single_key(b"a"))))


def test_initial_setup_is_atomic_and_happens_once(bench: UsersBench) -> None:
    set_up = SetUp((ROOT, AddUser("jobs", "h", ("r",))), ("r",), (GrantPermission("r", READ_A),))
    assert bench.change(SetUp((AddUser("ann"),))) is AuthReason.ROOT_USER_MISSING
    assert bench.change(SetUp((ROOT, AddUser("jobs", "h", ("r",))))) is AuthReason.ROLE_NOT_FOUND
    assert bench.table.is_untouched
    bench.do(set_up)
    assert bench.table.mode is Mode.ON
    assert bench.table.users["jobs"].number == 2
    assert bench.table.roles["r"].permissions == (READ_A,)
    assert bench.change(set_up) is AuthReason.NOT_EMPTY


# --- Users in the replicated state ------------------------------------------------------
# Batches, snapshots, hashes and backups.


def test_a_change_makes_no_revision_and_happens_once() -> None:
    bench = UsersBench()
    add = ChangeUsers("add", AddUser("ann"))
    [first] = bench.apply(add)
    [again] = bench.apply(add)
    assert first.success
    assert first == again
    assert (bench.machine.revision, bench.table.counters.revision) == (0, 2)


def test_a_write_checked_before_a_revocation_is_not_applied() -> None:
    bench = UsersBench()
    bench.enable()
    bench.do(AddRole("r"), AddUser("ann", "", ("r",)))
    before = bench.machine.applied_index
    bench.do(RevokeRole("ann", "r"))
    put = Put("p", b"k", b"1")
    assert bench.apply(put, checked_index=before) == []
    assert bench.machine.get(b"k") is None
    assert bench.machine.outcome("p") is None, "it may be proposed again under its id"
    [outcome] = bench.apply(put)
    assert (outcome.status, outcome.revision) == (Status.SUCCESS, 1)


def test_a_grant_does_not_invalidate_checked_writes() -> None:
    bench = UsersBench()
    bench.enable()
    before = bench.machine.applied_index
    bench.do(AddRole("r"))
    [outcome] = bench.apply(Put("p", b"k", b"1"), checked_index=before)
    assert outcome.success


def test_an_unchecked_write_applies_only_while_authentication_is_off() -> None:
    """Such a write comes from a node that does not yet know that authentication is enabled."""
    bench = UsersBench()
    bench.enable()
    assert bench.apply(Put("p", b"k", b"1"), checked_index=0) == []
    bench.do(SetMode(Mode.OFF))
    [outcome] = bench.apply(Put("p", b"k", b"1"), checked_index=0)
    assert outcome.success


def test_a_skipped_batch_still_advances_time() -> None:
    bench = UsersBench()
    bench.enable()
    bench.now_ms += 500
    assert bench.apply(Put("p", b"k", b"1"), checked_index=0) == []
    assert bench.machine.time_ms == bench.now_ms


def test_stamping_a_batch_keeps_its_checked_index() -> None:
    batch = encode_batch((), Stamp(), 77)
    assert checked_index_of(stamped(batch, Stamp(5, 6))) == 77
    assert checked_index_of(encode_batch((), Stamp(5, 6))) == 0


def test_setting_up_users_in_a_store_with_keys_selects_optional_mode() -> None:
    bench = UsersBench()
    bench.apply(Put("p", b"k", b"1"))
    bench.do(SetUp((ROOT,)))
    assert bench.table.mode is Mode.OPTIONAL


def test_snapshots_bring_everything_along_in_the_same_bytes() -> None:
    bench = full_bench()
    copy = restored(bench.blocks())
    assert copy.table.view() == bench.table.view()
    assert copy.machine.state_hash == bench.machine.state_hash
    for one in (bench, copy):
        one.now_ms = 2000
        one.do(AddUser("later", "h"))
        one.login("t9", "later")
    assert copy.blocks() == bench.blocks()


def test_snapshots_of_many_users_have_blocks_of_bounded_length() -> None:
    bench = UsersBench()
    changes = [ChangeUsers(f"u{number}", AddUser(f"user-{number}")) for number in range(1200)]
    bench.apply(*changes)
    assert len(bench.blocks()) >= 4
    assert list(restored(bench.blocks()).table.users) == [f"user-{n}" for n in range(1200)]


def test_a_state_without_user_changes_keeps_the_old_format_and_hash() -> None:
    """Older releases must be able to read its backups and compare hashes with it."""
    untouched, touched = StateMachine(), UsersBench(StateMachine())
    for machine in (untouched, touched.machine):
        machine.apply_noop(1)
    assert touched.blocks(with_past=False)[0][0] == FIRST_LEVEL
    assert touched.machine.state_hash == untouched.state_hash
    touched.do(ROOT)
    untouched.apply_noop(2)
    assert touched.blocks(with_past=False)[0][0] == USERS_LEVEL


@pytest.mark.parametrize("broken", ["twice", "level", "changed"])
def test_a_damaged_table_is_rejected(broken: str) -> None:
    head, users, *others = full_bench().blocks()
    if broken == "twice":
        others.insert(0, users)
    elif broken == "level":
        head = bytes((FIRST_LEVEL,)) + head[1:]
    else:
        users = users.replace(b"ann", b"eve")
    with pytest.raises(SnapshotDamaged):
        restored([head, users, *others])


def test_a_restored_cluster_has_users_and_service_tokens_but_no_logins() -> None:
    copy = restored(full_bench().blocks(with_past=False))
    copy.machine.rebase(100)
    assert copy.table.mode is Mode.ON
    assert set(copy.table.users) == {"root", "ann"}
    assert set(copy.table.tokens.by_id) == {"ci"}
    again = restored(copy.blocks())
    assert again.machine.state_hash == copy.machine.state_hash


def test_a_copy_for_tests_can_be_without_users() -> None:
    machine = full_bench().machine
    machine.rebase(100, {USERS: auth.AuthState()})
    assert machine.users.is_untouched
    assert machine.users.mode is Mode.OFF


# --- Descriptions -----------------------------------------------------------------------
# How changes to users appear in the log.


def test_a_change_is_described_without_its_secrets() -> None:
    user = AddUser("ann", "$argon2id$hash", ("reader",))
    assert described(user) == {"change": "AddUser", "name": "ann", "roles": ["reader"]}
    token = AddToken("t", "ann", b"digest", "ci", 5)
    assert described(token) == {
        "change": "AddToken",
        "id": "t",
        "user": "ann",
        "name": "ci",
        "lasts_ms": 5,
    }
    assert "hash" not in str(described(SetUp((user,))))


def test_permissions_and_modes_are_words() -> None:
    grant = GrantPermission("r", Permission(Access.READ, single_key(b"a")))
    assert described(grant) == {
        "change": "GrantPermission",
        "role": "r",
        "permission": {"access": "read", "keys": {"start": "a", "end": "a\0"}},
    }
    assert described(RevokePermission("r", KeyRange(b"a", None)))["keys"] == {"start": "a"}
    assert described(SetMode(Mode.ON)) == {"change": "SetMode", "mode": "on"}
