"""Times, authors and retained histories keep their format."""

import re
import shlex
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from kvorum.mvcc.format_level import RETENTION_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import StartReason
from tests.compat.released.answers import all_keys, ask, level
from tests.compat.released.kept import HERE, read
from tests.compat.released.lasting_log import describe, restored_from
from tests.support.backup.following import await_revision, following, offline
from tests.support.cli.command_line import CommandLine
from tests.support.mvcc.dated_log import blocks_of, loaded
from tests.support.processes.nodes import NodeProcess


@pytest.fixture(scope="module")
def recorded() -> Any:
    return read(HERE / "level-10" / "lasting-log.json.xz")


def blocks(recorded: Any, name: str) -> list[bytes]:
    return [bytes.fromhex(block) for block in recorded[name]]


def test_the_recorded_log_gives_the_recorded_hashes_and_histories(recorded: Any) -> None:
    machine, hashes = StateMachine(level=RETENTION_LEVEL), []
    for index, entry in enumerate(blocks(recorded, "entries"), 1):
        machine.apply(index, entry)
        hashes.append(machine.state_hash)
    assert hashes == recorded["hashes"]
    assert describe(machine) == recorded["histories"]
    assert blocks_of(machine) == blocks(recorded, "snapshot")
    assert blocks_of(machine, with_past=False) == blocks(recorded, "backup")


def test_the_recorded_snapshots_and_backup_are_read(recorded: Any) -> None:
    machine, restored = loaded(blocks(recorded, "snapshot")), loaded(blocks(recorded, "restored"))
    assert describe(machine) == recorded["histories"]
    assert restored_from(blocks(recorded, "backup")).state_hash == restored.state_hash
    tables = [*machine.retention.histories, *restored.retention.histories]
    assert {table.start.reason for table in tables} == set(StartReason)


def restore_words(source: Path, node: NodeProcess) -> tuple[str, ...]:
    return (
        *("snapshot", "restore", str(source), "--data-dir", node.environ["DATA_DIR"]),
        *("--self-id", "Node-1", "--self-address", node.environ["SELF_ADDRESS"]),
        *("--other-nodes", ""),
    )


def new_node(directory: Path) -> NodeProcess:
    directory.mkdir()
    node = NodeProcess(directory)
    node.environ["DATA_DIR"] = str(directory / "data")
    return node


def test_a_restore_keeps_the_retained_history_of_a_continuous_backup(tmp_path: Path) -> None:
    target = tmp_path / "target"
    target.mkdir()
    with closing(new_node(tmp_path / "source")) as source:
        source.start()
        declaration = {"bytesMax": 4096, "ageSecondsMax": 60}
        assert source.request("PUT", "/retention?prefix=s/", json=declaration).is_success
        first = source.put("s/a", 1).json()["revision"]
        with following(tmp_path / "log", source.url, target) as follower:
            await_revision(target, first)
            await_revision(target, source.put("s/a", 2).json()["revision"])
            follower.stop()

    with closing(new_node(tmp_path / "restored")) as node:
        assert (
            "retain their history, which is restored with the keys: s/ (1 min, 4.0 KiB)."
            in offline(*restore_words(target, node)).out
        )
        node.start()
        [item] = ask(node, "/retention")["items"]
        assert item == item | declaration | {"prefix": "s/", "changes": 2}
        assert all_keys(node)["s/a"]["value"] == 2
        assert level(node) >= RETENTION_LEVEL
        changes = ask(node, "/history/changes?prefix=s/")["items"]
        assert [(each["new"]["value"], each["author"]) for each in changes] == [
            (2, "anonymous"),
            (1, "anonymous"),
        ]


def test_a_restore_reports_the_declarations_that_its_backup_lacks(tmp_path: Path) -> None:
    target = tmp_path / "target"
    target.mkdir()
    with closing(new_node(tmp_path / "node")) as node:
        node.start()
        first = node.put("s/a", 1).json()["revision"]
        with following(tmp_path / "log", node.url, target) as follower:
            await_revision(target, first)
            assert node.request("PUT", "/retention?prefix=a/", json={"bytesMax": 4096}).is_success
            await_revision(target, node.put("a/a", 2).json()["revision"])
            follower.stop()
        assert node.request("PUT", "/retention?prefix=s/", json={"bytesMax": 4096}).is_success
        node.stop()
        ran = offline(*restore_words(target, node), "--replace")
        assert "restored with the keys: a/ (any age, 4.0 KiB)." in ran.out
        [advice] = re.findall(r"declare it again: kvorum (.*)", ran.err)
        node.start()
        CommandLine(node.url)(*shlex.split(advice))
        replayed, item = ask(node, "/retention")["items"]
        assert (replayed["prefix"], replayed["changes"]) == ("a/", 1)
        assert (item["prefix"], item["bytesMax"], item["ageSecondsMax"]) == ("s/", 4096, None)
