"""The kits that detect mutants. Each runs the test that a seed selects, and raises on failure.

The same checks also test the unmodified code. This module only adapts them to run from a seed.
"""

from collections.abc import Callable, Mapping

from tests.faults.accidents import correlated, sample
from tests.faults.exploration.bounds import Bounds
from tests.faults.exploration.search import Search
from tests.faults.exploration.world import World
from tests.faults.mutants.backup_kit import drill
from tests.faults.mutants.corruption import corrupt
from tests.faults.mutants.deploys import predict_merges, race_deploys
from tests.faults.mutants.disk_kit import cut_power
from tests.faults.mutants.rollbacks import check_rollbacks
from tests.faults.mutants.rules_kit import EARLY_RULES, keep_to
from tests.faults.mutants.sharing import share
from tests.faults.mutants.soak_kit import abandon, find_leak
from tests.faults.mutants.space_kit import compare_teams
from tests.faults.mutants.timing import TIMING_KITS
from tests.faults.mutants.twin_kit import compare
from tests.faults.mutants.workload_kits import WORKLOAD_KITS
from tests.faults.simulation import late_voter_scenarios
from tests.faults.simulation.copy_scenarios import play_one
from tests.faults.simulation.workloads.late_attempts import LateAttempts
from tests.simulator.sim_clients import ClientOptions
from tests.simulator.sim_cluster import ClusterOptions
from tests.simulator.sim_faults import FaultOptions
from tests.simulator.simulation import Focus, Report, run_seed
from tests.simulator.workloads.late_starts import LateStarts
from tests.support.raft.chaos import Chaos, long_schedule
from tests.support.records.scenarios import play_accidents, play_slow_cluster

type Kit = Callable[[int], object]

STEPS = 1200
SIMULATED_S = 30.0
SMALL_BOUNDS = (
    Bounds(terms=1, ticks=0, entries=0, messages=3, crashes=0, changes=1, learners=1, led=1),
    Bounds(terms=1, ticks=1, entries=1, messages=2, crashes=1),
    Bounds(terms=2, ticks=2, entries=0, messages=2, crashes=0),
    Bounds(terms=2, ticks=0, entries=1, messages=2, crashes=1, transfers=1, led=1),
    Bounds(terms=2, ticks=0, entries=0, messages=2, crashes=0, transfers=1, changes=1, led=1),
)
EARLY_BOUNDS = (
    Bounds(led=1, terms=1, ticks=0, crashes=0, forwards=1, reads=1),
    Bounds(led=1, terms=1, ticks=1, crashes=0, forwards=1, learners=1),
)
"""Bounds within which a follower commits early."""
FIGURE_BOUNDS = Bounds(terms=3, ticks=3, entries=0, messages=2, crashes=0)
"""Bounds that reach the overwritten entry of Figure 3.7. Exploring them takes minutes."""


class Found(AssertionError):
    """An invariant violation found by the state space explorer."""


def model(seed: int) -> None:
    """Run random fault schedules on a model cluster of bare Raft cores."""
    chaos = Chaos((3, 5, 4, 3)[seed % 4], seed, changing=seed % 2 == 1)
    for part in range(4):
        chaos.play(long_schedule(4 * seed + part, STEPS))
        chaos.recover()


def simulator(seed: int) -> None:
    """Simulate complete nodes with their disks in virtual time."""
    run_seed(seed, seconds=SIMULATED_S)


def late_attempts(seed: int) -> Report:
    """Simulate clients whose abandoned attempts arrive after their outcomes were evicted."""
    faults = FaultOptions(
        kinds=("isolate the leader", "transfer"), pause_s=8.0
    )  # A crash drops them.
    return run_seed(seed, seconds=45.0, focus=Focus(workloads=[LateAttempts], faults=faults))


def late_starts(seed: int) -> Report:
    """Simulate first starts, suspended machines and a lost disk, without the other faults."""
    focus = Focus(workloads=[LateStarts], faults=FaultOptions(kinds=()))
    return run_seed(seed, seconds=8.0, focus=focus)


def busy_client(seed: int) -> Report:
    """Simulate a client that reads after each write, sooner than the nodes reach each other."""
    clients = ClientOptions(
        clients=1, coordinators=0, pause_s=0.01, probe=1.0, delay_s=(0.00001, 0.0001)
    )
    return _only_clients(clients, seed, seconds=5.0)


def long_queues(seed: int) -> Report:
    """Simulate so many contenders that some stop waiting, and proclaim without being elected."""
    return _only_clients(ClientOptions(clients=1, coordinators=0, contenders=24), seed, seconds=8.0)


def _only_clients(clients: ClientOptions, seed: int, *, seconds: float) -> Report:
    """Simulate three nodes with these clients, without workloads or faults."""
    cluster = ClusterOptions(clients=clients)
    focus = Focus(workloads=[], faults=FaultOptions(kinds=()), configure=lambda _: cluster)
    return run_seed(seed, seconds=seconds, focus=focus)


def explorer(seed: int) -> None:
    """Explore all states within one of a few sets of small bounds."""
    search(SMALL_BOUNDS[(seed - 1) % len(SMALL_BOUNDS)])


def search(bounds: Bounds) -> None:
    result = Search(World(bounds), say=_unheard).run()
    if result.violation:
        raise Found(result.violation)


def _unheard(_line: str) -> None:
    """Discard a progress message."""


KITS: Mapping[str, Kit] = {
    "model": model,
    "simulator": simulator,
    "late attempts": late_attempts,
    "late starts": late_starts,
    "busy client": busy_client,
    "long queues": long_queues,
    "explorer": explorer,
    "early explorer": lambda seed: search(EARLY_BOUNDS[seed - 1]),
    "early rules": lambda seed: EARLY_RULES[seed - 1](),
    "figure": lambda _seed: search(FIGURE_BOUNDS),
    "corruption": corrupt,
    "backups": drill,
    "records": play_accidents,
    "slow records": play_slow_cluster,
    "disk": cut_power,
    "twin": compare,
    "shared space": compare_teams,
    "rules": keep_to,
    "rollbacks": check_rollbacks,
    "deploys": race_deploys,
    "merges": predict_merges,
    "sharing": share,
    **WORKLOAD_KITS,
    **TIMING_KITS,
    "soak": find_leak,
    "copies": play_one,
    "late voters": late_voter_scenarios.play_one,
    "late voter steps": late_voter_scenarios.play_random_steps,
    "accidents": sample.play_one,
    "correlated": correlated.play_one,
    "abandoned": abandon,
}
