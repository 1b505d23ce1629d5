"""Run a case once for each of its file operations, which then fails."""

import asyncio
import errno
import logging
import os
import shutil
import tempfile
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from itertools import product
from pathlib import Path
from unittest.mock import patch

from msgspec import Struct

from kvorum.errors import KvorumError
from kvorum.storage.fs import TEMPORARY_SUFFIX
from tests.faults.file_errors.injector import Fault, Injector, Lasting
from tests.support.virtual_time import VirtualTimeLoop

ERRORS = (errno.EACCES, errno.EIO, errno.ESTALE, errno.ENOSPC, errno.EROFS)
KINDS = tuple(product(ERRORS, Lasting))


class Trial(logging.Handler):
    """One run of a case, on the files below ``root``. It collects what the operator is told."""

    def __init__(self, root: Path, injector: Injector) -> None:
        super().__init__(logging.WARNING)
        self.root, self.data = root, root / "data"
        self.injector = injector
        self.failing = injector.failing
        self.messages: list[str] = []
        self.warnings: set[str] = set()  # without their arguments
        self.has_failed = False

    def emit(self, record: logging.LogRecord) -> None:
        self.messages.append(f"{record.getMessage()} {getattr(record, 'why', '')}")
        self.warnings.add(record.msg)

    def note_failure(self, error: object) -> None:
        self.has_failed = True
        self.messages.append(str(error))

    async def attempt(self, step: Callable[[], Awaitable[None]], *also: type[Exception]) -> None:
        """Run a step under the fault. If it fails, run it again once the error is gone.

        ``also`` are the errors that the step's callers report, besides ``KvorumError``.
        """
        try:
            with self.failing():
                await step()
        except (KvorumError, *also) as error:
            self.note_failure(error)
            await step()

    def names_the_error(self) -> bool:
        """Return whether one message has both the error and a path on which it occurred."""
        reason = os.strerror(self.injector.fault.number)
        paths = {path.removesuffix(TEMPORARY_SUFFIX) for _, path in self.injector.failed}
        return any(reason in text and path in text for text in self.messages for path in paths)


class Case(Struct, frozen=True):
    """``prepare`` fills a directory, and ``run`` asserts what must hold despite the fault.

    ``mounts`` are the subdirectories that act as other file systems.
    """

    name: str
    prepare: Callable[[Path], Awaitable[None]]
    run: Callable[[Trial], Awaitable[None]]
    mounts: tuple[str, ...] = ()


class Sweep:
    """The trials of one case. Creating it runs the case without a fault, to count its calls."""

    def __init__(self, case: Case, directory: Path) -> None:
        self._case = case
        self._template, self._root = directory / "template", directory / "trial"
        (self._template / "tmp").mkdir(parents=True)
        _run(case.prepare(self._template / "data"))
        self._usual = self._play(None)
        assert not self._usual.has_failed, self._usual.messages
        self.calls = self._usual.injector.calls

    def all_faults(self) -> list[Fault]:
        return [Fault(position, *kind) for position in range(len(self.calls)) for kind in KINDS]

    def problem_with(self, fault: Fault) -> str:
        """Describe what goes wrong under a fault, or return ""."""
        where = "{} ({} {})".format(fault, *self.calls[fault.position])
        try:
            trial = self._play(fault)
        except Exception as error:  # noqa: BLE001 - any exception is the result
            return f"{where}: {error!r}"
        if not trial.injector.failed:
            return f"{where}: the call was not made"
        is_affected = trial.has_failed or not trial.warnings <= self._usual.warnings
        has_reason = any(name != "access" for name, _ in trial.injector.failed)  # It gives none.
        if is_affected and has_reason and not trial.names_the_error():
            return f"{where}: no message names the path and the error: {trial.messages}"
        return ""

    def _play(self, fault: Fault | None) -> Trial:
        root = self._root
        if root.exists():
            shutil.rmtree(root)
        shutil.copytree(self._template, root)
        injector = Injector(root, fault, tuple(root / name for name in self._case.mounts))
        trial = Trial(root, injector)
        temporary = patch.object(tempfile, "tempdir", str(root / "tmp"))
        with _logging_to(trial), temporary, injector.installed():
            _run(self._case.run(trial))
        return trial


def _run(work: Awaitable[None]) -> None:
    with asyncio.Runner(loop_factory=VirtualTimeLoop) as runner:
        runner.run(work)


@contextmanager
def _logging_to(handler: logging.Handler) -> Iterator[None]:
    logger = logging.getLogger("kvorum")
    with patch.object(logger, "handlers", [handler]), patch.object(logger, "propagate", False):
        yield
