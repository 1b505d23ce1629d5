"""A file system whose disk temporarily rejects writes, like a full thinly provisioned volume.

It appears half empty, and existing blocks can be overwritten. Some blocks have no backing storage,
however, so their writeback fails. Requires root.
"""

import os
import re
import shutil
from collections.abc import Iterable
from pathlib import Path
from types import TracebackType
from typing import Self

from tests.faults.chaos.commands import CommandFailed, attempt, missing, run
from tests.support.wait import eventually

BLOCK_BYTES = 4096
PROGRAMS = ("mkfs.ext4", "filefrag", "fallocate", "findmnt", "losetup", "mount", "umount")
EXTENT = re.compile(r"^ *\d+: +(\d+)\.\. +(\d+): +(\d+)\.\.", re.MULTILINE)
"""An extent's first and last block in the file, and its first block on the disk."""


class Volume:
    """A volume mounted at ``path`` and backed by a fully allocated file in memory."""

    def __init__(self, directory: Path, *, size_mib: int) -> None:
        self.path = directory / "volume"
        self._store = directory / "store"
        self._image = self._store / "image"
        self._all_kib = 2 * size_mib * 1024
        for place in (directory, self.path, self._store):
            place.mkdir(exist_ok=True)
        run("mount", "-t", "tmpfs", "-o", f"size={self._all_kib}k", "tmpfs", str(self._store))
        try:
            self._make_image(size_mib << 20)
            self._attach()
        except BaseException:
            self.close()
            raise

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self.close()

    def _make_image(self, size_bytes: int) -> None:
        self._image.touch()
        os.truncate(self._image, size_bytes)
        features = "nodiscard,lazy_itable_init=0,lazy_journal_init=0"
        shape = ("-b", str(BLOCK_BYTES), "-J", "size=4", "-m", "0", "-N", "1024", "-E", features)
        run("mkfs.ext4", "-q", "-F", *shape, str(self._image))
        content = self._image.read_bytes()
        self._image.write_bytes(content)  # Not sparse, so that every block has backing storage.

    def _attach(self) -> None:
        run("mount", "-o", "loop", str(self._image), str(self.path))
        device = Path(run("findmnt", "-no", "SOURCE", str(self.path)).strip()).name
        # The loop driver treats a partially written request as complete.
        Path("/sys/block", device, "queue/max_sectors_kb").write_text("4")
        # Zeros written around a small write would give room back to the store.
        Path("/sys/fs/ext4", device, "extent_max_zeroout_kb").write_text("0")

    def run_out(self, files: Iterable[Path], *, begin_bytes: int) -> None:
        """Make writes to ``files`` fail from offset ``begin_bytes`` on."""
        run("sync", "-f", str(self.path))
        for file in files:
            for extent in EXTENT.finditer(run("filefrag", "-v", f"-b{BLOCK_BYTES}", str(file))):
                first, last, place = map(int, extent.groups())
                skipped = max(0, begin_bytes // BLOCK_BYTES - first)
                if (length := last + 1 - first - skipped) > 0:
                    self._punch(place + skipped, length)
        used = run("df", "-k", "--output=used", str(self._store)).split()[-1]
        self._limit(int(used))

    def _punch(self, block: int, count: int) -> None:
        place = ("-o", str(block * BLOCK_BYTES), "-l", str(count * BLOCK_BYTES))
        run("fallocate", "--punch-hole", *place, str(self._image))

    def make_room(self) -> None:
        self._limit(self._all_kib)

    def _limit(self, size_kib: int) -> None:
        run("mount", "-o", f"remount,size={size_kib}k", str(self._store))

    def restart(self) -> None:
        """Remount the volume, discarding its page cache as a reboot would."""
        run("umount", str(self.path))
        eventually(
            "no process holds the volume", lambda: not run("losetup", "-j", str(self._image))
        )
        self._attach()

    def close(self) -> None:
        for place in (self.path, self._store):
            attempt("umount", "--lazy", str(place))


def why_no_volume(directory: Path) -> str:
    """Return why a volume cannot be created in ``directory``, or "" if it can."""
    if os.geteuid() != 0:
        return "not root"
    if absent := missing(PROGRAMS):
        return f"not installed: {', '.join(absent)} (Debian: e2fsprogs, util-linux, mount)"
    try:
        with Volume(directory, size_mib=16):
            return ""
    except (CommandFailed, OSError) as error:
        return str(error)
    finally:
        shutil.rmtree(directory)
