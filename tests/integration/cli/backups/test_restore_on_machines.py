"""The commands of docs/how-to/restore.md, on real nodes with their logs in various places."""

import errno
import os
import re
import shlex
import shutil
import subprocess
from contextlib import ExitStack, closing
from itertools import count
from pathlib import Path

import pytest

from kvorum.client import Client
from kvorum.storage.fs import OsFileSystem
from tests.faults.chaos.places import why_no_tmpfs
from tests.support.backup.directories import served, write
from tests.support.backup.following import offline
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess, ProcessCluster
from tests.support.wait import eventually

GUIDES = Path(__file__).parents[4] / "docs/how-to"
SMALL = {"WAL_SEGMENT_BYTES": "65536"}
USER = 12_345


def section(page, heading):
    return (GUIDES / page).read_text().partition(f"# {heading}\n")[2].partition("\n#")[0]


def commands(heading):
    return re.findall(r"^ *kvorum (snapshot .*)", section("restore.md", heading), re.MULTILINE)


def data_of(node):
    return Path(node.environ["DATA_DIR"])


def env_file(node):
    file = node.directory / "node.env"
    file.write_text("".join(f"{name}={value}\n" for name, value in node.environ.items()))
    return str(file)


def run(command, places):
    return offline(*(places.get(word, word) for word in shlex.split(command, comments=True)))


def id_in(ran):
    return re.search(r"--restore-id (\S+)", ran.out)[1]


def keys_in(source):
    return offline("snapshot", "status", str(source), "-o", "json").json["keys"]


class Operator:
    """Follows the guide, and checks after each restore that the revision has risen."""

    def __init__(self, cluster):
        self._cluster = cluster
        self._revision = 0
        self.kvorum = CommandLine(cluster.endpoints)

    def write(self, key):
        """Write a key, and return all keys."""
        with Client(self._cluster.endpoints, timeout_s=60) as client:
            before, self._revision = self._revision, client.put(key, 1).revision
            assert self._revision > before
            return {item.key for item in client.range(prefix="")}

    def restore(self, backup):
        """Return what each node's restore has printed."""
        verify, on_first, on_others = commands("Restore a backup")
        places, printed = {"$backup": backup}, []
        assert run(verify, places).lines[-1].startswith("verified")
        for node in self._cluster.nodes:
            node.stop()
        for node in self._cluster.nodes:
            places["/etc/kvorum/node.env"] = env_file(node)
            places["ID"] = id_in(printed[0]) if printed else ""
            printed.append(run(on_others if printed else on_first, places))
        self._cluster.start_all()
        return printed

    def undo(self, printed):
        def old_data():
            status = self.kvorum("status", "--once", code=None).out
            note = r"of Node-(\d) was replaced .* Its (\S+) has .* entry (\d+) of term (\d+)"
            found = re.findall(note, status)
            return len(found) == len(printed) and found

        notes = eventually("the status names each node's old data", old_data)
        number, kept, *_ = max(notes, key=lambda note: (int(note[3]), int(note[2])))
        [save] = commands("Undo a restore")
        cluster_id = re.search(r"of cluster (\w+)", printed[0].err)[1]
        save = save.replace("CLUSTER", cluster_id).replace("before-restore-N", kept)
        save = save.replace("/var/lib/kvorum", str(data_of(self._cluster[int(number)])))
        assert save in printed[int(number) - 1].out
        assert run(save, {}).out.strip().endswith("verified")
        self.restore(shlex.split(save)[2])


def place_log(node, layout, stack):
    wal, disk = data_of(node) / "wal", node.directory / "log-disk"
    wal.parent.mkdir()
    if layout == "linked":
        disk.mkdir()
        wal.symlink_to(disk)
    elif layout == "mounted":
        if why := why_no_tmpfs(disk):
            pytest.skip(why)
        wal.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=8m", "tmpfs", wal], check=True)
        stack.callback(subprocess.run, ["umount", "--lazy", wal], check=True)
        (wal / "lost+found").mkdir()


def layout_of(node):
    wal = data_of(node) / "wal"
    return "linked" if wal.is_symlink() else "mounted" if wal.is_mount() else "plain"


@pytest.mark.timeout(300)
@pytest.mark.parametrize(
    "layouts",
    [["plain", "linked"], pytest.param(["mounted"], marks=pytest.mark.deploy)],
    ids="-".join,
)
def test_the_guide_is_followed_twice_with_an_undo(layouts, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with ExitStack() as stack, ProcessCluster(tmp_path, len(layouts), **SMALL) as cluster:
        for node, layout in zip(cluster.nodes, layouts, strict=True):
            place_log(node, layout, stack)
        cluster.start_all()
        operator = Operator(cluster)
        for number in (1, 2):
            saved = operator.write(f"saved-{number}")
            operator.kvorum("snapshot", "save", f"{number}.snapshot")
            latest = operator.write(f"later-{number}")
            printed = operator.restore(f"{number}.snapshot")
            assert operator.write("restored") == {*saved, "restored"}
            operator.undo(printed)
            assert operator.write("undone") == {*latest, "undone"}
        for node in cluster.nodes:
            node.stop()
            assert keys_in(copied(node)) == keys_in(set_aside(node)) >= len(latest)
        assert list(map(layout_of, cluster.nodes)) == layouts


def run_script(heading, node):
    [script] = re.findall(r"```sh\n(.*?)```", section("manage-members.md", heading), re.DOTALL)
    script = script.replace("/var/lib/kvorum", str(data_of(node)))
    script = script.replace("/var/backups", str(node.directory))
    subprocess.run(["sh", "-eu", "-c", script], check=True)


def copied(node):
    run_script("Copy a data directory", node)
    [copy] = node.directory.glob("kvorum-*")
    assert not (copy / "wal").is_symlink()
    return copy


def set_aside(node):
    run_script("Set a node's data aside", node)
    assert not [*data_of(node).glob("*.json"), *data_of(node).glob("wal/*.*")]
    [old] = data_of(node).glob("old-*")
    return old


# --- One stopped node ---


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    """Return a stopped node with two keys, which has a backup with one."""
    with closing(NodeProcess(tmp_path_factory.mktemp("original"))) as node:
        node.environ |= SMALL
        node.start()
        node.put("saved", 1).raise_for_status()
        CommandLine(node.url)("snapshot", "save", str(node.directory / "backup"))
        node.put("later", 1).raise_for_status()
        node.stop()
        return node


@pytest.fixture
def node(original, tmp_path):
    shutil.copytree(original.directory, tmp_path, dirs_exist_ok=True)
    environ = original.environ | {"DATA_DIR": str(tmp_path / "data")}
    with closing(NodeProcess(tmp_path, environ)) as copy:
        yield copy


def replace(node, *options, code=0):
    source = str(node.directory / "backup")
    settings = "--env-file", env_file(node)
    return offline("snapshot", "restore", source, "--replace", *settings, *options, code=code)


def test_a_node_that_has_run_is_not_restored_while_it_runs_or_with_the_same_id(node):
    restore_id = replace(node, "-o", "json").json["restoreId"]
    node.start()
    assert "stop the node first" in replace(node, code=1).err
    node.stop()
    assert "has run since" in replace(node, "--restore-id", restore_id, code=1).err
    assert [kept.name for kept in data_of(node).glob("*restore[.-]*")] == ["before-restore-1"]


def test_the_id_of_an_empty_machine_cannot_lower_the_revision_of_another(node, tmp_path):
    high = replace(node, "--bump-revision", str(9 * 10**13), "-o", "json").json["revision"]
    elsewhere = "--data-dir", str(tmp_path / "new"), "-o", "json"
    low = replace(node, *elsewhere).json
    assert low["replaced"] is None
    assert "without --restore-id" in replace(node, "--restore-id", low["restoreId"], code=1).err
    first = replace(node, "-o", "json").json
    second = replace(node, *elsewhere, "--restore-id", first["restoreId"]).json
    assert second["clusterId"] == first["clusterId"]
    assert second["revision"] > high


def test_a_restore_that_fails_at_any_rename_can_be_repeated_and_undone(node, original, monkeypatch):
    def rename(_fs, old, new):
        if next(calls) == failing:
            raise OSError(errno.EIO, "Input/output error", str(old))
        old.rename(new)

    monkeypatch.setattr(OsFileSystem, "rename", rename)
    for failing in count():
        calls = count()
        if replace(node, code=None).code == 0:
            assert failing > 10
            break
        kept = replace(node, "-o", "json").json["replaced"]["directory"]
        assert (keys_in(data_of(node)), keys_in(data_of(node) / kept)) == (1, 2)
        shutil.rmtree(data_of(node))
        shutil.copytree(data_of(original), data_of(node))


def test_a_missing_or_foreign_log_is_not_replaced_unasked(node, tmp_path):
    wal = data_of(node) / "wal"
    wal.rename(tmp_path / "disk")
    assert "mount it" in replace(node, code=1).err
    assert "its last revision is unknown" in replace(node, "--allow-incomplete").err
    shutil.rmtree(wal)
    wal.symlink_to(tmp_path / "disk")
    assert "does not belong" in replace(node, "--allow-incomplete", code=1).err
    assert "does not belong" in node.refuses_to_start()


def test_damaged_data_is_replaced_but_saved_only_on_request(node, tmp_path):
    node.wal.write_bytes(node.wal.read_bytes().replace(b"later", b"LATER"))
    assert "and then damage" in replace(node).err
    save = "snapshot", "save", str(tmp_path), "--from", str(data_of(node) / "before-restore-1")
    assert "Nothing was saved" in offline(*save, code=1).err
    assert keys_in(offline(*save, "--allow-incomplete", "-o", "json").json["file"]) == 1
    assert "already exists" in offline(*save, "--allow-incomplete", code=None).err


def test_a_read_replica_is_left_empty_and_other_files_stay(node):
    node.environ |= {"READ_REPLICA": "true", "OTHER_NODES": "localhost:1"}
    (data_of(node) / "tls.key").touch()
    assert "is now empty" in replace(node).out
    assert {file.name for file in data_of(node).iterdir() if file.is_file()} == {"LOCK", "tls.key"}
    assert keys_in(data_of(node) / "before-restore-1") == 2


@pytest.mark.deploy
@pytest.mark.skipif(os.geteuid() != 0, reason="only root can write for others")
def test_the_files_keep_their_owner_even_in_a_directory_of_root(node):
    for path in data_of(node).rglob("*"):
        os.chown(path, USER, USER)
    replace(node)
    assert {(path.stat().st_uid, path.stat().st_gid) for path in data_of(node).rglob("*")} == {
        (USER, USER)
    }


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.parametrize("went_back_to", ["old images", "empty directories"])
def test_the_node_that_holds_lost_writes_is_restored_as_the_status_says(tmp_path, went_back_to):
    with ProcessCluster(tmp_path, **SMALL) as cluster:
        holder, *majority = cluster.nodes
        operator, serving = Operator(cluster), CommandLine(majority[0].url)
        cluster.start_all()
        operator.write("shared")
        for node in cluster.nodes:
            node.stop()
            shutil.copytree(data_of(node), node.directory / "image")
        cluster.start_all()
        operator.kvorum("user", "add", "app", "--password-stdin", stdin=b"the password of app")
        operator.write("lost")
        with Client(holder.url, timeout_s=60) as client:
            lease = client.leases.grant(600).id
            client.put("leased", 1, lease=lease)

        for node in cluster.nodes:
            node.stop()
        for node in majority:
            shutil.rmtree(data_of(node))
            if went_back_to == "old images":
                (node.directory / "image").rename(data_of(node))
            node.launch()
        for node in majority:
            node.await_ready()
        holder.launch()

        def advises_a_restore():
            status = operator.kvorum("status", "--once", code=None).out
            return "restore that copy on all nodes" in status

        eventually("the status advises a restore", advises_a_restore, within_s=60)
        export = serving("export", "-", "--from", str(data_of(holder)), "--changes")
        common_point = 1 if went_back_to == "old images" else 0
        assert re.search(rf"revision {common_point}\b", serving("status", "--once", code=None).out)
        if common_point:
            assert f"The histories parted after revision {common_point}." in export.err
        serving("put", "late", "1")  # A client writes after the operator has checked.

        runbook = section("../runbooks/quarantined.md", "Restore the node's data")
        [save] = re.findall(r"kvorum (snapshot .*)", runbook)
        backup = str(tmp_path / "lost.snapshot")
        run(save, {"/tmp/lost.snapshot": backup, "/var/lib/kvorum": str(data_of(holder))})
        operator.restore(backup)
        for node in majority:
            changes = serving("export", "--from", f"{data_of(node)}/before-restore-1", "--changes")
            if changes.json_lines:
                serving("import", "-", stdin=changes.raw)

        assert operator.write("new") == {"shared", "lost", "leased", "late", "new"}
        assert "app" in serving("user", "list").out
        assert lease in serving("lease", "list").out


def kvorum_commands(page, heading):
    return re.findall(r"^ *kvorum (.*)", section(page, heading), re.MULTILINE)


@pytest.mark.timeout(300)
def test_lost_writes_come_back_from_the_copy_that_the_guide_finds(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    [status] = commands("Find the newest copy")
    export, import_file = kvorum_commands("restore.md", "Get lost writes back")

    def run_on(node, command):
        words = shlex.split(command.replace("/var/lib/kvorum", str(data_of(node))))
        return CommandLine(node.url)(*words).out

    def end_of_log(node):
        fields = dict(re.findall(r"^(term|index) +(\d+)", run_on(node, status), re.MULTILINE))
        return int(fields["term"]), int(fields["index"])

    with ProcessCluster(tmp_path, **SMALL) as cluster:
        cluster.start_all()
        operator, first = Operator(cluster), cluster.nodes[0]
        operator.write("precious")
        operator.kvorum("snapshot", "save", "night.snapshot")
        operator.kvorum("del", "precious")
        first.stop()
        operator.write("late")
        operator.restore("night.snapshot")

        term, index = end_of_log(first)
        assert f"index {index} of term {term}. Other nodes may have later" in run_on(first, export)
        newest = max(cluster.nodes, key=end_of_log)
        assert "  + late\n  - precious\n" in run_on(newest, export)
        file = Path("lost.jsonl")
        file.write_text(re.sub(r".*precious.*\n", "", file.read_text()))
        run_on(newest, import_file)
        assert served(first).keys() == {"precious", "late"}


def test_a_log_is_moved_to_another_disk_and_its_old_copy_is_noticed(tmp_path):
    """Renames stand in for the mounts."""
    guide = section("../../deploy/systemd/README.md", "Move the log to another disk")
    [script] = re.findall(r"```sh\n(.*?)```", guide, re.DOTALL)
    with closing(NodeProcess(tmp_path)) as node:
        node.environ |= SMALL | {"SNAPSHOT_ENTRIES": "40"}
        data, disk, saved = data_of(node), tmp_path / "disk", str(tmp_path / "saved")
        node.start()
        node.stop()
        disk.mkdir()
        script = script.replace("/var/lib/kvorum", str(data)).replace("/mnt/new", str(disk))
        subprocess.run(["sh", "-c", script], check=True)
        disk.rename(data / "wal")  # This fails unless the mount point is empty.
        node.start()
        write(node, **{f"key/{number}": number for number in range(40)})
        eventually("a snapshot", lambda: list(data.glob("snapshots/*.snap")))
        write(node, last=1)
        assert "dropped its log" not in CommandLine(node.url)("status").out
        node.stop()

        (data / "wal").rename(disk)
        (data / "wal.old").rename(data / "wal")
        node.start()
        assert "last" not in served(node)
        write(node, meanwhile=1)
        notes = CommandLine(node.url)("status", "-o", "json").json["notes"]
        assert any("dropped its log" in note for note in notes)
        node.stop()
        assert "the log ends before the snapshot" in node.log

        offline("snapshot", "save", saved, "--from", str(data))
        (data / "wal").rename(data / "wal.old")
        disk.rename(data / "wal")
        node.start()
        kvorum = CommandLine(node.url)
        kvorum("import", "-", stdin=kvorum("export", "--from", saved, "--changes").raw)
        assert {"last", "meanwhile"} <= served(node).keys()


def test_keys_are_rolled_back_with_and_without_the_newer_ones(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    accounts = {f"acct/{number}": number for number in range(5)}
    with closing(NodeProcess(tmp_path)) as node:
        node.environ |= SMALL
        node.start()
        write(node, **accounts)
        write(node, **{"acct/0": None, "acct/new": 1})
        for command in kvorum_commands("roll-back.md", "Keep newer keys"):
            CommandLine(node.url)(*shlex.split(command))
        assert served(node) == accounts | {"acct/new": 1}
        CommandLine(node.url)("rollback", "--prefix", "acct/", "--to", "5")
        assert served(node) == accounts
