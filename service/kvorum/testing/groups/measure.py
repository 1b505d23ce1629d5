"""Measurements of one simulated cluster when idle, under load, losing a node and growing."""

from collections.abc import Callable, Iterator
from typing import Final

from msgspec import Struct

from kvorum.testing.groups.clients import Load
from kvorum.testing.groups.memory import replica_bytes
from kvorum.testing.groups.ranges import Span
from kvorum.testing.groups.world import KEYS_PER_GROUP, World, WorldOptions

IDLE_S: Final = 5.0
PATIENCE_S: Final = 600.0
HOT_KEYS: Final = KEYS_PER_GROUP
HOT_WRITES_PER_S: Final = 1000.0
"""Ten times the write rate at which a range is split."""


class Row(Struct, frozen=True):
    """A table row: the metric ``what`` has the value ``found`` in the scenario ``part``."""

    part: str
    what: str
    found: str


def measure(options: WorldOptions, tell: Callable[[str], None]) -> Iterator[Row]:
    """Run all scenarios and yield their results. ``tell`` receives each scenario's name.

    Raises :class:`~kvorum.testing.groups.witness.Violation` if an invariant is violated.
    """
    world = World(options)
    tell("elections")
    world.until(lambda: world.is_balanced, PATIENCE_S, "the cluster is balanced")
    yield from _rest(world, tell)
    yield from _hot_spot(world, tell)
    yield from _deletes(world, tell)
    yield from _loss(world, tell)
    yield from _growth(world, tell)
    world.crowd.load = None
    world.until(lambda: not world.crowd.open, PATIENCE_S, "every write is acknowledged")
    keys = world.check_all()
    part = "all the time"
    yield Row(part, "writes acknowledged, and lost", f"{world.crowd.acknowledged:,}, 0")
    yield Row(part, "keys compared at the end", f"{keys:,}")


# --- Idle groups ---


def _rest(world: World, progress: Callable[[str], None]) -> Iterator[Row]:
    progress("idle groups")
    part, groups = "idle, messages per second and range", len(world.witness.owners)
    messages, frames = _rates(world)
    yield Row(part, "each group sends its own heartbeats", f"{messages / groups:.1f}")
    yield Row(part, "those of two nodes travel together", f"{frames / groups:.1f}")
    world.let_rest(True)
    world.run(IDLE_S)
    yield Row(part, "groups rest, nodes have heartbeats", f"{_rates(world)[1] / groups:.1f}")
    kib = round(replica_bytes() / 1024)
    yield Row("idle, memory", "consensus, for each replica", f"{kib} KiB")


def _rates(world: World) -> tuple[float, float]:
    """Run the simulation and return the messages and frames sent per second."""
    before = world.network.counts
    world.run(IDLE_S)
    after = world.network.counts
    return (after.messages - before.messages) / IDLE_S, (after.frames - before.frames) / IDLE_S


# --- Splits and merges ---


def _hot_spot(world: World, progress: Callable[[str], None]) -> Iterator[Row]:
    progress("a hot spot")
    before = world.witness.splits
    world.crowd.load = Load(HOT_WRITES_PER_S, Span(0, HOT_KEYS), size_kib=64)
    world.run(5.0)
    took_s = 5.0 + world.until(lambda: world.is_settled, PATIENCE_S, "no range is overloaded")
    part = f"{HOT_WRITES_PER_S:,.0f} writes/s to the keys of one range"
    yield Row(part, "splits", f"{world.witness.splits - before}")
    yield Row(part, "until no range has too much", f"{took_s:.1f} s")


def _deletes(world: World, progress: Callable[[str], None]) -> Iterator[Row]:
    progress("deletes")
    before = world.witness.merges
    world.crowd.load = Load(HOT_WRITES_PER_S, Span(0, HOT_KEYS), deletes=1.0)
    world.run(5.0)
    world.crowd.load = None
    world.run(5.0)
    took_s = 5.0 + world.until(lambda: world.is_settled, PATIENCE_S, "small ranges are merged")
    part = "these keys are deleted"
    yield Row(part, "merges", f"{world.witness.merges - before}")
    yield Row(part, "until no two neighbours are small", f"{took_s:.1f} s")


# --- Node loss and growth ---


def _loss(world: World, progress: Callable[[str], None]) -> Iterator[Row]:
    progress("a node is lost")
    world.crowd.load = Load(float(len(world.witness.owners)), world.everything, size_kib=0)
    world.run(2.0)
    world.crowd.longest_turns = 0
    lost = world.running[len(world.running) // 2]
    lost.is_lost = True
    replicas = len(lost.replicas)
    led_s = world.until(lambda: not world.is_led, PATIENCE_S, "its groups have no leader")
    led_s += world.until(lambda: world.is_led, PATIENCE_S, "every range has a leader")
    yield Row("a node is lost", "its replicas", f"{replicas}")
    yield Row("a node is lost", "until every range has a leader", f"{led_s:.1f} s")
    whole_s = led_s + world.until(lambda: world.is_whole, PATIENCE_S, "all replicas are restored")
    yield Row("a node is lost", "until every range has three replicas", f"{whole_s:.1f} s")
    balanced_s = whole_s + world.until(
        lambda: world.is_balanced, PATIENCE_S, "the cluster is balanced"
    )
    yield Row("a node is lost", "until replicas and leaders are balanced", f"{balanced_s:.1f} s")
    yield Row("a node is lost", "longest write", f"{world.crowd.longest_turns / 100:.2f} s")


def _growth(world: World, progress: Callable[[str], None]) -> Iterator[Row]:
    progress("a node joins")
    name = world.join()
    world.let_rest(True)
    world.run(1.0)
    took_s = 1.0 + world.until(lambda: world.is_balanced, PATIENCE_S, "the new node has its share")
    yield Row("an empty node joins", "replicas moved there", f"{len(world.hosts[name].replicas)}")
    yield Row("an empty node joins", "until all are balanced", f"{took_s:.1f} s")
