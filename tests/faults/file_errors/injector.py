"""Make the Nth system call on the files below a directory fail.

The functions of ``os`` are replaced, so a call fails whether it goes through ``FileSystem``,
``pathlib`` or ``shutil``. As from the kernel, an error names a file only if the call did.
"""

import builtins
import errno
import fcntl
import io
import os
from collections.abc import Iterator
from contextlib import contextmanager
from enum import Enum
from functools import partial
from pathlib import Path

import pytest
from msgspec import Struct

from kvorum.storage import fs

_CALLS = {
    os: (
        *("access", "listdir", "lstat", "mkdir", "open", "rename", "replace", "rmdir", "scandir"),
        *("stat", "statvfs", "unlink", "close", "fdatasync", "fstat", "fsync", "posix_fadvise"),
        *("ftruncate", "posix_fallocate", "pread", "preadv", "pwritev"),
    ),
    fcntl: ("fcntl", "flock"),
    io: ("open",),
    builtins: ("open",),
}


class Lasting(Enum):
    ONCE = "once"
    CALL = "whenever that call is made on that file"
    DISK = "like all later calls"


class Fault(Struct, frozen=True):
    """An error for call number ``position``, counted from 0."""

    position: int
    number: int
    lasting: Lasting

    def __str__(self) -> str:
        code = errno.errorcode[self.number]
        return f"call {self.position} fails with {code}, {self.lasting.value}"


class Injector:
    """The system calls below ``root``. Each directory in ``mounts`` acts as another file system.

    Syncs do nothing, because no crash follows. ``calls`` and ``failed`` list calls with their path.
    """

    def __init__(self, root: Path, fault: Fault | None, mounts: tuple[Path, ...]) -> None:
        self.fault = fault
        self.calls: list[tuple[str, str]] = []
        self.failed: list[tuple[str, str]] = []
        self._root = str(root)
        self._mounts = tuple(map(str, mounts))
        self._paths: dict[int, str] = {}  # by descriptor
        self._is_failing = False

    @contextmanager
    def installed(self) -> Iterator[None]:
        with pytest.MonkeyPatch.context() as patch:
            for module, names in _CALLS.items():
                for name in names:
                    patch.setattr(module, name, partial(self._call, name, getattr(module, name)))
            patch.setattr(fs, "_mount_id", lambda number: self._mount(self._paths[number]).encode())
            patch.setattr(fs, "file_system_type", lambda _descriptor: "")  # Syncs are then calls.
            yield

    @contextmanager
    def failing(self) -> Iterator[None]:
        """Count the calls in this block, and apply the fault. Afterwards the error is gone."""
        self._is_failing = True
        try:
            yield
        finally:
            self._is_failing = False

    def _call(self, name, function, target, *arguments, **options):
        path = self._path_of(target, options.get("dir_fd", options.get("src_dir_fd")))
        if not path.startswith(self._root):
            return function(target, *arguments, **options)
        is_due = self._is_due(name, path)
        if name == "close":  # It releases the descriptor even if it fails.
            del self._paths[target]
            function(target)
        if is_due and name == "access":
            return False
        if is_due:
            named = () if isinstance(target, int) else (os.fspath(target),)
            raise OSError(self.fault.number, os.strerror(self.fault.number), *named)
        if name in ("close", "fdatasync", "fsync"):
            return None
        if name == "rename":
            self._check_rename(path, self._path_of(arguments[0], options.get("dst_dir_fd")))
        result = function(target, *arguments, **options)
        if name == "open" and isinstance(result, int):
            self._paths[result] = path
        return result

    def _path_of(self, target, directory: int | None) -> str:
        if isinstance(target, int):
            return self._paths.get(target, "")
        return os.path.join(self._paths.get(directory, ""), os.fsdecode(target))  # noqa: PTH118

    def _is_due(self, name: str, path: str) -> bool:
        if not self._is_failing:
            return False
        call, position, fault = (name, path), len(self.calls), self.fault
        self.calls.append(call)
        if fault is None or position < fault.position:
            return False
        is_same = fault.lasting is Lasting.CALL and call == self.calls[fault.position]
        if position == fault.position or is_same or fault.lasting is Lasting.DISK:
            self.failed.append(call)
            return True
        return False

    def _mount(self, path: str) -> str:
        return next((mount for mount in self._mounts if f"{path}/".startswith(f"{mount}/")), "/")

    def _check_rename(self, old: str, new: str) -> None:
        if old in self._mounts or new in self._mounts:
            raise OSError(errno.EBUSY, os.strerror(errno.EBUSY), old)
        if self._mount(old) != self._mount(new):
            raise OSError(errno.EXDEV, os.strerror(errno.EXDEV), old)
