"""Runs `kvorum backup --follow`, and reads its target."""

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from msgspec import Struct

from kvorum.backup.files import files_of
from kvorum.backup.source import open_target
from kvorum.backup.timelines import timelines_of
from kvorum.cli.parsers.backups import backup_source
from tests.support.cli.command_line import CommandLine
from tests.support.wait import eventually

offline = CommandLine("http://127.0.0.1:1")


class Follower(Struct):
    process: subprocess.Popen[bytes]
    log: Path

    def await_line(self, text: str) -> None:
        def is_logged() -> bool:
            assert self.process.poll() is None, self.log.read_text()
            return text in self.log.read_text()

        eventually(f"the backup process logs {text!r}", is_logged)

    def stop(self) -> None:
        self.process.terminate()
        assert self.process.wait(30) == 0, self.log.read_text()


@contextmanager
def following(
    log: Path, endpoints: str | None, target: object, *options: str
) -> Iterator[Follower]:
    words = ["backup", str(target), "--follow", "--max-lag", "0.4"]
    words += ["--endpoint", endpoints] if endpoints else []
    command = [sys.executable, "-m", "kvorum.cli.main", *words, *options]
    with log.open("wb") as out, subprocess.Popen(command, stdout=out, stderr=out) as process:
        try:
            yield Follower(process, log)
        finally:
            process.kill()
            print(log.read_text())


def await_revision(where: object, revision: int) -> None:
    target = open_target(backup_source(str(where)), os.environ)

    def is_stored() -> bool:
        timelines = timelines_of(files_of(target.names("")), {})
        return any(
            run.fulls and run.end.revision >= revision for one in timelines for run in one.runs
        )

    eventually(f"revision {revision} is restorable", is_stored)


def exported(target: object, *options: str) -> dict[str, object]:
    lines = offline("export", "--from", str(target), *options).json_lines
    return {line["key"]: line["value"] for line in lines}
