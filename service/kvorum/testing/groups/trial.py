"""Reproducible trials of a small multi-Raft cluster with random faults."""

from random import Random

from msgspec import Struct

from kvorum.testing.groups.clients import Load
from kvorum.testing.groups.ranges import Span
from kvorum.testing.groups.world import REPLICAS, World, WorldOptions

STEPS = 12
PATIENCE_S = 60.0


class TrialReport(Struct, frozen=True):
    """Statistics of a trial that passed."""

    seed: int
    seconds: float
    writes: int
    splits: int
    merges: int
    lost_nodes: int
    pauses: int


def run_trial(seed: int) -> TrialReport:
    """Run the trial for one seed.

    Raises :class:`~kvorum.testing.groups.witness.Violation` if an invariant is violated.
    """
    random = Random(seed)  # noqa: S311 - runs must be reproducible
    options = WorldOptions(
        groups=random.randint(1, 8),
        nodes=random.randint(REPLICAS + 1, 8),
        seed=seed,
        loss=random.choice((0.0, 0.01, 0.05)),
        delay_turns_max=random.choice((1, 4)),
        patience_s=random.choice((1.0, 3.0)),
    )
    world = World(options)
    world.let_rest(random.random() < 0.5)
    lost = pauses = 0
    for _ in range(STEPS):
        world.crowd.load = _load(world, random)
        paused = world.hosts[random.choice([host.name for host in world.running])]
        paused.is_paused = random.random() < 0.5
        pauses += paused.is_paused
        world.run(random.uniform(0.2, 4.0))
        paused.is_paused = False
        if random.random() < 0.2:
            lost += _replace_node(world, random)
    world.crowd.load = None
    world.until(lambda: not world.crowd.open, PATIENCE_S, "every write is acknowledged")
    world.until(lambda: world.is_balanced, PATIENCE_S, "the cluster is balanced")
    world.run(2.0)
    world.check_all()
    witness = world.witness
    return TrialReport(
        seed, world.now_s, world.crowd.acknowledged, witness.splits, witness.merges, lost, pauses
    )


def _load(world: World, random: Random) -> Load:
    start = random.randrange(world.everything.end)
    width = random.choice((50, 1000, world.everything.end))
    return Load(
        random.choice((20, 400)),
        Span(start, min(start + width, world.everything.end)),
        size_kib=random.choice((64, 2048)),
        deletes=random.choice((0.0, 0.2, 1.0)),
    )


def _replace_node(world: World, random: Random) -> int:
    """Wait for full replication, then permanently replace a random node with an empty one."""
    world.until(lambda: world.is_whole, PATIENCE_S, "every range has its replicas")
    world.hosts[random.choice([host.name for host in world.running])].is_lost = True
    world.join()
    return 1
