"""The audit log never blocks requests and never loses lines silently."""

import errno
import json
import os
import sys
from pathlib import Path
from typing import Any

import pytest
from prometheus_client import CollectorRegistry

from kvorum.telemetry.audit import TEXT_CHARACTERS_MAX, AuditKind, AuditLog, Event
from kvorum.telemetry.metrics.process import AuditMetrics
from tests.support.wait import eventually


def event(key: str, kind: AuditKind = AuditKind.WRITES) -> Event:
    return Event(kind=kind, operation="put", user="ann", keys=(key,), status="success")


def lines(file: Path) -> list[Any]:
    return [json.loads(line) for line in file.read_text().splitlines()]


def test_control_characters_are_escaped(tmp_path: Path) -> None:
    file, key = tmp_path / "audit.jsonl", "a\x1b\x7f\x9b\u202e\u2028"
    log = AuditLog(str(file), "Node-1", AuditMetrics(CollectorRegistry()))
    log.tell(event(key))
    log.close()
    assert file.read_text().removesuffix("\n").isprintable()
    assert lines(file)[0]["keys"] == [key]


def test_a_line_records_the_user_operation_and_keys(tmp_path: Path) -> None:
    file = tmp_path / "audit.jsonl"
    log = AuditLog(str(file), "Node-1", AuditMetrics(CollectorRegistry()), now_s=lambda: 1.25)
    log.tell(event("a"))
    log.close()
    assert lines(file) == [
        {
            "time": "1970-01-01T00:00:01.250Z",
            "node": "Node-1",
            "kind": "writes",
            "operation": "put",
            "user": "ann",
            "keys": ["a"],
            "status": "success",
        }
    ]
    assert file.stat().st_mode & 0o077 == 0


def test_long_texts_are_truncated(tmp_path: Path) -> None:
    file, long = tmp_path / "audit.jsonl", "\x01" * 1_000_000
    log = AuditLog(str(file), "n", AuditMetrics(CollectorRegistry()))
    rejection = Event(
        kind=AuditKind.REFUSALS,
        operation="ask",
        subject=long,
        roles=(long,),
        keys=("k",),
        status="refused",
        reason=long,
    )
    log.tell(rejection)
    log.close()
    [line] = lines(file)
    beginning = "\x01" * TEXT_CHARACTERS_MAX + "…"
    assert [line[name] for name in ("subject", "roles", "keys", "reason")] == [
        beginning,
        [beginning],
        ["k"],
        beginning,
    ]


def test_a_file_that_is_moved_is_followed_by_a_new_one(tmp_path: Path) -> None:
    file = tmp_path / "audit.jsonl"
    log = AuditLog(str(file), "n", AuditMetrics(CollectorRegistry()))
    log.tell(event("a"))
    eventually("the first line is there", file.read_bytes)
    file.rename(tmp_path / "audit.1")
    log.tell(event("b"))
    log.close()
    assert [line["keys"] for line in lines(file)] == [["b"]]


def test_dropped_lines_are_logged_periodically(caplog: pytest.LogCaptureFixture) -> None:
    now_s = 1e9
    metrics = AuditMetrics(CollectorRegistry())
    log = AuditLog("/dev/full", "n", metrics, now_s=lambda: now_s, waiting_bytes_max=0)

    def reported() -> int:
        return caplog.text.count("dropping lines")

    log.tell(event("a"))
    log.tell(event("b"))
    assert reported() == 1
    now_s += 30
    log.tell(event("c"))
    assert (reported(), metrics.lost.value) == (2, 3)
    log.close()


@pytest.mark.parametrize("is_shared", [True, False])
def test_one_pipe_for_it_and_the_nodes_own_log_causes_a_warning(
    is_shared: bool, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    pipes = [os.pipe(), os.pipe()]
    with (
        os.fdopen(pipes[0][1], "w") as stdout,
        os.fdopen(os.dup(pipes[0][1] if is_shared else pipes[1][1]), "w") as stderr,
    ):
        monkeypatch.setattr(sys, "stdout", stdout)
        monkeypatch.setattr(sys, "stderr", stderr)
        log = AuditLog("-", "n", AuditMetrics(CollectorRegistry()), waiting_bytes_max=0)
        log.tell(event("a"))
        log.close()
    for fd in (pipes[0][0], *pipes[1]):
        os.close(fd)
    assert ("same pipe or socket" in caplog.text) == is_shared
    assert "dropping lines" in caplog.text


def test_a_full_disk_does_not_block_and_dropped_lines_are_counted(tmp_path: Path) -> None:
    metrics = AuditMetrics(CollectorRegistry())
    log = AuditLog("/dev/full", "n", metrics, waiting_bytes_max=1000)
    for number in range(100_000):
        log.tell(event(f"{number}"))
        if metrics.lost.value:
            break
    assert metrics.lost.value == 1
    log.tell(event("rare", AuditKind.LOGINS))
    assert metrics.lost.value == 1, "writes do not push out what is rare"
    log.close()


def test_lines_that_wait_at_the_end_are_counted(caplog: pytest.LogCaptureFixture) -> None:
    log = AuditLog("/dev/full", "n", AuditMetrics(CollectorRegistry()))
    log.tell(event("a"))
    eventually("the first line cannot be written", lambda: "cannot be written" in caplog.text)
    log.tell(event("b"))
    log.tell(event("c", AuditKind.LOGINS))
    log.close()
    assert "lines lost: 3" in caplog.text


def test_no_loss_is_logged_if_everything_is_written(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    log = AuditLog(str(tmp_path / "audit.jsonl"), "n", AuditMetrics(CollectorRegistry()))
    log.tell(event("a"))
    log.close()
    assert not caplog.records


def test_a_line_that_a_former_node_left_unfinished_spoils_no_other(tmp_path: Path) -> None:
    file = tmp_path / "audit.jsonl"
    file.write_text('{"kind":"wri')
    for key in ("a", "b"):
        log = AuditLog(str(file), "n", AuditMetrics(CollectorRegistry()))
        log.tell(event(key))
        log.close()
    unfinished, *others = file.read_text().splitlines()
    assert unfinished == '{"kind":"wri'
    assert [json.loads(line)["keys"] for line in others] == [["a"], ["b"]]


def test_an_unfinished_line_is_terminated_once_the_disk_has_space(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "audit.jsonl"
    file.write_text('{"kind":"wri')
    write, refused = os.write, list[bytes]()

    def write_later(fd: int, content: bytes) -> int:
        if not refused:
            refused.append(content)
            raise OSError(errno.ENOSPC, "No space left on device")
        return write(fd, content)

    monkeypatch.setattr(os, "write", write_later)
    log = AuditLog(str(file), "n", AuditMetrics(CollectorRegistry()))
    log.tell(event("a"))
    eventually("the line is there", lambda: file.read_text().endswith("}\n"))
    log.close()
    assert [json.loads(line)["keys"] for line in file.read_text().splitlines()[1:]] == [["a"]]


def test_a_line_that_did_not_fit_is_whole_in_the_next_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    file, moved = tmp_path / "audit.jsonl", tmp_path / "audit.1"
    write = os.write

    def write_little(fd: int, content: bytes) -> int:
        if moved.exists():
            return write(fd, content)
        if file.stat().st_size >= 150:
            raise OSError(errno.ENOSPC, "No space left on device")
        return write(fd, content[:50])

    monkeypatch.setattr(os, "write", write_little)
    log = AuditLog(str(file), "n", AuditMetrics(CollectorRegistry()))
    for key in ("a", "b", "c"):
        log.tell(event(key))
    eventually("the disk is full", lambda: "cannot be written" in caplog.text)
    file.rename(moved)
    log.close()
    whole, begun = moved.read_text().splitlines()
    assert json.loads(whole)["keys"] == ["a"]
    assert not begun.endswith("}")
    assert [line["keys"] for line in lines(file)] == [["b"], ["c"]]
