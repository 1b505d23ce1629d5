"""`kvorum backup` against misbehaving nodes."""

import os
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from unittest.mock import Mock

import pytest

from tests.support.backup.fake_node import FakeNode, serving
from tests.support.cli.command_line import CommandLine
from tests.support.storage.logs import flipped


@pytest.fixture
def node(backup: bytes) -> Iterator[FakeNode]:
    with serving(FakeNode(backup, records=[])) as node:
        yield node


@pytest.fixture
def quick(monkeypatch: pytest.MonkeyPatch) -> None:
    """Retry lagging nodes almost immediately."""
    monkeypatch.setattr("kvorum.backup.single._REST_S", 0.01)


def test_a_backup_is_stored_and_recorded(node: FakeNode, tmp_path: Path) -> None:
    result = CommandLine(node.url)("backup", str(tmp_path), "-o", "json").json
    assert [path.name for path in tmp_path.iterdir()] == [result["name"]]
    assert [{**record, "time": 0} for record in node.records] == [
        {"time": 0, "revision": 5, "bytes": len(node.backup), "name": result["name"]}
    ]


@pytest.mark.usefixtures("quick")
def test_a_lagging_node_is_rejected(node: FakeNode, tmp_path: Path) -> None:
    node.offered = (3,)
    ran = CommandLine(node.url)("backup", str(tmp_path), code=5)
    assert ran.err == (
        f"kvorum: {node.url} offers a backup at revision 3, but the cluster was at 5 "
        "when the backup started: the node is lagging (see `kvorum status`)\n"
    )
    assert list(tmp_path.iterdir()) == []
    assert node.records == []


@pytest.mark.usefixtures("quick")
def test_a_lagging_node_is_retried_until_it_catches_up(node: FakeNode, tmp_path: Path) -> None:
    node.offered = (3, 4, 5)
    CommandLine(node.url)("backup", str(tmp_path))
    assert node.downloads == 3


@pytest.mark.usefixtures("quick")
def test_a_lagging_node_is_skipped_for_another_endpoint(
    node: FakeNode, backup: bytes, tmp_path: Path
) -> None:
    with serving(FakeNode(backup, offered=(1,), records=[])) as behind:
        CommandLine(f"{behind.url},{node.url}")("backup", str(tmp_path))
        assert (behind.downloads, node.downloads) == (1, 1)


@pytest.mark.usefixtures("virtual_clock")
def test_no_backup_is_downloaded_without_a_leader(node: FakeNode, tmp_path: Path) -> None:
    node.has_leader = False
    ran = CommandLine(node.url)("backup", str(tmp_path), "--timeout", "300ms", code=5)
    assert ran.err.startswith("kvorum: gave up after")
    assert node.downloads == 0


@pytest.mark.parametrize("sends", [0, 3, 100, 300])
def test_a_connection_that_breaks(node: FakeNode, tmp_path: Path, sends: int) -> None:
    node.sends = sends
    ran = CommandLine(node.url)("backup", str(tmp_path), code=5)
    assert f"the backup from {node.url} was interrupted after {sends} bytes" in ran.err
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("offset", [2, 60, -60, -5])
def test_a_damaged_download_leaves_no_file(node: FakeNode, tmp_path: Path, offset: int) -> None:
    node.backup = flipped(node.backup, offset)
    ran = CommandLine(node.url)("backup", str(tmp_path), "--keep", "1", code=1)
    assert f"the backup from {node.url} is damaged: " in ran.err
    assert list(tmp_path.iterdir()) == []


class Busy(FakeNode):
    """A node during whose request another backup completes."""

    other: Path = Path()

    def answer(self, request: BaseHTTPRequestHandler) -> None:
        if request.path.startswith("/snapshot"):
            self.other.write_bytes(self.backup)
        FakeNode.answer(self, request)


@pytest.mark.parametrize("year", [2001, 2999])
def test_concurrent_backups_do_not_delete_each_other(
    backup: bytes, tmp_path: Path, year: int
) -> None:
    """Otherwise two backups with `--keep 1` would delete each other."""
    with serving(FakeNode(backup, records=[])) as node:
        first = CommandLine(node.url)("backup", str(tmp_path), "-o", "json").json["name"]
    ending = first.partition("Z-")[2]
    older = (tmp_path / first).rename(tmp_path / f"kvorum-20000101T000000Z-{ending}")
    other = tmp_path / f"kvorum-{year}0101T000000Z-{ending}"
    with serving(Busy(backup, records=[], other=other)) as node:
        ran = CommandLine(node.url)("backup", str(tmp_path), "--keep", "1")
    assert f"removed {older.name}" in ran.out
    assert other.exists()
    assert len(list(tmp_path.iterdir())) == 2


class Leaderless(FakeNode):
    def answer(self, request: BaseHTTPRequestHandler) -> None:
        if request.path == "/snapshot":
            request.path = "/keys"  # which gets 503
        FakeNode.answer(self, request)


@pytest.mark.usefixtures("virtual_clock")
def test_without_a_leader_a_snapshot_is_saved_only_on_request(
    backup: bytes, tmp_path: Path
) -> None:
    file = tmp_path / "saved"
    with serving(Leaderless(backup, has_leader=False)) as node:
        ran = CommandLine(node.url)("snapshot", "save", str(file), "--timeout", "1s", code=5)
        assert "--from DIR" in ran.err
        assert (node.downloads, file.exists()) == (0, False)
        CommandLine(node.url)("snapshot", "save", str(file), "--stale")
    assert file.read_bytes() == backup


def test_a_proxy_that_leaves_the_length_out(node: FakeNode, tmp_path: Path) -> None:
    node.tells_length = False
    ran = CommandLine(node.url)("backup", str(tmp_path), code=1)
    assert "did not send the backup's length" in ran.err


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        (["s3://"], "has no valid bucket"),
        (["s3:/bucket"], "neither a directory nor s3://bucket/path"),
        (["s3://b//x"], "has no valid bucket"),
        (["s3://bucket/a//b"], "it has an empty"),
        (["s3://bucket/../b"], "S3 path cannot contain . or .. segments"),
        (["s3://bucket/" + "x" * 1000], "longer than 900 bytes"),
        (["s3://user:secret@bucket"], "an s3:// URL must not contain credentials;"),
        (["gs://user:secret@bucket"], "the URL is neither a directory nor s3://"),
        ([""], "must not be empty"),
        (
            ["x", "--keep", "0"],
            "'0' is not a valid number of backups: expected an integer from 1 to 100,000",
        ),
        (["x", "--keep", "many"], "'many' is not a valid number of backups"),
        (["x", "--prefix", "a/b"], "'a/b' is not a valid prefix"),
        (["x", "--prefix", ""], "must not be empty"),
    ],
)
def test_wrong_usage(words: list[str], expected: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as caught:
        CommandLine("http://localhost")("backup", *words)  # No request is sent.
    assert caught.value.code == 2
    err = capsys.readouterr().err
    assert expected in err
    assert "secret" not in err


@pytest.mark.parametrize("has_links", [True, False])
def test_a_saved_snapshot_replaces_no_file_that_appears_meanwhile(
    backup: bytes, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, has_links: bool
) -> None:
    if not has_links:
        monkeypatch.setattr(os, "link", Mock(side_effect=PermissionError))
    file, free = tmp_path / "taken", tmp_path / "free"
    with serving(Busy(backup, records=[], other=file)) as node:
        ran = CommandLine(node.url)("snapshot", "save", str(file), code=4)
        CommandLine(node.url)("snapshot", "save", str(free))
    assert "use --force" in ran.err
    assert sorted(tmp_path.iterdir()) == [free, file]
