"""`kvorum snapshot save|status|restore`, without a cluster."""

import json
import re
import socket
import threading
from collections.abc import Iterator
from contextlib import suppress
from http.server import BaseHTTPRequestHandler
from pathlib import Path

import pytest

from kvorum.cli.arguments import parse
from kvorum.cli.backups.save import save
from kvorum.errors import SnapshotDamaged
from kvorum.mvcc.commands import Mode, SetMode
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.new_file import UNFINISHED
from tests.support.backup.fake_node import FakeNode, serving
from tests.support.backup.sample_state import a_machine
from tests.support.cli.snapshot_commands import kvorum, write_backup
from tests.support.net.dead_endpoint import dead_endpoint
from tests.support.storage.logs import flipped
from tests.unit.mvcc.users_bench import UsersBench


@pytest.fixture
def backup(tmp_path: Path) -> Path:
    return write_backup(tmp_path / "kvorum.snapshot", a_machine())


def ignore_progress(done: int) -> None:
    """Ignore a progress report."""


class TestSave:
    def test_the_file_gets_its_name_only_after_verification(
        self, backup: Path, tmp_path: Path
    ) -> None:
        content, target = backup.read_bytes(), tmp_path / "copy"

        def parts() -> Iterator[bytes]:
            for start in range(0, len(content), 100):
                assert not target.exists()
                yield content[start : start + 100]

        saved = save(OsFileSystem(), target, parts(), ignore_progress)
        assert target.read_bytes() == content
        assert (saved.cluster_id, saved.index, saved.revision, saved.keys) == ("old", 5, 5, 5)
        assert (saved.leases, saved.size_bytes) == (1, len(content))
        assert target.stat().st_mode & 0o077 == 0, "it holds every secret that the store holds"

    @pytest.mark.parametrize("offset", [3, 40, -10, -200])
    def test_a_damaged_download_keeps_the_old_file(
        self, backup: Path, tmp_path: Path, offset: int
    ) -> None:
        target = tmp_path / "copy"
        target.write_text("the former one")
        with pytest.raises(SnapshotDamaged):
            save(OsFileSystem(), target, [flipped(backup.read_bytes(), offset)], ignore_progress)
        assert target.read_text() == "the former one"
        assert not list(tmp_path.glob(f"*{UNFINISHED}"))

    def test_a_truncated_download_leaves_no_file(self, backup: Path, tmp_path: Path) -> None:
        content = backup.read_bytes()
        for size in (0, 10, len(content) // 2, len(content) - 1):
            with pytest.raises(SnapshotDamaged):
                save(OsFileSystem(), tmp_path / "copy", [content[:size]], ignore_progress)
        assert sorted(path.name for path in tmp_path.iterdir()) == [backup.name]


class TestSaveCommand:
    def test_a_file_is_not_replaced_unasked(self, backup: Path) -> None:
        run = kvorum(f"snapshot save {backup}")
        assert run.code == 4
        assert run.err == f"kvorum: {backup} already exists; use --force to replace it\n"

    def test_a_directory_that_does_not_exist(self, tmp_path: Path) -> None:
        run = kvorum(f"snapshot save {tmp_path}/none/b.snapshot")
        assert (run.code, run.err) == (1, f"kvorum: {tmp_path}/none is not a directory\n")

    @pytest.mark.parametrize("force", ["", " --force"])
    def test_a_directory_is_not_taken_for_a_file(self, backup: Path, force: str) -> None:
        for path in (backup, backup.with_name("none")):
            run = kvorum(f"snapshot save {path}/{force}")
            assert (run.code, run.err) == (
                1,
                f"kvorum: {path} is not a directory: create it, or mount a volume there\n",
            )

    def test_standard_output_is_no_file(self, capsys: pytest.CaptureFixture[str]) -> None:
        with pytest.raises(SystemExit) as caught:
            kvorum("snapshot save -")
        assert caught.value.code == 2
        assert (
            "a backup cannot go to standard output, because it is verified by reading it back"
        ) in capsys.readouterr().err
        assert parse(["snapshot", "save", "./-"], {}).file == "./-"

    def test_an_unreachable_node_leaves_no_file(self, tmp_path: Path) -> None:
        with dead_endpoint() as dead:
            run = kvorum(f"snapshot save {tmp_path}/b.snapshot --endpoint {dead} --timeout 300ms")
        assert run.code == 5
        assert not list(tmp_path.iterdir())

    @pytest.mark.usefixtures("virtual_clock")
    def test_a_silent_node_is_skipped(self, backup: Path, tmp_path: Path) -> None:
        target = tmp_path / "copy"
        with (
            socket.create_server(("127.0.0.1", 0)) as silent,
            serving(FakeNode(backup.read_bytes())) as node,
        ):
            endpoints = f"http://127.0.0.1:{silent.getsockname()[1]},{node.url}"
            run = kvorum(f"snapshot save {target} --endpoint {endpoints} --timeout 1s")
        assert (run.code, run.err) == (0, ""), "it is the newest state, so nothing is warned of"
        assert target.read_bytes() == backup.read_bytes()

    @pytest.mark.usefixtures("virtual_clock")
    def test_a_node_that_is_slower_than_the_probe_is_used(
        self, backup: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        class SlowNode(FakeNode):
            def answer(self, request: BaseHTTPRequestHandler) -> None:
                threading.Event().wait(0.2)  # The delay is the fault under test.
                with suppress(ConnectionError):  # The probe has given up.
                    super().answer(request)

        monkeypatch.setattr("kvorum.cli.backups.save._PROBE_S", 0.05)
        monkeypatch.setattr("kvorum.cli.session.TIMEOUT_S", 0.1)  # of all other requests
        with serving(SlowNode(backup.read_bytes())) as node:
            run = kvorum(f"snapshot save {tmp_path}/copy --endpoint {node.url}")
        assert (run.code, run.err) == (0, "")

    @pytest.mark.usefixtures("virtual_clock")
    def test_all_silent(self, tmp_path: Path) -> None:
        with socket.create_server(("127.0.0.1", 0)) as silent:
            endpoint = f"http://127.0.0.1:{silent.getsockname()[1]}"
            run = kvorum(f"snapshot save {tmp_path}/copy --endpoint {endpoint} --timeout 100ms")
        assert run.code == 5
        assert "no response within" in run.err


class TestStatus:
    def test_status_describes_the_content(self, backup: Path) -> None:
        run = kvorum(f"snapshot status {backup}")
        assert (run.code, run.err) == (0, "")
        assert "revision            5" in run.out
        assert "voters              x:1" in run.out
        assert run.out.endswith("verified: every block was read and loaded\n")

    def test_json_output(self, backup: Path) -> None:
        result = json.loads(kvorum(f"-o json snapshot status {backup}").out)
        assert (result["clusterId"], result["keys"], result["leases"]) == ("old", 5, 1)
        assert result["sizeBytes"] == backup.stat().st_size

    def test_damage_is_named(self, backup: Path) -> None:
        backup.write_bytes(flipped(backup.read_bytes(), -40))
        run = kvorum(f"snapshot status {backup}")
        assert (run.code, run.out) == (1, "")
        assert run.err.startswith(f"kvorum: {backup}: damaged near byte")

    @pytest.mark.parametrize("content", [b"", b"#!/bin/sh\n" * 20])
    def test_a_foreign_file_is_rejected(self, backup: Path, content: bytes) -> None:
        backup.write_bytes(content)
        run = kvorum(f"snapshot status {backup}")
        assert run.code == 1
        assert "not a kvorum snapshot" in run.err or "ends inside its head" in run.err

    def test_a_file_that_is_missing(self, tmp_path: Path) -> None:
        run = kvorum(f"snapshot status {tmp_path}/none")
        assert run.err == f"kvorum: {tmp_path}/none cannot be read: No such file or directory\n"


class TestRestore:
    def test_options_describe_the_node(self, backup: Path, tmp_path: Path) -> None:
        run = kvorum(
            f"snapshot restore {backup} --self-id Node-1 --self-address a:1 --other-nodes b:1,c:1 "
            f"--data-dir {tmp_path}/one"
        )
        assert (run.code, run.err) == (0, "")
        assert re.search(r"5 keys; revision 5 of the backup is now revision \d{13,14}\.", run.out)
        assert "restore b:1, c:1 too" in run.out
        assert (tmp_path / "one" / "identity.json").exists()

    def test_an_env_file_does_so_too_and_options_win(self, backup: Path, tmp_path: Path) -> None:
        env_file = tmp_path / "1.env"
        env_file.write_text(
            "SELF_ID=Node-1\nSELF_ADDRESS=a:1\nOTHER_NODES=b:1,c:1\nDATA_DIR=from-file\n"
        )
        one = json.loads(kvorum(f"snapshot restore {backup} --env-file {env_file} -o json").out)
        assert one["dataDir"] == str(tmp_path / "from-file")
        line = f"snapshot restore {backup} --env-file {env_file} --data-dir {tmp_path}/two -o json"
        two = json.loads(kvorum(f"{line} --self-id Node-2 --restore-id {one['restoreId']}").out)
        assert (two["dataDir"], two["node"]) == (f"{tmp_path}/two", "Node-2")
        assert two["members"] == one["members"] == ["a:1", "b:1", "c:1"]
        assert two["clusterId"] == one["clusterId"] != one["formerClusterId"]
        assert two["revision"] == one["revision"]
        other = json.loads(kvorum(line.replace("two", "three")).out)
        assert other["clusterId"] != one["clusterId"], "another restore of the same file"
        assert other["revision"] > one["revision"]

    def test_the_command_for_the_other_nodes_is_shown(self, backup: Path, tmp_path: Path) -> None:
        node = "--self-id N --self-address {}:1 --other-nodes a:1,b:1 --data-dir {}/{}"
        first = kvorum(
            f"snapshot restore {backup} --bump-revision 7 {node.format('a', tmp_path, 'one')}"
        )
        shown = re.search(r"^  kvorum (snapshot restore .*) --env-file …$", first.out, re.MULTILINE)
        assert shown is not None
        second = kvorum(f"{shown[1]} {node.format('b', tmp_path, 'two')}")
        clusters = [re.search(r"new cluster (\w{16})\.", run.out) for run in (first, second)]
        assert clusters[0] is not None
        assert clusters[1] is not None
        assert clusters[0][1] == clusters[1][1]
        assert f"Each must print the same cluster, {clusters[0][1]}." in second.out

    @pytest.mark.parametrize("other", ["file", "--without-users", "--bump-revision 7"])
    def test_an_id_pins_the_backup_and_the_options(
        self, backup: Path, tmp_path: Path, other: str
    ) -> None:
        first = json.loads(kvorum(f"snapshot restore {backup} --data-dir {tmp_path}/1 -o json").out)
        same = f"{backup} {other}"
        if other == "file":
            (machine := a_machine()).apply_noop(machine.applied_index + 1)
            same = str(write_backup(tmp_path / "later.snapshot", machine))
        run = kvorum(
            f"snapshot restore {same} --data-dir {tmp_path}/2 --restore-id {first['restoreId']}"
        )
        assert (run.code, "is for another backup" in run.err) == (1, True)
        assert not (tmp_path / "2").exists()

    def test_an_invalid_restore_id_is_rejected(
        self, backup: Path, capsys: pytest.CaptureFixture[str]
    ) -> None:
        with pytest.raises(SystemExit):
            kvorum(f"snapshot restore {backup} --restore-id 00f6d36cc4e07076")
        message = capsys.readouterr().err
        assert "'00f6d36cc4e07076' is not a restore id" in message
        assert "the ID printed by the first node's restore" in message

    def test_a_restore_id_without_its_pin_is_rejected(
        self, backup: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
    ) -> None:
        """The node would skip the check of its backup, and belong to a separate cluster."""
        line = f"snapshot restore {backup} --data-dir {tmp_path}/"
        cut = kvorum(f"{line}one -o json").json["restoreId"].rpartition("-")[0]
        with pytest.raises(SystemExit):
            kvorum(f"{line}two --restore-id {cut}")
        assert f"{cut!r} is not a restore id" in capsys.readouterr().err
        assert not (tmp_path / "two").exists()

    def test_an_old_restore_id_causes_a_warning(self, backup: Path, tmp_path: Path) -> None:
        line = f"snapshot restore {backup} --data-dir {tmp_path}/"
        fresh = json.loads(kvorum(f"{line}two -o json").out)["restoreId"]
        old = "20260131T235959.123456-1f2e3d4c-" + fresh.rpartition("-")[2]
        late = kvorum(f"{line}one --restore-id {old}")
        assert late.code == 0
        assert "minutes old. Use it only for the other nodes of the same restore" in late.err
        assert kvorum(f"{line}three --restore-id {fresh}").err == ""

    def test_a_clock_that_is_behind_causes_a_warning(self, backup: Path, tmp_path: Path) -> None:
        first = kvorum(f"snapshot restore {backup} --data-dir {tmp_path}/first -o json").json
        early = "19700101T000000.000100-1f2e3d4c-" + first["restoreId"].rpartition("-")[2]
        run = kvorum(f"snapshot restore {backup} --restore-id {early} --data-dir {tmp_path}/one")
        assert run.code == 0
        assert "revision 5 of the backup is now revision 1000000005." in run.out
        assert "different --bump-revision" in run.err

    @pytest.mark.parametrize("mode", list(Mode))
    def test_a_restore_without_enforced_authentication_causes_a_warning(
        self, tmp_path: Path, mode: Mode
    ) -> None:
        users = UsersBench()
        users.enable()
        users.do(SetMode(mode))
        line = f"snapshot restore {write_backup(tmp_path / 'backup', users.machine)} --data-dir"
        reported = "kvorum: authentication is not enforced"
        run = kvorum(f"{line} {tmp_path}/one")
        assert "Restored 1 user from the backup." in run.out
        assert run.err.startswith(reported) == (mode is not Mode.ON)
        opened = kvorum(f"{line} {tmp_path}/two --without-users").err
        assert "--without-users disables it" in opened if mode is Mode.ON else opened == ""

    def test_the_defaults_match_serve_without_settings(
        self, backup: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.chdir(tmp_path)
        run = kvorum(f"snapshot restore {backup} --bump-revision 10")
        assert (run.code, run.err) == (0, "")
        assert "--restore-id" not in run.out
        assert (tmp_path / "kvorum-data" / "identity.json").exists()

    def test_half_a_cluster_is_rejected(self, backup: Path) -> None:
        run = kvorum(f"snapshot restore {backup} --other-nodes b:1")
        assert run.code == 2
        assert "SELF_ADDRESS is missing, but OTHER_NODES is set" in run.err

    def test_an_occupied_directory_is_reported_before_the_backup_is_read(
        self, tmp_path: Path
    ) -> None:
        (tmp_path / "thesis.tex").touch()
        assert "is not empty" in kvorum(f"snapshot restore missing --data-dir {tmp_path}").err

    @pytest.mark.parametrize("bump", ["-1", "much", "9" * 16])
    def test_an_invalid_revision_bump_is_rejected(
        self, bump: str, backup: Path, capsys: pytest.CaptureFixture[str]
    ) -> None:
        with pytest.raises(SystemExit):
            kvorum(f"snapshot restore {backup} --bump-revision={bump}")
        assert "is not a valid number of revisions" in capsys.readouterr().err
