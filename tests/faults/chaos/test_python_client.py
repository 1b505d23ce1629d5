"""The Python clients keep their guarantees under faults, and the checker finds violations."""

from collections.abc import Callable
from typing import Any

import pytest
from msgspec.structs import replace

from tests.faults.chaos.client_history import (
    COUNTER,
    FENCED,
    MIRRORED,
    PUT,
    UPDATED,
    Change,
    ClientHistory,
    Hold,
    Mirrored,
    Once,
    Registered,
    Write,
    violations,
)
from tests.faults.chaos.client_scenario import PEER_LINKS, run
from tests.faults.chaos.places import why_no_namespaces
from tests.simulator.linearizability import Answer, Kind, Operation


@pytest.mark.long  # In CI, test_recipe_faults.py and test_three_nodes.py give clients faults.
@pytest.mark.timeout(240)  # Outcomes must age for 20 s, and several leases must expire.
async def test_retries_and_recipes_keep_their_guarantees_under_faults() -> None:
    problems, counts = await run(seconds=0.0, seed=1, is_brief=True)
    assert not problems, "\n".join(problems)
    assert counts["late request"] >= 12
    assert counts["applied write"] > 100
    assert counts["joined request"] > 50
    assert min(counts[kind] for kind in ("lock", "leader", "semaphore")) > 5


@pytest.mark.long
@pytest.mark.timeout(600)  # Each of nine faults lasts for a keep-alive.
async def test_leases_survive_dns_faults_and_single_broken_links(not_run: dict[str, str]) -> None:
    problems, counts = await run(seconds=0.0, seed=2)
    assert not problems, "\n".join(problems)
    assert all(counts[f"DNS {mode}"] for mode in ("failing", "unknown name", "slow", "silent"))
    assert counts["client link broken"]
    if reason := why_no_namespaces():
        not_run["recipes with a broken link between nodes"] = reason
    else:
        assert all(counts[f"link broken: {shape}"] for shape in PEER_LINKS)


def correct_history() -> ClientHistory:
    changes = [
        Change(1, PUT, 1),
        Change(2, COUNTER, 2),
        Change(3, COUNTER, 5),
        Change(4, UPDATED, {"count": 1, "number": 4}),
        Change(5, UPDATED, {"count": 2, "number": 5}),
        Change(6, FENCED, 10),
        Change(7, MIRRORED + "a", 1),
        Change(7, MIRRORED + "b", 1),
        Change(8, FENCED, 11),
    ]
    return ClientHistory(
        changes=changes,
        writes=[
            Write(PUT, 1, "applied", 1),
            Write(COUNTER, 2, "unknown"),
            Write(COUNTER, 3, "applied", 5),
            Write(UPDATED, 4, "applied", 1),
            Write(UPDATED, 5, "unknown"),
            Write(PUT, 6, "rejected"),
            Write(PUT, 7, "unknown"),
        ],
        operations=[
            Operation("c", "k", Kind.PUT, (b"1",), Answer.OK, 0, 1),
            Operation("c", "k", Kind.GET, (), b"1", 2, 3),
        ],
        holds=[
            Hold("lock", 10, 0, 1),
            Hold("lock", 11, 1, 2),
            Hold("leader", 3, 0, 2),
            Hold("semaphore", 5, 0, 2),
            Hold("semaphore", 4, 1, 3),
        ],
        onces=[Once(1, is_chosen=True), Once(1, is_chosen=False), Once(2, is_chosen=None)],
        registrations=[Registered("k", is_registered=True, exists=True)],
        mirrors={"c": [Mirrored(6, {}), Mirrored(8, {"a": 1, "b": 1})]},
        watches={"c": list(changes)},
    )


def adding(field: str, item: object) -> Callable[[ClientHistory], None]:
    def add(history: ClientHistory) -> None:
        getattr(history, field).append(item)
        history.watches["c"] = list(history.changes)

    return add


def changing(field: str, at: int, **fields: Any) -> Callable[[ClientHistory], None]:
    def change(history: ClientHistory) -> None:
        items = getattr(history, field)
        items[at] = replace(items[at], **fields)
        history.watches["c"] = list(history.changes)

    return change


BROKEN: dict[str, tuple[Callable[[ClientHistory], object], str]] = {
    "late put": (adding("changes", Change(9, PUT, 1)), "applied 2 times"),
    "late increment": (adding("changes", Change(9, COUNTER, 8)), "applied 2 times"),
    "unknown write applied twice": (adding("changes", Change(9, COUNTER, 7)), "applied 2 times"),
    "rejected write applied": (adding("changes", Change(9, PUT, 6)), "it was rejected"),
    "write from nowhere": (adding("changes", Change(9, PUT, 99)), "no client wrote"),
    "lost write": (adding("writes", Write(PUT, 8, "applied", 9)), "was lost"),
    "stale read": (changing("operations", 1, result=Answer.MISSING), "not linearizable"),
    "wrong sum": (changing("writes", 2, result=3), "wrong result"),
    "lost update": (changing("changes", 4, value={"count": 1, "number": 5}), "outdated value"),
    "two lock holders": (changing("holds", 0, end_s=1.5), "too many holders"),
    "two leaders": (adding("holds", Hold("leader", 4, 1, 3)), "too many holders"),
    "three permits": (adding("holds", Hold("semaphore", 6, 1.5, 4)), "too many holders"),
    "repeated token": (changing("holds", 1, token=10), "did not increase"),
    "unfenced write": (adding("changes", Change(9, FENCED, 10)), "former holder"),
    "tick taken twice": (adding("onces", Once(1, is_chosen=True)), "chose 2"),
    "tick not taken": (adding("onces", Once(3, is_chosen=False)), "chose 0"),
    "registered key missing": (changing("registrations", 0, exists=False), "disagrees"),
    "key left behind": (changing("registrations", 0, is_registered=False), "disagrees"),
    "half a batch": (lambda h: h.mirrors["c"].insert(1, Mirrored(7, {"a": 1})), "never existed"),
    "mirror goes back": (lambda h: h.mirrors["c"].insert(1, Mirrored(5, {})), "went back"),
    "mirror stalls": (lambda h: h.mirrors["c"].pop(), "stayed behind"),
    "watch skips": (lambda h: h.watches["c"].pop(2), "each change once"),
    "watch repeats": (lambda h: h.watches["c"].append(h.changes[-1]), "each change once"),
    "watch reorders": (lambda h: h.watches["c"].reverse(), "each change once"),
}


def test_the_checker_accepts_a_correct_history() -> None:
    assert violations(correct_history()) == []


@pytest.mark.parametrize(("damage", "message"), BROKEN.values(), ids=BROKEN)
def test_the_checker_rejects(damage: Callable[[ClientHistory], object], message: str) -> None:
    history = correct_history()
    damage(history)
    (violation,) = violations(history)
    assert message in violation
