"""`kvorum rollback --to TIME`, from a real node's history and from its continuous backup."""

from contextlib import closing
from datetime import datetime, timedelta
from pathlib import Path

from tests.integration.cli.backups.conftest import PATIENT
from tests.support.backup.directories import served, write
from tests.support.backup.following import await_revision, following
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess
from tests.support.wait import eventually

MARGIN = timedelta(seconds=3)
"""The distance from the chosen time to each write. A slow request makes their times less exact."""


def time_between_writes(kvorum: CommandLine) -> str:
    """Return a time that the node dates after all earlier writes, and before all later ones."""

    def now(bound: str) -> datetime:
        kvorum("put", "clock", "0")
        return datetime.fromisoformat(
            kvorum("history", "clock", "-ojson").json["changes"][0][bound]
        )

    chosen = now("latestTime") + MARGIN
    eventually("the node has passed that time", lambda: now("earliestTime") > chosen + MARGIN)
    kvorum("del", "clock")
    return chosen.isoformat()


def test_a_rollback_to_a_time_equals_the_state_at_that_time(tmp_path: Path) -> None:
    target, good = tmp_path / "target", {"app/rate": 2, "app/banner": 2}
    bad = {"app/rate": 3, "app/banner": None, "app/new": 3}
    target.mkdir()
    with closing(NodeProcess(tmp_path)) as node:
        node.environ |= PATIENT
        node.start()
        kvorum = CommandLine(node.url)
        write(node, **{"app/rate": 1})
        with following(tmp_path / "log", node.url, target):
            await_revision(target, 1)
            write(node, **good)
            await_revision(target, kvorum("put", "other", "2", "-o", "json").json["revision"])
            rollback = "rollback", "--prefix", "app/", "--to", time_between_writes(kvorum)
            write(node, **bad)
            newest = kvorum("put", "other", "3", "-o", "json").json["revision"]
            await_revision(target, newest)

        kvorum(*rollback)
        assert served(node) == good | {"other": 3}

        write(node, **bad)
        kvorum("compact", str(newest))
        assert "add --from BACKUP" in kvorum(*rollback, code=1).err
        kvorum(*rollback, "--from", str(target))
        assert served(node) == good | {"other": 3}

        too_late = kvorum("rollback", "other", f"--from={target}", "--to=1000000", code=1)
        assert "For the newest state, omit --to." in too_late.err
