"""The loop in the package's docstring drives a core."""

import re
from itertools import count
from textwrap import dedent
from types import SimpleNamespace
from typing import Any

import kvorum.raft
from kvorum.raft.types import Role, Ticket
from tests.support.raft.cores import ELECTION_TICKS_MAX, make_core


def documented_loop() -> Any:
    assert kvorum.raft.__doc__ is not None
    found = re.search(r"::\n\n(    def run_once.*?)\n\n[^ ]", kvorum.raft.__doc__, re.DOTALL)
    assert found is not None
    names: dict[str, Any] = {}
    exec(dedent(found[1]), names)
    return names["run_once"]


def test_three_cores_elect_and_commit_by_the_documented_loop() -> None:
    run_once = documented_loop()

    def later_than_the_last(low: int, _high: int) -> int:
        return low + next(late)

    late = count()
    cores = {str(n): make_core(n, random_ticks=later_than_the_last) for n in (1, 2, 3)}
    inboxes: dict[str, list[Any]] = {name: [] for name in cores}
    applied: dict[str, list[bytes]] = {name: [] for name in cores}

    def send(messages: Any) -> None:
        for message in messages:
            inboxes[message.to].append(message)

    def run_all(requests: Any = ()) -> None:
        for name, core in cores.items():
            inbox, inboxes[name] = inboxes[name], []
            machine = SimpleNamespace(apply=lambda entry, to=name: applied[to].append(entry.data))
            mine = requests if core.state.role is Role.LEADER else ()
            disk = SimpleNamespace(append=lambda save: None)
            run_once(core, inbox, mine, SimpleNamespace(send=send), disk, machine)

    for _ in range(5 * ELECTION_TICKS_MAX):
        if any(core.state.role is Role.LEADER for core in cores.values()):
            break
        run_all()
    run_all([(Ticket(1), b"colour=green")])
    for _ in range(ELECTION_TICKS_MAX):
        run_all()
    assert [data[-1] for data in applied.values()] == [b"colour=green"] * 3
