"""Run a mutant's kits with one seed after another until one of them detects it."""

import signal
from collections.abc import Iterator
from contextlib import contextmanager
from time import monotonic
from types import FrameType

from msgspec import Struct

from tests.faults.accidents.correlated import CORRELATED
from tests.faults.accidents.sample import SAMPLE
from tests.faults.mutants.kits import EARLY_BOUNDS, KITS, SMALL_BOUNDS
from tests.faults.mutants.mutant import Mutant, planted
from tests.faults.mutants.rules_kit import EARLY_RULES, RULES
from tests.faults.mutants.sharing import RUNS

SEEDS_MAX = 200
SEED_LIMIT_S = 40
LONG_LIMIT_S = 1200
LONG_KITS = frozenset({"explorer", "early explorer", "figure"})
SEEDS_OF = {
    "explorer": len(SMALL_BOUNDS),
    "early explorer": len(EARLY_BOUNDS),
    "early rules": len(EARLY_RULES),
    "figure": 1,
    "rules": len(RULES),
    "sharing": len(RUNS),
    "soak": 1,
    "abandoned": 1,
    "accidents": len(SAMPLE),
    "correlated": len(CORRELATED),
}
"""The number of seeds for kits that have only a few cases."""


class Endless(AssertionError):
    """A run that exceeded its time limit."""


class Verdict(Struct, frozen=True):
    """The result for one mutant.

    ``check`` is the kit's failure message and ``seeds`` the number of seeds that it needed. An
    empty ``kit`` means that the mutant survived.
    """

    mutant: str
    kit: str = ""
    check: str = ""
    seeds: int = 0
    seconds: float = 0.0


def hunt(mutant: Mutant) -> Verdict:
    """Run the mutant's kits in order until one detects it."""
    began = monotonic()
    for kit in mutant.kits:
        for seed in range(1, SEEDS_OF.get(kit, SEEDS_MAX) + 1):
            check = fails(mutant, kit, seed)
            if check:
                return Verdict(mutant.name, kit, check, seed, monotonic() - began)
    return Verdict(mutant.name, seconds=monotonic() - began)


def fails(mutant: Mutant, kit: str, seed: int) -> str:
    """Return the kit's failure for this seed with the mutant, or "" if it passes.

    Raises AssertionError if the kit also fails without the mutant.
    """
    with planted(mutant):
        check = _complaint(kit, seed)
    if check and (innocent := _complaint(kit, seed)):
        raise AssertionError(f"{kit} fails without a mutant too, at seed {seed}: {innocent}")
    return check


def _complaint(kit: str, seed: int) -> str:
    try:
        with limited(LONG_LIMIT_S if kit in LONG_KITS else SEED_LIMIT_S):
            KITS[kit](seed)
    except Exception as error:  # noqa: BLE001 - whatever a run ends with, it was noticed
        return f"{type(error).__name__}: {error}"
    return ""


@contextmanager
def limited(seconds: int) -> Iterator[None]:
    """Raise :class:`Endless` if the block uses more than ``seconds`` of CPU time."""

    def ring(_signal: int, _frame: FrameType | None) -> None:
        raise Endless(f"the run does not end within {seconds} s")

    before = signal.signal(signal.SIGVTALRM, ring)
    signal.setitimer(signal.ITIMER_VIRTUAL, seconds)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0)
        signal.signal(signal.SIGVTALRM, before)
