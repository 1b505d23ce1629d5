"""Credential verification, login throttling, password hashing and token usage."""

import asyncio
import threading
from base64 import b64encode
from types import SimpleNamespace
from typing import cast

import bcrypt
import pytest
from argon2 import PasswordHasher

from kvorum.errors import Overloaded, Unauthenticated
from kvorum.mvcc.commands import (
    AddToken,
    AddUser,
    ChangeUsers,
    DeleteUser,
    RehashPassword,
    SetPassword,
    UseTokens,
    decode_batch,
)
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.users.auth import change_users
from kvorum.net.tls.peer_certificate import PeerCertificate
from kvorum.node.auth import login, login_limits
from kvorum.node.auth.login import (
    PASSWORD_CACHE_S,
    Caller,
    CredentialVerifier,
    Passwords,
)
from kvorum.node.auth.login_limits import (
    FAILURE_RETENTION_S,
    FREE_FAILURES,
    FREE_FAILURES_TRUSTED,
    LOGINS_WAITING_MAX,
    LoginThrottle,
    network_of,
)
from kvorum.node.auth.permissions import UserPermissions
from kvorum.node.auth.security import digest_of, token_text
from kvorum.node.auth.token_usage import (
    USAGE_BATCH_MAX,
    USAGE_INTERVAL_S,
    USAGE_PAUSE_S,
    TokenUsage,
)
from kvorum.node.types import Identity
from tests.support.node.fake_history import HubKit
from tests.support.node.fakes import STAMP, Bench, FakeClock, node_context
from tests.unit.mvcc.users_bench import UsersBench

# --- Credentials ------------------------------------------------------------------------------

SECRET = bytes(32)
TOKEN_ID = "0123456789abcdef"


class CountingPasswords(Passwords):
    """A fake hasher that counts calls and uses the password as its own hash."""

    def __init__(self) -> None:
        super().__init__()
        self.hashed = 0

    async def verify(self, password: str, password_hash: str) -> bool:
        self.hashed += 1
        for _ in range(3):  # Like a real hash, it lets other tasks run.
            await asyncio.sleep(0)
        return bool(password_hash) and password == password_hash

    async def started(self, count: int) -> None:
        """Wait until this many hashes have started."""
        while self.hashed < count:  # noqa: ASYNC110 - it must resume during the hash
            await asyncio.sleep(0)


class LoginBench(UsersBench):
    def __init__(self) -> None:
        super().__init__()
        self.clock = FakeClock()
        self.passwords = CountingPasswords()
        self.later: list[object] = []  # Changes that arrive only by catching up.
        self.caught_up = 0
        self.verifier = CredentialVerifier(
            self.machine, self.passwords, self.clock, self._catch_up, self.do
        )
        self.do(AddUser("ann", "secret"))

    async def _catch_up(self) -> None:
        self.caught_up += 1
        self.do(*self.later)  # type: ignore[arg-type]  # they are changes
        self.later.clear()

    async def by_password(self, user: str, password: str) -> Identity:
        encoded = b64encode(f"{user}:{password}".encode())
        return await self.verifier.identify(Caller(b"Basic " + encoded))


@pytest.fixture
def bench() -> LoginBench:
    return LoginBench()


async def test_a_correct_password_is_cached_for_five_minutes(bench: LoginBench) -> None:
    ann = bench.table.users["ann"]
    for _ in range(3):
        assert await bench.by_password("ann", "secret") == Identity(ann.number, ann.generation)
    assert (bench.passwords.hashed, bench.caught_up) == (1, 0)
    bench.clock.advance(PASSWORD_CACHE_S)
    await bench.by_password("ann", "secret")
    assert bench.passwords.hashed == 2


async def test_a_correct_guess_from_another_address_is_throttled_too(bench: LoginBench) -> None:
    await bench.verifier.check_password("ann", "secret", "10.0.0.1")
    for number in range(FREE_FAILURES + 1):
        with pytest.raises(Unauthenticated):
            await bench.verifier.check_password("ann", f"guess {number}", "10.0.0.2")
    with pytest.raises(Overloaded):
        await bench.verifier.check_password("ann", "secret", "10.0.0.2")
    await bench.verifier.check_password("ann", "secret", "10.0.0.1")


async def test_a_password_change_invalidates_the_cached_password(bench: LoginBench) -> None:
    await bench.by_password("ann", "secret")
    bench.do(SetPassword("ann", "other"))
    with pytest.raises(Unauthenticated, match="authentication failed"):
        await bench.by_password("ann", "secret")
    await bench.by_password("ann", "other")


async def test_unknown_users_and_wrong_passwords_look_the_same(bench: LoginBench) -> None:
    messages = []
    for user, password in (("ann", "wrong"), ("eve", "secret"), ("ann", "")):
        hashed = bench.passwords.hashed
        with pytest.raises(Unauthenticated) as refused:
            await bench.by_password(user, password)
        messages.append((str(refused.value), bench.passwords.hashed - hashed))
    assert len(set(messages)) == 1, messages


async def test_a_lagging_node_catches_up_before_rejecting_a_password(bench: LoginBench) -> None:
    bench.later = [SetPassword("ann", "other")]
    await bench.by_password("ann", "other")
    bench.later = [AddUser("bob", "secret")]
    await bench.by_password("bob", "secret")


async def test_a_token_identifies_its_user(bench: LoginBench) -> None:
    caller = Caller(b"Bearer " + token_text(TOKEN_ID, 3, SECRET).encode())
    bench.later = [AddToken(TOKEN_ID, "ann", digest_of(SECRET), "ci")]
    expected = Identity(1, token=TOKEN_ID, digest=digest_of(SECRET))
    assert await bench.verifier.identify(caller) == expected
    assert bench.caught_up == 1
    wrong = Caller(token_text(TOKEN_ID, 1, b"\1" * 32).encode())
    with pytest.raises(Unauthenticated, match="no such token"):
        await bench.verifier.identify(wrong)
    assert bench.caught_up == 1, "this node has all that the token could be in"


async def test_a_latin_1_password_gets_an_encoding_error() -> None:
    """Python's `requests` encodes passwords as Latin-1."""
    header = b"Basic " + b64encode("ann:Grüner-Baum-2026".encode("latin-1"))
    with pytest.raises(Unauthenticated, match="UTF-8"):
        await LoginBench().verifier.identify(Caller(header))


async def test_a_certificate_identifies_the_user_in_its_common_name(bench: LoginBench) -> None:
    ann = PeerCertificate("ann")
    assert await bench.verifier.identify(Caller(certificate=ann)) == Identity(1, certificate=ann)
    with pytest.raises(Unauthenticated, match="nor Basic"):
        await bench.verifier.identify(Caller(b"Digest x", ann))
    bench.do(DeleteUser("ann"))
    for caller in (Caller(certificate=ann), Caller()):
        with pytest.raises(Unauthenticated):
            await bench.verifier.identify(caller)


async def sign_in(bench: LoginBench, password: str, address: str = "10.0.0.1") -> str:
    """Try a password and return "in", or the name of the exception."""
    try:
        await bench.verifier.check_password("ann", password, address)
    except (Unauthenticated, Overloaded) as error:
        return type(error).__name__
    return "in"


async def test_a_trusted_password_is_exempt_from_throttling(bench: LoginBench) -> None:
    """Behind a proxy, all clients share one address."""
    assert await sign_in(bench, "secret") == "in"
    bench.clock.advance(PASSWORD_CACHE_S)
    recorded = [await sign_in(bench, f"guess {number}") for number in range(FREE_FAILURES + 2)]
    assert recorded[-1] == "Overloaded"
    assert await sign_in(bench, "secret") == "in"
    assert await sign_in(bench, "one more guess") == "Overloaded", "other users are still throttled"
    bench.clock.advance(PASSWORD_CACHE_S)
    for number in range(FREE_FAILURES_TRUSTED):
        await sign_in(bench, f"another guess {number}")
    assert await sign_in(bench, "secret") == "Overloaded", "or the right guess would show itself"
    bench.clock.advance(FAILURE_RETENTION_S)
    assert await sign_in(bench, "secret") == "in"


async def test_repeating_an_old_password_does_not_throttle_others(bench: LoginBench) -> None:
    assert {await sign_in(bench, "old") for _ in range(99)} == {"Unauthenticated"}
    assert bench.passwords.hashed == 1
    assert await sign_in(bench, "secret") == "in"
    bench.later = [SetPassword("ann", "old")]
    assert await sign_in(bench, "old") == "in", "it is right by now, and this node did not know"


async def test_one_password_is_hashed_once_however_many_ask(bench: LoginBench) -> None:
    for password, recorded in (("secret", "in"), ("wrong", "Unauthenticated")):
        bench.passwords.hashed = 0
        responses = await asyncio.gather(*(sign_in(bench, password) for _ in range(99)))
        assert (set(responses), bench.passwords.hashed) == ({recorded}, 1)


async def test_a_fleet_with_one_password_waits_for_a_single_hash(bench: LoginBench) -> None:
    addresses = [f"10.1.{number // 250}.{number % 250}" for number in range(LOGINS_WAITING_MAX)]
    for password, recorded in (("secret", "in"), ("outdated", "Unauthenticated")):
        bench.passwords.hashed = 0
        responses = await asyncio.gather(*(sign_in(bench, password, one) for one in addresses))
        assert (set(responses), bench.passwords.hashed) == ({recorded}, 1)


async def test_many_users_behind_one_address_all_get_in(bench: LoginBench) -> None:
    names = [f"user-{number}" for number in range(200)]
    bench.do(*(AddUser(name, name) for name in names))
    users = await asyncio.gather(*(bench.verifier.check_password(x, x, "10.0.0.1") for x in names))
    assert [user.name for user in users] == names


async def test_guesses_that_are_queued_together_are_throttled_too(bench: LoginBench) -> None:
    guesses = [*(f"guess {number}" for number in range(99)), "secret"]
    responses = await asyncio.gather(*(sign_in(bench, guess) for guess in guesses))
    assert (bench.passwords.hashed, responses[-1]) == (FREE_FAILURES + 1, "Overloaded")


async def test_a_guess_counts_even_if_its_client_leaves_early(bench: LoginBench) -> None:
    """A right guess would be confirmed from the cache, so the attacker need not await the hash."""
    assert await sign_in(bench, "secret", "10.0.0.1") == "in"
    for number in range(FREE_FAILURES + 1):
        guess = asyncio.ensure_future(sign_in(bench, f"guess {number}", "10.0.0.2"))
        await bench.passwords.started(number + 2)
        assert guess.cancel()
    assert await sign_in(bench, "secret", "10.0.0.2") == "Overloaded"


async def test_a_password_that_is_changed_while_a_login_waits_is_rejected(
    bench: LoginBench,
) -> None:
    assert await sign_in(bench, "secret", "10.0.0.1") == "in"
    waiting = asyncio.ensure_future(sign_in(bench, "secret", "10.0.0.2"))
    await asyncio.sleep(0)
    bench.do(SetPassword("ann", "other"))
    assert await waiting == "Unauthenticated"


# --- Login throttling -------------------------------------------------------------------------


def test_each_wrong_password_after_the_fifth_doubles_the_pause() -> None:
    clock = FakeClock()
    failures = LoginThrottle(clock)
    pauses = []
    for _ in range(13):
        failures.failed("ann", "10.0.0.1")
        try:
            failures.check("ann", "10.0.0.1")
        except Overloaded as refused:
            pauses.append(refused.retry_after_s)
            clock.advance(refused.retry_after_s)
            failures.check("ann", "10.0.0.1")
    assert pauses == [1, 2, 4, 8, 16, 32, 60, 60]


def test_throttling_is_per_user_and_address() -> None:
    clock = FakeClock()
    failures = LoginThrottle(clock)
    for _ in range(6):
        failures.failed("ann", "10.0.0.1")
    failures.check("ann", "10.0.0.2")
    failures.check("bob", "10.0.0.1")
    with pytest.raises(Overloaded):
        failures.check("ann", "10.0.0.1")
    failures.succeeded("ann", "10.0.0.1")
    failures.check("ann", "10.0.0.1")


def test_failures_expire_and_are_evicted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(login_limits, "THROTTLED_MAX", 2)
    clock = FakeClock()
    failures = LoginThrottle(clock)
    for user in ("ann", "bob", "eve"):
        for _ in range(20):
            failures.failed(user, "")
    failures.check("ann", "")
    with pytest.raises(Overloaded):
        failures.check("bob", "")
    clock.advance(FAILURE_RETENTION_S + 1)
    failures.check("bob", "")


def test_ipv6_addresses_are_grouped_by_64_bit_prefix() -> None:
    assert network_of("2001:db8::1") == network_of("2001:db8::2") == "2001:db8::/64"
    assert network_of("2001:db8:0:1::1") != network_of("2001:db8::1")
    assert network_of("::ffff:10.0.0.1") == network_of("10.0.0.1") == "10.0.0.1"
    assert network_of("") == ""


# --- Passwords --------------------------------------------------------------------------------

QUICK = PasswordHasher(time_cost=1, memory_cost=8, parallelism=1)


async def test_a_password_matches_only_its_own_hash() -> None:
    passwords = Passwords(QUICK)
    stored = await passwords.hash("correct horse")
    assert stored.startswith("$argon2id$")
    assert "correct" not in stored
    assert await passwords.verify("correct horse", stored)
    for password, other in (("wrong", stored), ("correct horse", ""), ("", ""), ("x", "no hash")):
        assert not await passwords.verify(password, other)


async def test_the_hash_is_as_costly_as_owasp_wants() -> None:
    """OWASP's minimum for argon2id is 19 MiB, two passes and one lane."""
    passwords = Passwords()
    assert "$m=19456,t=2,p=1$" in await passwords.hash("x")


async def test_a_full_hashing_queue_rejects_immediately(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(login, "WAITING_MAX", 2)
    passwords, gate = Passwords(QUICK), threading.Event()
    held = asyncio.ensure_future(passwords._run(gate.wait))
    waiting = asyncio.ensure_future(passwords.hash("one"))
    await asyncio.sleep(0)
    with pytest.raises(Overloaded, match="2 passwords"):
        await passwords.hash("two")
    gate.set()
    assert await held
    assert await passwords.verify("one", await waiting)


# --- bcrypt hashes from etcd ------------------------------------------------------------------


class BcryptBench(LoginBench):
    """Real hashing, and a user ``etcd`` who has a bcrypt hash and a login token."""

    def __init__(self, password: str) -> None:
        super().__init__()
        self.verifier = CredentialVerifier(
            self.machine, Passwords(QUICK), self.clock, self._catch_up, self.do
        )
        self.do(
            AddUser("etcd", bcrypt.hashpw(password.encode(), bcrypt.gensalt(4, b"2a")).decode())
        )
        self.login("token", "etcd")


async def test_the_first_login_replaces_a_bcrypt_hash_and_revokes_nothing() -> None:
    bench = BcryptBench("pässword")
    counters, before = bench.table.counters, bench.table.users["etcd"]
    with pytest.raises(Unauthenticated):
        await bench.by_password("etcd", "password")
    assert bench.table.users["etcd"] == before
    assert await bench.by_password("etcd", "pässword") == Identity(before.number, before.generation)
    assert bench.table.users["etcd"].password_hash.startswith("$argon2id$")
    assert (bench.table.counters, len(bench.table.tokens)) == (counters, 1)
    bench.clock.advance(PASSWORD_CACHE_S)
    assert await bench.by_password("etcd", "pässword") == Identity(before.number, before.generation)


@pytest.mark.parametrize(("stored", "presented"), [("x" * 72, "x" * 72 + "typo"), ("a", "a\0a")])
async def test_an_ambiguous_bcrypt_match_does_not_replace_the_password(
    stored: str, presented: str
) -> None:
    """etcd accepts both passwords, so hashing the presented one could lock out the user."""
    bench = BcryptBench(stored)
    await bench.by_password("etcd", presented)
    await bench.by_password("etcd", stored)


def test_a_late_rehash_does_not_undo_a_password_change() -> None:
    bench = BcryptBench("old")
    late = RehashPassword("etcd", bench.table.users["etcd"].generation, "hash of the old one")
    bench.do(SetPassword("etcd", "new"), late)
    assert bench.table.users["etcd"].password_hash == "new"
    bench.do(DeleteUser("etcd"), late)
    assert "etcd" not in bench.table.users


def test_bcrypt_runs_on_the_hashing_thread_and_is_throttled(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    bench, threads = BcryptBench("secret"), list[str]()
    monkeypatch.setattr(
        bcrypt, "checkpw", lambda *_: threads.append(threading.current_thread().name)
    )

    async def guess() -> None:
        for number in range(FREE_FAILURES + 1):
            with pytest.raises(Unauthenticated):
                await bench.by_password("etcd", f"guess {number}")
        with pytest.raises(Overloaded):
            await bench.by_password("etcd", "secret")

    asyncio.run(guess())  # The loop in virtual time has no threads. The throttle has a fake clock.
    assert threads == ["passwords_0"] * (FREE_FAILURES + 1)


# --- Token usage ------------------------------------------------------------------------------


async def test_token_usage_is_recorded_once_and_in_batches() -> None:
    bench, machine = Bench(), StateMachine()
    for change in (AddUser("app", "x"), AddToken("t", "app", b"d")):
        change_users(machine.users, change, 1, 0, has_keys=True)
    uses = TokenUsage(
        node_context(machine=machine, clock=bench.clock), bench.proposals, HubKit().hub, int
    )
    used = [f"t{number}" for number in range(2 * USAGE_BATCH_MAX + 1)]

    def use_all() -> None:
        for token in used:
            permissions = SimpleNamespace(identity=Identity(1, token=token))
            uses.record(cast("UserPermissions", permissions))

    def recorded() -> list[str]:
        uses.tick()
        found: list[str] = []
        for _, data in bench.proposals.take_batches(STAMP):
            for command in decode_batch(data)[1]:
                assert isinstance(command, ChangeUsers)
                assert isinstance(command.change, UseTokens)
                found += command.change.ids
        return found

    use_all()
    first = recorded()
    assert len(first) == USAGE_BATCH_MAX
    assert recorded() == [], "others have a turn"
    use_all()
    bench.clock.advance(USAGE_PAUSE_S)
    second = recorded()
    bench.clock.advance(USAGE_PAUSE_S)
    third = recorded()
    assert sorted(first + second + third) == sorted(used)
    bench.clock.advance(USAGE_PAUSE_S)
    assert recorded() == [], "what was used since then is recorded after the interval"
    bench.clock.advance(USAGE_INTERVAL_S)
    assert len(recorded()) == USAGE_BATCH_MAX
