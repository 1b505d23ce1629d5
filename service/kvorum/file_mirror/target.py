"""The mirrored file, and the hidden files beside it.

New content is staged as ``.NAME.kvorum-RANDOM`` in the same directory, because programs resolve
includes from there. That name lacks the extension, so that a program which loads ``*.yml`` never
reads it. Its process holds a lock on it, by which a start tells it from one that a kill has left.

``.NAME.EXT.kvorum-reload`` exists while a reload is owed, so that a restart repeats it.
"""

import glob
import logging
import os
import re
import stat
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from kvorum.file_mirror.attributes import Attributes
from kvorum.util.reporting import InvalidOption
from kvorum.util.text import printable

if sys.platform != "win32":
    import fcntl

_STEM_CHARACTERS_MAX = 40
_RANDOM_DIGITS = 8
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
        self._stem = f".{self.path.stem.lstrip('.')[:_STEM_CHARACTERS_MAX]}.kvorum-"
        self._signature: tuple[int, ...] | None = None
        self._attributes: Attributes | None = None  # A deleted file gets them back.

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
        # A check may have created files whose names start with that of its candidate.
        for left in real.parent.glob(f"{glob.escape(self._stem)}{'[0-9a-f]' * _RANDOM_DIGITS}*"):
            candidate = left.with_name(left.name[: len(self._stem) + _RANDOM_DIGITS])
            with suppress(OSError), ExitStack() as stack:  # It is in use, or another user's.
                with suppress(FileNotFoundError):
                    stack.enter_context(_locked(candidate, is_exclusive=True))
                left.unlink()

    def has(self, content: bytes) -> bool:
        """Return whether the file has this content."""
        signature = self._current_signature()
        self._read_attributes()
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
        """Yield a file beside the target, with the same attributes, and remove it afterwards."""
        path = self._real_path().with_name(self._stem + os.urandom(_RANDOM_DIGITS // 2).hex())
        self._read_attributes()
        with ExitStack() as stack:
            with open(path, "xb", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
                stack.callback(_remove_candidate, path)
                with suppress(OSError):  # On a file system without locks, no start removes it.
                    stack.enter_context(_locked(path, is_exclusive=False))
                file.write(content)
                file.flush()
                lost = [] if self._attributes is None else self._attributes.give_to(path)
                if is_durable:
                    os.fsync(file.fileno())
                    for what, error in lost:
                        _log.warning("cannot keep %s of %s: %s", what, self.name, error.strerror)
            yield path

    def replace(self, content: bytes, *, needs_reload: bool) -> None:
        self._signature = None
        with self.staged(content, is_durable=True) as path:
            if needs_reload:
                self._marker.touch()
            path.replace(self._real_path())
        try:
            _sync_directory(path.parent)
        except OSError as error:  # The file has changed, so its reload must still run.
            _log.warning("cannot sync the directory of %s: %s", self.name, error.strerror)

    @property
    def is_blank(self) -> bool:
        """Whether the file has only white space, like a placeholder that sets its owner."""
        try:
            return not self.path.read_bytes().strip()
        except PermissionError:
            return not self.path.stat().st_size

    @property
    def is_reload_owed(self) -> bool:
        return self._marker.exists() and self.path.exists()

    def reloaded(self) -> None:
        self._marker.unlink(missing_ok=True)

    @property
    def _marker(self) -> Path:
        real = self.path.resolve()  # The directory of a link can be read-only.
        return real.with_name(f".{real.name}.kvorum-reload")

    def _real_path(self) -> Path:
        with suppress(FileNotFoundError):
            self.path.stat()  # It raises for a loop of links.
        return self.path.resolve()

    def _read_attributes(self) -> None:
        with suppress(FileNotFoundError):
            if stat.S_ISREG(self.path.stat().st_mode):
                self._attributes = Attributes.of(self.path)

    def _current_signature(self) -> tuple[int, ...]:
        try:
            status = self.path.stat()
        except FileNotFoundError:
            return ()
        return status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns


def _remove_candidate(path: Path) -> None:
    """Remove a staged file, and the files that a killed check has named after it."""
    path.unlink(missing_ok=True)
    for left in path.parent.glob(f"{glob.escape(path.name)}*"):
        with suppress(OSError):  # It is a directory, or another user's.
            left.unlink()


@contextmanager
def _locked(path: Path, *, is_exclusive: bool) -> Iterator[None]:
    """Hold a lock on a file, or raise ``OSError`` at once. Windows has no such locks."""
    if sys.platform == "win32":
        yield
        return
    descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK)  # A check can still execute the file.
    try:
        fcntl.flock(descriptor, (fcntl.LOCK_EX if is_exclusive else fcntl.LOCK_SH) | fcntl.LOCK_NB)
        yield
    finally:
        os.close(descriptor)


def _sync_directory(path: Path) -> None:
    if sys.platform != "win32":
        descriptor = os.open(path, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)


def _is_mount_point(path: Path) -> bool:
    """Return whether Linux lists a mount there. ``Path.is_mount`` misses bind mounts."""
    try:
        lines = _MOUNTS.read_bytes().splitlines()
    except OSError:
        return False
    places = (line.split(b" ")[4] for line in lines)
    unescaped = (_ESCAPED.sub(lambda code: bytes([int(code[1], 8)]), place) for place in places)
    return os.fsencode(path) in unescaped
