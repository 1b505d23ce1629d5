"""The order in which waiting logins are checked, and which are rejected when there are too many."""

import asyncio
from asyncio import Task

import pytest

from kvorum.errors import PasswordsWait
from kvorum.node.auth import login_limits
from kvorum.node.auth.login_limits import (
    FAILURE_RETENTION_S,
    GUESSING_FAILURES,
    GUESSING_WAITING_MAX,
    LoginQueue,
)
from tests.support.node.fakes import FakeClock


class QueueBench:
    """Logins are named like "a1": the letter is the network, and upper case means trusted."""

    def __init__(self) -> None:
        self.clock = FakeClock()
        self.queue = LoginQueue[str](self.clock)
        self.checked: list[str] = []

    def start(self, name: str) -> Task[str]:
        async def check() -> str:
            self.checked.append(name)
            return name

        network, is_trusted = name[0].lower(), name[0].isupper()
        return asyncio.create_task(self.queue.run(network, check, is_trusted=is_trusted))

    async def order_of(self, names: str) -> str:
        """Queue logins together, and return those that were checked. The rest must be rejected."""
        self.checked = []
        results = await asyncio.gather(*map(self.start, names.split()), return_exceptions=True)
        assert all(one in self.checked or isinstance(one, PasswordsWait) for one in results)
        assert self.queue.waiting == 0
        return " ".join(self.checked)


async def test_networks_take_turns() -> None:
    assert await QueueBench().order_of("a1 a2 a3 b1 b2 c1") == "a1 b1 c1 a2 b2 a3"


async def test_trusted_passwords_come_first_and_networks_with_failures_last() -> None:
    bench = QueueBench()
    bench.queue.failed("a")
    assert await bench.order_of("a1 b1 b2 A2") == "A2 b1 b2 a1"
    bench.clock.advance(FAILURE_RETENTION_S + 1)
    assert await bench.order_of("a1 b1") == "a1 b1"


async def test_a_full_queue_makes_room_at_the_expense_of_guessers_and_long_lanes(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(login_limits, "LOGINS_WAITING_MAX", 3)
    bench = QueueBench()
    assert await bench.order_of("a1 a2 a3 a4 b1") == "a1 b1 a2"
    assert await bench.order_of("a1 b1 c1 d1") == "a1 b1 c1"
    bench.queue.failed("a")
    assert await bench.order_of("a1 b1 b2 b3") == "b1 b2 b3"


async def test_a_network_that_keeps_guessing_gets_few_places() -> None:
    bench, names = QueueBench(), [f"a{number}" for number in range(100)]
    for _ in range(GUESSING_FAILURES):
        assert await bench.order_of(" ".join(names)) == " ".join(names)
        bench.queue.failed("a")
    assert (await bench.order_of(" ".join(names))).split() == names[:GUESSING_WAITING_MAX]


async def test_a_client_that_gives_up_leaves_the_queue() -> None:
    bench = QueueBench()
    first, second, third = map(bench.start, ("a1", "a2", "a3"))
    await asyncio.sleep(0)
    third.cancel()
    await asyncio.gather(first, second, bench.start("a4"))
    assert (bench.checked, bench.queue.waiting) == (["a1", "a2", "a4"], 0)


async def test_other_tasks_run_between_checks_and_a_long_queue_is_logged(
    caplog: pytest.LogCaptureFixture,
) -> None:
    bench = QueueBench()
    logins = [bench.start(f"a{number}") for number in range(1100)]
    await logins[0]
    assert len(bench.checked) < 5
    await asyncio.gather(*logins)
    [warning] = caplog.messages
    assert warning.startswith("1000 logins from 1 addresses are waiting")
