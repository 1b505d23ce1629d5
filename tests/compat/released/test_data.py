"""The current program reads all data that released commits have stored."""

import itertools
import json
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from kvorum.client import Client
from kvorum.mvcc.commands import Access, Mode, Permission
from kvorum.mvcc.format_level import FIRST_LEVEL, NEWEST_LEVEL
from kvorum.mvcc.types import prefix_range
from kvorum.restore.load import load_backup
from kvorum.storage.fs import OsFileSystem
from tests.compat.released.answers import all_keys, ask, histories, level
from tests.compat.released.kept import HERE, decompress, read, unpack
from tests.compat.released.tiers import marks_of
from tests.compat.released.users_in_log import TOKEN_ID
from tests.support.backup.following import offline
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess, ProcessCluster
from tests.support.processes.ports import shipped_ports
from tests.support.wait import eventually

MEMBERS = {
    "0.1.0": 4,
    "level-4": 1,
    "0.3.0": 1,
    "0.4.0": 1,
    "0.5.0": 1,
    "level-7": 1,
    "after-0.5.0": 1,
    "0.6.0": 1,
    "0.7.0": 1,
    "after-0.7.0": 1,
    "0.8.0": 1,
    "0.9.0": 1,
    "0.10.0": 1,
    "level-10": 1,
    "0.11.0": 1,
    "0.12.0": 1,
    "0.13.0": 1,
    "0.14.0": 1,
    "level-11": 1,
    "0.15.0": 1,
    "level-12": 1,
    "0.16.0": 1,
    "level-13": 1,
    "0.17.0": 1,
}
"""The number of data directories in each data set."""


class Kept:
    """A recorded data set, with the last responses of the cluster that wrote it."""

    def __init__(self, name: str) -> None:
        self.directory = HERE / name
        self.expected: dict[str, Any] = read(self.directory / "expected.json.xz")
        self.keys = {item["key"]: item for item in self.expected["keys"]}
        self.revision: int = self.expected["info"]["store"]["revision"]


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Parametrize the tests over each data set and, where they use a node, over each member."""
    if "node" in metafunc.fixturenames:
        places = [
            pytest.param(
                name,
                number,
                id=f"{name}-Node-{number + 1}",
                marks=marks_of(name, older=pytest.mark.long),
            )
            for name, size in MEMBERS.items()
            for number in range(size)
        ]
        metafunc.parametrize(("kept", "node"), places, indirect=True, scope="module")
    elif "kept" in metafunc.fixturenames:
        names = [
            pytest.param(name, marks=marks_of(name, older=pytest.mark.long)) for name in MEMBERS
        ]
        metafunc.parametrize("kept", names, indirect=True, scope="module")


@pytest.fixture(scope="module")
def kept(request: pytest.FixtureRequest) -> Kept:
    return Kept(request.param)


def kvorum(*words: str, endpoint: str = "") -> str:
    """Run a command that must succeed and return its output."""
    return CommandLine(endpoint)(*words).out


@pytest.fixture(scope="module")
def nodes(kept: Kept, tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[NodeProcess]]:
    """Start the members on their recorded data directories and original addresses."""
    place = tmp_path_factory.mktemp("kept")
    unpack(kept.directory / "data.tar.xz", place)
    members = kept.expected["members"]["members"]
    first = [member["address"] for member in members if member["id"] == member["address"]]
    cluster = ProcessCluster(place, len(members))
    for node, member in zip(cluster.nodes, members, strict=True):
        node.environ["SELF_ADDRESS"] = member["address"]
        node.environ["OTHER_NODES"] = ",".join(each for each in first if each != member["address"])
        node.environ["DATA_DIR"] = str(place / "data" / member["name"])
    with shipped_ports():
        try:
            cluster.start_all()
            yield cluster.nodes
        finally:
            cluster.close()


@pytest.fixture(scope="module")
def node(nodes: list[NodeProcess], request: pytest.FixtureRequest) -> NodeProcess:
    one: NodeProcess = nodes[request.param]
    return one


def without(answer: dict[str, Any], *names: str) -> dict[str, Any]:
    return {name: value for name, value in answer.items() if name not in names}


def test_every_key_is_there_with_its_revisions_version_and_lease(
    kept: Kept, node: NodeProcess
) -> None:
    found = all_keys(node)
    for key, item in kept.keys.items():
        assert found[key] | item == found[key], key  # Newer programs may add fields.
    assert found.keys() == kept.keys.keys()


def test_every_member_has_its_id_name_and_role(kept: Kept, node: NodeProcess) -> None:
    then, now = kept.expected["members"], ask(node, "/cluster/members")
    assert (now["clusterId"], now["isJoint"]) == (then["clusterId"], False)
    lasting = ("id", "name", "address", "role")
    described = [
        [[member[name] for name in lasting] for member in response["members"]]
        for response in (then, now)
    ]
    assert described[0] == described[1]


def test_every_lease_keeps_its_remaining_ttl_and_keys(kept: Kept, node: NodeProcess) -> None:
    """Log time stops without a leader, so a one-day lease survives however old the data is."""
    then = {lease["id"]: lease for lease in kept.expected["leases"]["leases"]}
    now = {lease["id"]: lease for lease in ask(node, "/leases")["leases"]}
    assert now.keys() == then.keys()
    for name, lease in now.items():
        assert (lease["ttlSeconds"], lease["keyCount"]) == (86400, then[name]["keyCount"])
        assert then[name]["remainingSeconds"] - 3600 < lease["remainingSeconds"] <= 86400
        shown = ask(node, f"/leases/{name}?keys=true")["keys"]
        assert shown == [key for key, item in kept.keys.items() if item.get("lease") == name]


def test_the_lock_has_its_holder(kept: Kept, node: NodeProcess) -> None:
    then, now = kept.expected["locks"], ask(node, "/locks/job")
    assert now["holder"] | then["holder"] == now["holder"]
    assert now["queue"] == []


def test_a_request_that_was_applied_is_not_applied_again(kept: Kept, node: NodeProcess) -> None:
    then = kept.expected["command"]["info"]
    assert ask(node, "/command/release-1")["info"] | then == ask(node, "/command/release-1")["info"]
    again = node.request(
        "PUT", "/key/idem", json={"value": 1}, headers={"Idempotency-Key": "release-1"}
    )
    assert (again.status_code, again.json()["revision"]) == (200, then["revision"])
    assert ask(node, "/key/idem")["modRevision"] == kept.keys["idem"]["modRevision"]


def test_history_can_be_watched_from_its_first_revision(kept: Kept, node: NodeProcess) -> None:
    """Replaying the changes in order reproduces the stored keys."""
    last, compacted = kept.revision, kept.expected["info"]["store"]["compactedRevision"]
    made: dict[str, Any] = {}
    revisions = []
    with (
        Client(f"http://{node.environ['REST_ADDRESS']}") as client,
        client.watch(prefix="", from_revision=compacted + 1) as changes,
    ):
        for change in itertools.takewhile(lambda change: change.revision <= last, changes):
            revisions.append(change.revision)
            for event in change.events:
                made[event.key] = event.item and event.item.mod_revision
            if change.revision == last:
                break
    assert revisions == list(range(revisions[0], last + 1))
    assert revisions[0] in (compacted + 1, 2), "at revision 1 nothing needs to have changed"
    there = {key: revision for key, revision in made.items() if revision}
    stored = {key: item["modRevision"] for key, item in kept.keys.items()}
    assert there == {key: revision for key, revision in stored.items() if revision > compacted}


def test_times_authors_and_retained_histories_are_kept(kept: Kept, node: NodeProcess) -> None:
    """They are recorded from format level 10 on. Older revisions do not get a time later."""
    found = histories(node)
    found["changes"][""] = [c for c in found["changes"][""] if c["revision"] <= kept.revision]
    if "histories" in kept.expected:
        for changes in kept.expected["histories"]["changes"].values():
            for change in changes:  # Below format level 11, each revision is a changeset.
                change.setdefault("changeset", change["revision"])
                change.setdefault("message", None)
        assert found == kept.expected["histories"]
    else:
        assert {(change["timeMs"], change["author"]) for change in found["changes"][""]} == {
            (None, None)
        }


def test_a_new_write_gets_the_next_revision(kept: Kept, node: NodeProcess) -> None:
    """The key is deleted again, because other tests share the cluster."""
    before = ask(node, "/key/idem")["revision"]
    written = node.put("today", 1)
    assert (written.status_code, written.json()["revision"]) == (200, before + 1), written.text
    assert before >= kept.revision
    assert node.request("DELETE", "/key/today").json()["revision"] == before + 2


def test_the_format_level_rises_to_the_newest(kept: Kept, node: NodeProcess) -> None:
    assert kept.expected["info"]["store"].get("formatLevel", FIRST_LEVEL) <= level(node)
    eventually("the level has risen", lambda: level(node) == NEWEST_LEVEL)


def test_wal_dump_and_snapshot_status_read_the_data(kept: Kept, tmp_path: Path) -> None:
    """Only some members have the end of the log. Identical snapshots have the same name."""
    data = unpack(kept.directory / "data.tar.xz", tmp_path) / "data"
    dumped = [kvorum("wal-dump", str(member)) for member in data.iterdir()]
    assert any("after/0" in each for each in dumped), dumped[0][-2000:]
    for snapshot in {file.name: file for file in data.glob("*/snapshots/*.snap")}.values():
        status = json.loads(kvorum("snapshot", "status", str(snapshot), "-o", "json"))
        assert status["clusterId"] == kept.expected["members"]["clusterId"]


def test_the_data_directories_can_be_restored_as_backups(kept: Kept, tmp_path: Path) -> None:
    """Only some members have the end of the log."""
    data = unpack(kept.directory / "data.tar.xz", tmp_path) / "data"
    newest = max(
        data.iterdir(),
        key=lambda member: offline("snapshot", "status", str(member), "-o", "json").json["index"],
    )
    with closing(NodeProcess(tmp_path)) as node:
        node.environ["DATA_DIR"] = str(tmp_path / "restored")
        offline(
            *("snapshot", "restore", str(newest), "--data-dir", node.environ["DATA_DIR"]),
            *("--self-id", "Node-1", "--self-address", node.environ["SELF_ADDRESS"]),
            *("--other-nodes", ""),
        )
        node.start()
        found = all_keys(node)
    assert found.keys() == kept.keys.keys()
    assert all(found[key] | item == found[key] for key, item in kept.keys.items())


def test_the_backup_can_be_restored(kept: Kept, tmp_path: Path) -> None:
    backup = decompress(kept.directory / "backup.snapshot.xz", tmp_path)
    status = json.loads(kvorum("snapshot", "status", str(backup), "-o", "json"))
    assert status["keys"] == len(kept.keys)
    node = NodeProcess(tmp_path)
    node.environ["DATA_DIR"] = str(tmp_path / "restored")
    kvorum(
        *("snapshot", "restore", str(backup), "--data-dir", node.environ["DATA_DIR"]),
        *("--self-id", "Node-1", "--self-address", node.environ["SELF_ADDRESS"]),
        *("--other-nodes", ""),
    )
    try:
        node.start()
        found = all_keys(node)
        assert found.keys() == kept.keys.keys()
        assert all(found[key] | item == found[key] for key, item in kept.keys.items())
        assert (
            ask(node, "/locks/job")["holder"]["token"] == kept.expected["locks"]["holder"]["token"]
        )
    finally:
        node.close()


def test_users_roles_and_tokens_are_in_the_backup(tmp_path: Path) -> None:
    backup = decompress(HERE / "0.3.0" / "backup.snapshot.xz", tmp_path)
    table = load_backup(OsFileSystem(), backup, lambda _done, _total: None).machine.users
    assert table.mode is Mode.OPTIONAL
    assert {user.name: user.roles for user in table.users.values()} == {
        "root": ("root",),
        "ann": ("jobs", "kvorum:backup"),
        "later": (),
    }
    assert table.roles["jobs"].permissions == (Permission(Access.BOTH, prefix_range(b"jobs/")),)
    assert [secret.digest[0] for secret in table.tokens.by_id[TOKEN_ID].secrets] == [3, 1]


def test_the_export_can_be_imported(kept: Kept, tmp_path: Path) -> None:
    """The export contains all keys except those attached to leases, and those of locks."""
    exported = decompress(kept.directory / "export.jsonl.xz", tmp_path)
    node = NodeProcess(tmp_path)
    try:
        node.start()
        kvorum("import", str(exported), endpoint=f"http://{node.environ['REST_ADDRESS']}")
        found = all_keys(node)
        wanted = {
            key: item
            for key, item in kept.keys.items()
            if "lease" not in item and not key.startswith("_locks/")
        }
        assert found.keys() == wanted.keys()
        for key, item in wanted.items():
            for name in ("value", "valueBase64", "contentType"):
                assert found[key].get(name) == item.get(name), key
    finally:
        node.close()
