"""Starts a continuous backup of a fake cluster."""

from tests.support.backup.world import World

HOUR_MS = 3_600_000


def started(**options: object) -> World:
    world = World(**options)
    world.start()
    world.run()
    return world


def make_gap(world: World) -> None:
    for value in range(2):
        world.cluster.write("other", value)
    world.cluster.compact()
    world.run()
