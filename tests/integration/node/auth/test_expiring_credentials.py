"""Credentials that are in use are reported before they expire, and named after. Time is virtual."""

import asyncio
import logging
import time

import pytest

from kvorum.errors import Unauthenticated
from kvorum.mvcc.commands import AddToken, AddUser, Mode, RevokeTokens, SetMode
from kvorum.mvcc.types import prefix_range
from kvorum.net.tls.peer_certificate import PeerCertificate
from kvorum.node.auth import expiry
from kvorum.node.auth.admin import DAY_MS, NewToken
from kvorum.node.auth.expiry import CHECK_INTERVAL_S, REPORTED_MAX, Lifetime
from kvorum.node.auth.login import Caller
from kvorum.node.auth.security import digest_of, token_text
from kvorum.raft.types import NodeId
from kvorum.schemas.health_issues import NOTICES_MAX, Credential
from tests.integration.node.users_bench import ANN, ROOT, Bench, bench_of
from tests.support.node.node_cluster import DEFAULT_TIMING
from tests.support.virtual_time import in_virtual_time

LASTS_S = 40
"""The lifetime of most tokens here. Their warning period is the last 10 s."""
TOKENS = "kvorum_token_expires_in_seconds"
CERTIFICATES = "kvorum_client_certificate_expires_in_seconds"


async def create(bench: Bench, name: str = "shop", lasts_s: int = LASTS_S) -> NewToken:
    root = await bench.service(ROOT)
    return await root.users.create_token("ann", name, lasts_ms=lasts_s * 1000)


async def rotate(bench: Bench, token: NewToken, *, overlap_s: int, lasts_s: int) -> NewToken:
    root = await bench.service(ROOT)
    return await root.users.rotate_token(
        token.id, overlap_ms=overlap_s * 1000, lasts_ms=lasts_s * 1000
    )


def caller(token: NewToken) -> Caller:
    return Caller(token.text.encode())


async def use(bench: Bench, seconds: int, *tokens: NewToken) -> list[int]:
    """Use tokens at the follower each second. Return the warnings of their last requests."""
    for _ in range(seconds):
        await asyncio.sleep(1)
        services = [await bench.service(caller(token), bench.follower) for token in tokens]
    return [service.expires_in_s for service in services]


async def notices(bench: Bench, viewer: Caller = ROOT) -> list[str]:
    overview = await (await bench.service(viewer)).overviews.collect()
    assert not overview.findings, "the cluster stays healthy"
    return [notice.text for notice in overview.notices]


def series(bench: Bench, name: str, node: NodeId | None = None) -> dict[tuple[str, ...], float]:
    metrics = bench.cluster[node or bench.follower].member.context.metrics.users
    (family,) = (family for family in metrics.collect() if family.name == name)
    return {tuple(sample.labels.values()): sample.value for sample in family.samples}


def warnings(caplog: pytest.LogCaptureFixture) -> list[str]:
    lines = (record for record in caplog.records if record.levelno >= logging.WARNING)
    return [text for record in lines if "expire" in (text := record.getMessage())]


@pytest.mark.parametrize(("days", "warning_days"), [(4, 1), (84, 21), (90, 21), (3650, 21)])
def test_the_warning_period_is_a_quarter_and_at_most_three_weeks(
    days: int, warning_days: int
) -> None:
    lifetime = Lifetime(Credential.TOKEN, 0, days * DAY_MS)
    first_ms = (days - warning_days) * DAY_MS
    assert not lifetime.is_ending(first_ms - 1)
    assert lifetime.is_ending(first_ms)


@in_virtual_time
async def test_a_token_in_use_warns_and_its_rejection_names_it(
    caplog: pytest.LogCaptureFixture,
) -> None:
    caplog.set_level(logging.INFO, "kvorum.node")
    async with bench_of(3, **DEFAULT_TIMING) as bench:
        await bench.change(AddUser("bob", ""))
        token = await create(bench)
        assert await use(bench, 28, token) == [0]
        assert (await notices(bench), series(bench, TOKENS)) == ([], {})

        (left_s,) = await use(bench, 6, token)
        assert 5 <= left_s <= 6 + CHECK_INTERVAL_S
        assert series(bench, TOKENS) == {("ann", "short"): pytest.approx(6, abs=1)}
        (named,) = await notices(bench)
        assert named.startswith("the token 'shop' of user 'ann' is in use and expires in 6 s:")
        assert f"kvorum token rotate {token.id} --lasts" in named
        assert await notices(bench, ANN) == [named]
        (hidden,) = await notices(bench, Caller(certificate=PeerCertificate("bob")))
        assert hidden.startswith("a token of user 'ann'")
        assert token.id not in hidden
        assert len(warnings(caplog)) == 1

        await asyncio.sleep(10)
        expired = f"the token 'shop' of user 'ann' (ID {token.id}) has expired"
        assert caplog.text.count(expired) == 3, "each node logs it once"
        for node in (*bench.cluster.ids, bench.follower):
            with pytest.raises(Unauthenticated) as caught:
                await bench.service(caller(token), node)
            assert expired in str(caught.value)
        assert sum("rejected a client" in line for line in warnings(caplog)) == 3
        with pytest.raises(Unauthenticated, match=f"no such token: {token.id}"):
            await bench.service(Caller(token_text(token.id, 1, bytes(32)).encode()))
        assert (await notices(bench), series(bench, TOKENS)) == ([], {})


@in_virtual_time
async def test_unused_tokens_and_logins_do_not_warn(caplog: pytest.LogCaptureFixture) -> None:
    async with bench_of(1, **DEFAULT_TIMING) as bench:
        await create(bench, "never used")
        abandoned, endless = await create(bench), await create(bench, "endless", 0)
        login = NewToken("1" * 16, token_text("1" * 16, 1, bytes(32)))
        await bench.change(AddToken(login.id, "ann", digest_of(bytes(32)), "", 40_000, 40_000))
        await use(bench, 5, abandoned)
        assert await use(bench, 33, endless, login) == [0, 0]
        await asyncio.sleep(10)
        assert not warnings(caplog)


@in_virtual_time
async def test_an_open_watch_counts_as_use() -> None:
    async with bench_of(1, **DEFAULT_TIMING) as bench:
        service = await bench.service(caller(await create(bench)))
        service.watch(prefix_range(b"jobs/"))
        await asyncio.sleep(35)
        assert len(await notices(bench)) == 1


@in_virtual_time
async def test_a_node_learns_of_uses_elsewhere_from_the_log() -> None:
    async with bench_of(3, **DEFAULT_TIMING) as bench:
        token = await create(bench, lasts_s=400)
        await asyncio.sleep(290)
        await use(bench, 15, token)
        assert series(bench, TOKENS, bench.leader)
        assert len(await notices(bench)) == 1, "all three report it"


@in_virtual_time
async def test_a_rotation_ends_the_warning_only_if_it_extends_the_token() -> None:
    async with bench_of(1, **DEFAULT_TIMING) as bench:
        token = await create(bench)
        await use(bench, 33, token)
        token = await rotate(bench, token, overlap_s=0, lasts_s=0)
        await use(bench, 3, token)
        assert await notices(bench)
        token = await rotate(bench, token, overlap_s=20, lasts_s=LASTS_S)
        assert not await notices(bench)
        for _ in range(7):  # Neither the unused secret nor the token's total age matters.
            assert await use(bench, 4, token) == [0]
            assert not await notices(bench)


@pytest.mark.parametrize("has_switched", [False, True])
@in_virtual_time
async def test_a_previous_secret_warns_while_a_client_depends_on_it(has_switched: bool) -> None:
    async with bench_of(1, **DEFAULT_TIMING) as bench:
        old = await create(bench, lasts_s=0)
        (await bench.service(caller(old))).watch(prefix_range(b"jobs/"))
        new = await rotate(bench, old, overlap_s=LASTS_S, lasts_s=0)
        assert (await use(bench, 3, old))[0] > LASTS_S - 5, "its client is warned at once"
        await use(bench, 32, new if has_switched else old)
        found = await notices(bench)
        assert ["the previous secret of" in text for text in found] == [True] * (not has_switched)
        await asyncio.sleep(10)
        with pytest.raises(Unauthenticated, match="the previous secret of the token 'shop'"):
            await bench.service(caller(old))


@pytest.mark.parametrize("does_revoke", [False, True])
@in_virtual_time
async def test_a_token_that_is_not_needed_stops_warning(does_revoke: bool) -> None:
    async with bench_of(1, **DEFAULT_TIMING) as bench:
        token = await create(bench)
        await use(bench, 33, token)
        assert await notices(bench)
        await bench.change(RevokeTokens((token.id,)) if does_revoke else SetMode(Mode.OFF))
        assert not await notices(bench)


@in_virtual_time
async def test_reports_are_bounded_and_start_with_the_most_urgent(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(expiry, "_SLICE", 7)
    async with bench_of(1, **DEFAULT_TIMING) as bench:
        tokens = [await create(bench, f"t{number}") for number in range(REPORTED_MAX + 10)]
        await create(bench, "unused", LASTS_S - 2)
        await use(bench, 35, *tokens, await create(bench, "first", LASTS_S - 1))
        first, *others, more = await notices(bench)
        assert "'first'" in first
        assert len(others) == NOTICES_MAX - 1
        assert more.startswith("more credentials")
        assert len(bench.cluster[bench.leader].member.users.expiry.expiring()) == REPORTED_MAX
        assert len(series(bench, TOKENS)) == 1


@pytest.mark.parametrize("mode", [Mode.ON, Mode.OFF])
@in_virtual_time
async def test_a_client_certificate_warns_until_it_is_no_longer_used(
    mode: Mode,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(expiry, "REPLACED_MS", 10_000)
    day_s, now_s = 86_400, time.time()
    async with bench_of(1, mode, **DEFAULT_TIMING) as bench:
        for left_days, is_ending in ((8, False), (7, True)):
            end_s = now_s + left_days * day_s
            certificate = PeerCertificate("ann", end_s, starts_s=end_s - 30 * day_s)
            service = await bench.service(Caller(certificate=certificate))
            assert bool(service.expires_in_s) is (is_ending and mode is Mode.ON)
        await asyncio.sleep(2 * CHECK_INTERVAL_S)
        assert await notices(bench) == [
            "a client certificate of user 'ann' is in use and expires in 7 d: renew it"
        ]
        assert series(bench, CERTIFICATES) == {("ann", "long"): pytest.approx(7 * day_s, abs=600)}
        await asyncio.sleep(10)
        assert not await notices(bench)
