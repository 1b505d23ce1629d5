"""The mirrored file, and the hidden files beside it.

New content is staged as ``.NAME.kvorum-RANDOM.EXT``, because some programs check a file by its
extension, or resolve its includes by its directory. ``.NAME.EXT.kvorum-reload`` exists while a
reload is owed, so that a restart repeats it.
"""

import glob
import logging
import os
import re
import stat
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from kvorum.util.reporting import InvalidOption
from kvorum.util.text import printable

_ABANDONED_S = 300
"""The age at which a staged file cannot be in use, because each command has a time limit."""
_STEM_CHARACTERS_MAX = 40
_MOUNTS = Path("/proc/self/mountinfo")
_ESCAPED = re.compile(rb"\\([0-7]{3})")

_log = logging.getLogger("kvorum.mirror")


class Target:
    """A file that is replaced atomically. If it is a symbolic link, that link's target is.

    The methods raise ``OSError``, except for :meth:`prepare`.
    """

    def __init__(self, path: Path) -> None:
        self.name = printable(str(path))
        self.path = path.absolute()
        self._marker = self.path.with_name(f".{self.path.name}.kvorum-reload")
        self._stem = f".{self.path.stem.lstrip('.')[:_STEM_CHARACTERS_MAX]}.kvorum-"
        self._signature: tuple[int, ...] | None = None
        self._last_seen: os.stat_result | None = None  # A deleted file gets its mode and owner.

    def prepare(self) -> None:
        """Raise ``InvalidOption`` unless the file can be replaced. Remove what a kill has left."""
        try:
            real = self._real_path()
            if real.exists() and not real.is_file():
                raise InvalidOption(f"{self.name} is not a regular file")
            if _is_mount_point(real):
                raise InvalidOption(
                    f"{self.name} is a mount point, so it cannot be replaced",
                    hint="Mount its directory instead, without subPath on Kubernetes.",
                )
            with self.staged(b""):
                pass
        except OSError as error:
            raise InvalidOption(
                f"cannot create files beside {self.name}: {error.strerror}",
                hint="Its directory must exist, and be writable.",
            ) from None
        for left in real.parent.glob(f"{glob.escape(self._stem)}{'[0-9a-f]' * 8}*"):
            with suppress(OSError):  # Another process has removed it, or owns it.
                if time.time() - left.stat().st_mtime > _ABANDONED_S:
                    left.unlink()

    def has(self, content: bytes) -> bool:
        """Return whether the file has this content."""
        signature = self._current_signature()
        try:
            with self.path.open("rb") as file:
                is_equal = file.read(len(content) + 1) == content
        except FileNotFoundError, PermissionError:
            return False
        self._signature = signature if is_equal else None
        return is_equal

    @property
    def may_be_edited(self) -> bool:
        """Whether the file may have changed since :meth:`has` last returned True."""
        return self._signature is None or self._signature != self._current_signature()

    @contextmanager
    def staged(self, content: bytes, *, is_durable: bool = False) -> Iterator[Path]:
        """Yield a file beside the target, with its mode and owner, and remove it afterwards."""
        real = self._real_path()
        path = real.with_name(f"{self._stem}{os.urandom(4).hex()}{self.path.suffix}")
        with open(path, "xb", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
            try:
                file.write(content)
                file.flush()
                if old := self._status() or self._last_seen:
                    self._copy_owner_and_mode(old, path, is_logged=is_durable)
                if is_durable:
                    os.fsync(file.fileno())
                file.close()
                yield path
            finally:
                path.unlink(missing_ok=True)

    def replace(self, content: bytes, *, needs_reload: bool) -> None:
        self._signature = None
        with self.staged(content, is_durable=True) as path:
            if needs_reload:
                self._marker.touch()
            path.replace(self._real_path())

    @property
    def is_reload_owed(self) -> bool:
        return self._marker.exists() and self.path.exists()

    def reloaded(self) -> None:
        self._marker.unlink(missing_ok=True)

    def _real_path(self) -> Path:
        with suppress(FileNotFoundError):
            self.path.stat()  # It raises for a loop of links.
        return self.path.resolve()

    def _status(self) -> os.stat_result | None:
        """Return the file's status, and remember it. Return None if there is no file."""
        try:
            status = self.path.stat()
        except FileNotFoundError:
            return None
        if stat.S_ISREG(status.st_mode):
            self._last_seen = status
        return status

    def _current_signature(self) -> tuple[int, ...]:
        if (status := self._status()) is None:
            return ()
        return status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns

    def _copy_owner_and_mode(self, old: os.stat_result, new: Path, *, is_logged: bool) -> None:
        if hasattr(os, "chown"):  # not on Windows
            try:
                os.chown(new, -1, old.st_gid)  # Any member of the group may do this.
                os.chown(new, old.st_uid, -1)
            except OSError as error:
                if is_logged:
                    _log.warning("cannot keep the owner of %s: %s", self.name, error.strerror)
        new.chmod(stat.S_IMODE(old.st_mode))


def _is_mount_point(path: Path) -> bool:
    """Return whether Linux lists a mount there. ``Path.is_mount`` misses bind mounts."""
    try:
        lines = _MOUNTS.read_bytes().splitlines()
    except OSError:
        return False
    places = (line.split(b" ")[4] for line in lines)
    unescaped = (_ESCAPED.sub(lambda code: bytes([int(code[1], 8)]), place) for place in places)
    return os.fsencode(path) in unescaped
