"""`kvorum lease keepalive` when requests fail."""

from collections.abc import Iterator

import httpx
import pytest

from kvorum.cli.keys import leases
from kvorum.client.coordination import clock as client_clock
from tests.support.cli.command_line import CommandLine
from tests.support.client.scripted import ok, problem_response
from tests.unit.cli.keys.leases.conftest import InterceptedCluster

pytestmark = pytest.mark.usefixtures("virtual_clock")


KEEPALIVE = ("lease", "keepalive", "l", "--forever")
RENEWED = ok(id="l", ttlSeconds=9.0, remainingSeconds=9.0)
REFUSED = problem_response(401, "unauthenticated", "the token has ended")
FAULT = problem_response(500, "internal-error", "a fault")
ENDED = problem_response(404, "lease-not-found", "there is no lease l")


class Waiting:
    """A fake ``Notice`` that advances the clock instead of waiting."""

    def __init__(self) -> None:
        self.now_s = 1000.0
        self.pauses: list[float] = []

    def wait(self, timeout_s: float) -> bool:
        assert len(self.pauses) < 100, "it never ends"
        self.pauses.append(timeout_s)
        self.now_s += timeout_s
        return False


@pytest.fixture
def waiting(monkeypatch: pytest.MonkeyPatch) -> Waiting:
    fake = Waiting()
    monkeypatch.setattr(leases, "InterruptibleEvent", lambda: fake)
    monkeypatch.setattr(client_clock, "_CLOCK", lambda: fake.now_s)
    return fake


def script_keepalives(cluster: InterceptedCluster, *answers: httpx.Response) -> None:
    """Respond to keepalives with ``answers`` in order, repeating the last."""
    left: Iterator[httpx.Response] = iter(answers)

    def respond(request: httpx.Request) -> httpx.Response | None:
        return next(left, answers[-1]) if request.url.path.endswith("/keepalive") else None

    cluster.instead = respond


@pytest.mark.parametrize("failure", [(REFUSED,), (FAULT,) * 3], ids=["token", "fault"])
def test_a_renewal_that_failed_is_repeated_soon(
    kvorum: CommandLine,
    cluster: InterceptedCluster,
    waiting: Waiting,
    failure: tuple[httpx.Response, ...],
) -> None:
    script_keepalives(cluster, RENEWED, *failure, *failure, RENEWED, ENDED)
    ran = kvorum(*KEEPALIVE, code=3)
    assert waiting.pauses == pytest.approx([3.0, 0.45, 0.45, 3.0])
    assert ran.err.count("renewal failed, retrying") == 2


def test_a_rejected_token_ends_keepalive_when_the_lease_expires(
    kvorum: CommandLine, cluster: InterceptedCluster, waiting: Waiting
) -> None:
    script_keepalives(cluster, RENEWED, REFUSED)
    assert "the token has ended" in kvorum(*KEEPALIVE, code=1).err
    assert sum(waiting.pauses) == pytest.approx(9.0)


def test_keepalive_retries_through_an_outage_longer_than_the_ttl(
    kvorum: CommandLine, cluster: InterceptedCluster, waiting: Waiting
) -> None:
    away = problem_response(503, "no-leader")
    away.headers["retry-after"] = "30"  # Longer than a call's timeout, so each tries once.
    script_keepalives(cluster, RENEWED, *[away] * 20, RENEWED, ENDED)
    kvorum(*KEEPALIVE, code=3)
    assert sum(waiting.pauses[:-1]) > 9.0
    assert waiting.pauses[-2:] == pytest.approx([1.0, 3.0])


def test_a_failed_revocation_keeps_the_original_exit_code(
    kvorum: CommandLine, cluster: InterceptedCluster, waiting: Waiting
) -> None:
    def respond(request: httpx.Request) -> httpx.Response | None:
        if request.method == "DELETE":
            return problem_response(403, "permission-denied", "it is not yours")
        return ENDED if waiting.pauses else RENEWED

    cluster.instead = respond
    ran = kvorum(*KEEPALIVE, "--revoke", code=3)
    assert "not revoke the lease, so it will expire after its TTL: it is not yours" in ran.err
