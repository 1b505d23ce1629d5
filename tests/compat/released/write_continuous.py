"""Write continuous backups that together have every element of the current backup format.

python -m tests.compat.released.write_continuous tests/compat/released/backup-2
"""

import io
import json
import sys
import tarfile
from pathlib import Path

from kvorum.backup.choice import Request
from tests.compat.released.kept import compress
from tests.support.backup.world import World


def write_history(directory: Path) -> None:
    """Record merged segments, a restart, a clock step, a gap and a restore."""
    world, points = World(merged_segments=3), []

    def write_values(*values: str) -> None:
        for value in values:
            revision = world.write(value)
            points.append({"value": value, "revision": revision, "timeMs": world.clock.unix_ms()})
            world.run(1)
            world.cluster.write("other")

    world.start()
    world.run()
    write_values("a", "b", "c", "d")
    world.start()
    write_values("after a restart")
    world.clock.step(60_000)
    write_values("after a clock step")
    world.cluster.write("lost")
    world.cluster.write("lost")
    world.cluster.compact()
    world.run()
    write_values("after a gap")
    world.run()
    world.restore(Request(points[1]["revision"]))
    world.run()
    write_values("after a restore")
    world.run()
    compress(directory / "continuous.tar.xz", _packed(world))
    compress(directory / "points.json.xz", json.dumps(points).encode())


def write_supplement(directory: Path) -> None:
    """Record a restore, after which a second process stores a write of the old cluster."""
    world = World()
    world.start()
    world.run()
    world.start(1)
    point = world.write("restored")
    world.cluster.write("k", "stored late")
    paused = world.processes.pop(1)
    paused.poll()
    world.restore(Request(point))
    world.run()
    world.processes[1] = paused
    world.run()
    compress(directory / "supplement.tar.xz", _packed(world))


def _packed(world: World) -> bytes:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for name, content in sorted(world.target.contents.items()):
            member = tarfile.TarInfo(f"continuous/{name}")
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return packed.getvalue()


if __name__ == "__main__":
    Path(sys.argv[1]).mkdir(exist_ok=True)
    write_history(Path(sys.argv[1]))
    write_supplement(Path(sys.argv[1]))
