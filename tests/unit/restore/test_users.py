"""Which users a restore keeps."""

import pytest
from msgspec.structs import replace

from kvorum.mvcc.commands import AddToken, AddUser, Mode, RevokeTokens, SetMode, UseTokens
from kvorum.raft.membership import Membership
from kvorum.restore.load import Backup
from kvorum.restore.users import KnownUsers, check_stays_secured, newer_users, with_users_of
from kvorum.storage.snapshot_file import Head
from kvorum.util.reporting import ToolError
from tests.support.storage.snaps import at
from tests.unit.mvcc.users_bench import UsersBench


def secured() -> UsersBench:
    bench = UsersBench()
    bench.enable()
    bench.do(AddUser("ann", "hash"), AddToken("leaked", "ann", b"d", "leaked"))
    return bench


def backup_of(bench: UsersBench) -> Backup:
    head = Head("id", at(bench.machine.applied_index), Membership(()))
    return Backup(head, bench.machine, 0, "digest", cluster_uid="uid")


def known(bench: UsersBench, uid: str = "uid") -> KnownUsers:
    return KnownUsers.of(bench.machine, "id", uid)


def after_a_revocation() -> UsersBench:
    bench = secured()
    bench.do(RevokeTokens(("leaked",)))
    return bench


def test_the_later_state_of_a_cluster_has_the_newer_users() -> None:
    later = known(after_a_revocation())
    assert newer_users(backup_of(secured()), later, has_setup_dir=False) is later
    assert (
        newer_users(backup_of(after_a_revocation()), known(secured()), has_setup_dir=False) is None
    )


def test_the_end_of_a_continuous_backup_counts_instead_of_its_point() -> None:
    backup = replace(backup_of(secured()), users_at=(9, 99))
    assert newer_users(backup, known(after_a_revocation()), has_setup_dir=False) is None


def test_only_a_later_state_with_other_users_is_a_change() -> None:
    before, after, used = known(secured()), known(after_a_revocation()), secured()
    used.do(UseTokens(("leaked",)))
    assert after.has_changed_since(before)
    assert after.has_changed_since(None)
    assert not before.has_changed_since(after)
    assert not known(used).has_changed_since(before)


def test_newer_users_make_a_doubt_about_the_backup_irrelevant() -> None:
    backup = replace(backup_of(secured()), users_doubt="a segment is missing")
    assert newer_users(backup, known(after_a_revocation()), has_setup_dir=False)
    with pytest.raises(ToolError, match="a segment is missing"):
        newer_users(backup, None, has_setup_dir=False)


def test_logins_and_uses_of_tokens_are_no_change() -> None:
    busy = secured()
    busy.do(AddToken("login", "ann", b"l", idle_ms=5000), UseTokens(("leaked",)))
    assert newer_users(backup_of(secured()), known(busy), has_setup_dir=False) is None


def test_an_unrelated_cluster_keeps_its_users_unless_they_are_only_the_initial_ones() -> None:
    new, backup = UsersBench(), backup_of(after_a_revocation())
    assert newer_users(backup, known(new, "other"), has_setup_dir=False) is None
    new.enable()
    assert newer_users(backup, known(new, "other"), has_setup_dir=True) is None
    assert newer_users(backup, known(new, "other"), has_setup_dir=False)
    assert newer_users(backup, known(secured(), "other"), has_setup_dir=True), "it has a token"
    new.do(AddUser("prometheus", "hash"))
    assert newer_users(backup, known(new, "other"), has_setup_dir=True) is None
    new.do(AddUser("admin", "hash", ("root",)))
    assert newer_users(backup, known(new, "other"), has_setup_dir=True)


@pytest.mark.parametrize("keeps", [True, False])
def test_newer_users_do_not_turn_authentication_off(keeps: bool) -> None:
    opened = secured()
    opened.do(SetMode(Mode.OFF))
    backup, replaced = (secured(), opened) if keeps else (opened, secured())
    with pytest.raises(ToolError, match="would turn it off"):
        check_stays_secured(backup_of(backup), known(replaced), keeps=keeps)
    check_stays_secured(backup_of(backup), known(replaced), keeps=not keeps)


def test_tokens_keep_the_time_that_they_had_left() -> None:
    later = secured()
    later.now_ms += 1_000_000
    later.do(AddToken("short", "ann", b"s", "short", 100), AddToken("long", "ann", b"l", "l", 5000))
    users = replace(known(later), time_ms=later.now_ms + 1000)
    machine = with_users_of(backup_of(secured()), users).machine
    ends_ms = {name: token.end_ms for name, token in machine.users.tokens.by_id.items()}
    assert ends_ms == {"leaked": 0, "long": machine.time_ms + 4000}


def test_the_new_cluster_starts_with_the_newer_users() -> None:
    later = after_a_revocation()
    later.do(AddUser("bob", "hash"))
    machine = with_users_of(backup_of(secured()), known(later)).machine
    machine.rebase(1000)
    assert "bob" in machine.users.users
    assert not machine.users.tokens.by_id


def test_the_digest_differs_exactly_if_the_users_do() -> None:
    ahead = after_a_revocation()
    ahead.do(AddToken("login", "ann", b"l", idle_ms=5000))
    first, second, other = (
        with_users_of(backup_of(UsersBench()), known(bench)).digest
        for bench in (after_a_revocation(), ahead, secured())
    )
    assert first == second != other
