"""Login tokens expire when idle, and service tokens at the end of their lifetime."""

import sys
from random import Random

import pytest

from kvorum.mvcc.commands import (
    AddToken,
    AddUser,
    DeleteUser,
    Put,
    RevokeAllTokens,
    RevokeTokens,
    RotateToken,
    SetPassword,
    Stamp,
    UseTokens,
)
from kvorum.mvcc.users import auth
from kvorum.mvcc.users.auth import AuthReason, Secret
from tests.unit.mvcc.users_bench import UsersBench, full_bench, restored


@pytest.fixture
def bench() -> UsersBench:
    bench = UsersBench()
    bench.do(AddUser("ann", "h"), AddUser("bob", "h"))
    return bench


def names(bench: UsersBench) -> set[str]:
    return set(bench.table.tokens.by_id)


def secrets(bench: UsersBench) -> list[Secret]:
    return list(bench.table.tokens.by_id["s"].secrets)


def pass_ms(bench: UsersBench, ms: int) -> None:
    bench.now_ms += ms
    bench.apply()


def test_a_login_ends_some_time_after_its_last_use(bench: UsersBench) -> None:
    bench.login("t1", "ann", 5000)
    bench.login("t2", "ann", 5000)
    pass_ms(bench, 4999)
    bench.do(UseTokens(("t2", "gone")))
    changed = bench.table.counters.changed_index
    assert changed < bench.machine.applied_index, "permissions need no recheck"
    pass_ms(bench, 1)
    assert names(bench) == {"t2"}
    assert bench.table.counters.changed_index > changed
    pass_ms(bench, 4999)
    assert names(bench) == set()


def test_a_service_token_lasts_its_time_used_or_not(bench: UsersBench) -> None:
    bench.do(AddToken("s", "ann", b"d", "ci", 5000), AddToken("e", "ann", b"d", "for ever"))
    pass_ms(bench, 4000)
    bench.do(UseTokens(("s",)))
    pass_ms(bench, 1000)
    assert names(bench) == {"e"}


def test_an_expiring_token_makes_a_batch_due(bench: UsersBench) -> None:
    stamp = Stamp(bench.now_ms, 1, 1, 1, 1, 1)
    assert bench.machine.due_ms(stamp) is None
    bench.do(AddToken("s", "ann", b"d", "ci", 5000))
    assert bench.machine.due_ms(stamp) == 6000


def test_token_names_are_unique_per_user(bench: UsersBench) -> None:
    bench.do(AddToken("s", "ann", b"d", "ci"), AddToken("t", "bob", b"d", "ci"))
    assert bench.change(AddToken("u", "ann", b"d", "ci")) is AuthReason.TOKEN_EXISTS
    assert bench.change(AddToken("s", "ann", b"d", "other")) is AuthReason.TOKEN_EXISTS
    assert bench.change(AddToken("v", "nobody", b"d", "ci")) is AuthReason.AUTH_FAILED


def test_no_login_is_made_with_a_password_that_was_changed_meanwhile(bench: UsersBench) -> None:
    generation = bench.table.users["ann"].generation
    login = AddToken("t", "ann", b"d", idle_ms=5000, generation=generation)
    bench.do(SetPassword("ann", "new"))
    assert bench.change(login) is AuthReason.AUTH_FAILED
    assert names(bench) == set()


def test_a_rotated_token_has_two_secrets_for_a_while(bench: UsersBench) -> None:
    bench.do(AddToken("s", "ann", b"one", "ci", 10_000), RotateToken("s", b"two", 3000))
    assert secrets(bench) == [Secret(b"two"), Secret(b"one", 4000)]
    bench.do(RotateToken("s", b"three", 1000, lasts_ms=20_000))
    token = bench.table.tokens.by_id["s"]
    assert secrets(bench) == [Secret(b"three"), Secret(b"two", 2000)]
    assert token.lasts_until_ms == 21_000
    pass_ms(bench, 1000)
    assert secrets(bench) == [Secret(b"three")]
    bench.do(RotateToken("s", b"four"))
    assert secrets(bench) == [Secret(b"four")]
    bench.login("t", "ann")
    assert bench.change(RotateToken("t", b"d")) is AuthReason.TOKEN_NOT_FOUND


def test_tokens_go_with_their_user_password_and_by_command(bench: UsersBench) -> None:
    for number in range(4):
        bench.login(f"a{number}", "ann")
        bench.login(f"b{number}", "bob")
    bench.do(RevokeTokens(("a1", "a1", "unknown")))
    assert len(names(bench)) == 7
    assert bench.table.counters.revoked_index == bench.machine.applied_index
    bench.do(SetPassword("ann", "new"))
    assert names(bench) == {"b0", "b1", "b2", "b3"}
    bench.login("a", "ann")
    bench.do(RevokeAllTokens("bob"))
    assert names(bench) == {"a"}
    bench.login("b", "bob")
    bench.do(DeleteUser("ann"))
    assert names(bench) == {"b"}
    bench.do(RevokeAllTokens())
    assert names(bench) == set()
    assert bench.change(RevokeAllTokens("ann")) is AuthReason.USER_NOT_FOUND


def test_all_tokens_are_revoked_at_once_however_many(bench: UsersBench) -> None:
    """The test counts calls instead of time, because per-token work would stall every node."""
    size_bytes, calls = bench.table.size_bytes, 0
    tokens = [AddToken(f"t{number}", "ann", b"d", idle_ms=5000) for number in range(500)]
    bench.do(*tokens)

    def count(_frame: object, event: str, _argument: object) -> None:
        nonlocal calls
        calls += event == "call"

    sys.setprofile(count)
    try:
        bench.do(RevokeAllTokens())
    finally:
        sys.setprofile(None)
    assert calls < len(tokens)
    assert bench.table.size_bytes == size_bytes
    assert bench.table.tokens.due_ms is None


def test_the_state_is_the_same_whichever_way_all_tokens_were_revoked() -> None:
    hashes = set()
    for change in (RevokeAllTokens(), RevokeTokens(("t1", "ci"))):
        bench = full_bench()
        bench.do(change)
        assert not bench.table.tokens
        hashes.add(bench.table.digest)
    assert len(hashes) == 1


def test_one_login_too_many_ends_the_one_unused_for_the_longest(
    bench: UsersBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(auth, "LOGINS_MAX", 2)
    monkeypatch.setattr(auth, "SERVICE_TOKENS_MAX", 1)
    bench.do(AddToken("s", "ann", b"d", "ci"))
    assert bench.change(AddToken("s2", "ann", b"d", "cd")) is AuthReason.FULL
    bench.login("t1", "ann")
    bench.login("t2", "ann")
    bench.now_ms += 1
    bench.do(UseTokens(("t1",)))
    bench.login("t3", "ann")
    assert names(bench) == {"s", "t1", "t3"}


@pytest.mark.parametrize("seed", range(5))
def test_logins_are_evicted_in_the_same_order_as_in_earlier_releases(
    bench: UsersBench, seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """They take the first of the least recently used. Ties are frequent here, and IDs random."""
    monkeypatch.setattr(auth, "LOGINS_MAX", 8)
    random = Random(seed)
    for step in range(300):
        bench.now_ms += random.random() < 0.2
        if step % 50 == 49:
            bench = restored(bench.blocks())
        if ids := list(bench.table.tokens.by_id):
            bench.do(UseTokens(tuple(random.choices(ids, k=2))))
            if random.random() < 0.1:
                bench.do(RevokeTokens((random.choice(ids),)))
        user = bench.table.users[random.choice(("ann", "bob"))]
        logins, before = list(bench.table.tokens.of_user(user.number)), names(bench)
        bench.login(random.randbytes(8).hex(), user.name)
        if len(logins) == auth.LOGINS_MAX:
            first = min(logins, key=lambda token: (token.used_ms, token.made_ms))
            assert before - names(bench) == {first.id}
        else:
            assert before < names(bench)


@pytest.mark.parametrize("idle_ms", [0, 5000])
def test_the_cost_of_a_token_does_not_grow_with_the_users_tokens(
    bench: UsersBench, idle_ms: int
) -> None:
    for number in range(auth.LOGINS_MAX):
        bench.login(f"t{number}", "ann")
    calls = []
    sys.setprofile(lambda _frame, event, _argument: calls.append(event))
    try:
        bench.do(AddToken("last", "ann", b"d", "ci", idle_ms=idle_ms))
    finally:
        sys.setprofile(None)
    assert calls.count("call") < auth.LOGINS_MAX / 4


def test_many_tokens_expire_over_several_batches(
    bench: UsersBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(auth, "EXPIRE_TOKENS_MAX", 2)
    for number in range(5):
        bench.login(f"t{number}", "ann", 5000 - number)
    pass_ms(bench, 5000)
    assert names(bench) == {"t0", "t1", "t2"}
    bench.apply(Put("p", b"k", b"1"))
    assert names(bench) == {"t0"}
