"""Quotas through the command, the Python client and REST, on a real node."""

import json
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import httpx
import pytest

from kvorum.bulk.planning import room
from kvorum.client import Client, Full, NotFound
from kvorum.client.txn import put
from kvorum.util.sizes import size_text
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess

LARGE = "x" * 900


@pytest.fixture
def client(node: NodeProcess) -> Iterator[Client]:
    with Client(node.url) as client:
        yield client
        for item in client.quotas.list():
            client.quotas.remove(item.prefix)
        client.delete_range(prefix="team/")


def test_a_quota_is_set_listed_enforced_and_removed(
    kvorum: CommandLine, client: Client, node: NodeProcess
) -> None:
    client.put("team/a", LARGE)
    assert "cannot grow" in kvorum("quota", "set", "team/", "--bytes", "1KiB").out
    assert kvorum("quota", "list").out.splitlines()[1].split()[0] == "team/"
    (quota,) = client.quotas.list()
    assert (quota.bytes_max, quota.size_bytes, quota.keys) == (1024, 1164, 1)

    with pytest.raises(Full, match=r"'team/'.*1,164 of 1,024 bytes"):
        client.put("team/b", 1)
    rejected = httpx.put(f"{node.url}/key/team/b", json={"value": 1})
    assert (rejected.status_code, rejected.json()["title"]) == (507, "Quota exceeded")
    client.put("team/a", "smaller")

    assert "would remove" in kvorum("quota", "remove", "team/", "--dry-run").out
    assert client.quotas.list()
    kvorum("quota", "remove", "team/")
    client.put("team/b", LARGE)
    with pytest.raises(NotFound, match="has no quota"):
        client.quotas.remove("team/")


def test_setting_a_quota_says_when_the_locks_exceed_it(kvorum: CommandLine, client: Client) -> None:
    with client.lock("team/held", value="x" * 2000):
        roomy = kvorum("quota", "set", "team/", "--bytes", "1MiB").out
        assert (
            roomy == "limited team/ to 1.0 MiB; it has 0 B; its locks and elections have 2.2 KiB\n"
        )
        for options in (["--dry-run"], []):
            tight = kvorum("quota", "set", "team/", "--bytes", "1KiB", *options).out
            assert tight.endswith("have 2.2 KiB, so new ones are rejected\n")
        with pytest.raises(Full):
            client.lock("team/another").acquire()


def test_a_prefix_that_is_probably_a_mistake_gets_no_quota(
    kvorum: CommandLine, client: Client
) -> None:
    kvorum("quota", "set", "team", "--bytes", "1MiB", code=2)
    with pytest.raises(SystemExit):
        kvorum("quota", "set", "teams/*/settings/", "--bytes", "1MiB")
    assert not client.quotas.list()


def test_du_shows_a_folders_quota_and_the_reach_of_its_history(
    kvorum: CommandLine, client: Client
) -> None:
    revision = client.put("team/a", 1).revision
    client.quotas.set("team/", bytes_max=1 << 20)
    rows = json.loads(kvorum("du", "-o", "json").out)["items"]
    (row,) = (row for row in rows if row["name"] == "team/")
    assert row["quotaBytes"] == 1 << 20
    assert row["oldestRevision"] < revision
    assert "1.0 MiB" in kvorum("du").out


@pytest.mark.parametrize("options", [("--batch", "2"), ("--replace",)])
def test_an_import_beyond_a_quota_changes_nothing_and_its_dry_run_says_so(
    kvorum: CommandLine, client: Client, tmp_path: Path, options: tuple[str, ...]
) -> None:
    client.quotas.set("team/", bytes_max=200_000)
    file = tmp_path / "settings.json"
    file.write_text(json.dumps({f"k{number}": "x" * 50 for number in range(700)}))
    arguments = "import", str(file), "--prefix", "team/", *options
    revision = client.put("team/k0", 1).revision

    assert "the prefix 'team/' has no room" in kvorum(*arguments, "--dry-run", code=1).err
    assert "the prefix 'team/' has no room" in kvorum(*arguments, code=1).err
    stored = [(item.key, item.mod_revision) for item in client.range(prefix="team/")]
    assert stored == [("team/k0", revision)]


def test_an_import_that_needs_no_more_space_works_at_the_quota(
    kvorum: CommandLine, client: Client, tmp_path: Path
) -> None:
    client.put("team/a", LARGE)
    client.quotas.set("team/", bytes_max=1200)
    file = tmp_path / "settings.json"
    file.write_text(json.dumps({"a": LARGE.upper()}))
    kvorum("import", str(file), "--prefix", "team/")
    assert client.get("team/a").value == LARGE.upper()


def test_an_import_is_checked_across_requests_and_counts_a_repeated_key_once(
    kvorum: CommandLine, client: Client, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(room, "CHECKED_WRITES_MAX", 2)
    client.quotas.set("team/", bytes_max=4000)
    file = tmp_path / "keys.jsonl"

    def run(names: str, *options: str, code: int) -> None:
        rows = (json.dumps({"key": f"team/{name}", "value": LARGE}) for name in names)
        file.write_text("\n".join(rows))
        kvorum("import", str(file), "--batch", "2", *options, code=code)

    for options in (("--dry-run",), ()):
        run("abcd", *options, code=1)
        assert client.count(prefix="team/") == 0
        run("abcabc", *options, code=0)


def test_both_uses_of_a_quota_are_shown_and_its_locks_are_limited(
    kvorum: CommandLine, client: Client, node: NodeProcess
) -> None:
    client.quotas.set("team/", bytes_max=1200)
    assert "note: the prefix" not in kvorum("status").out
    client.put("team/a", LARGE)
    with client.lock("team/job"):
        assert 256 < client.quotas.list()[0].lock_bytes < 600
    with pytest.raises(Full, match="the locks and elections of the prefix 'team/' have no room"):
        [client.once(f"team/{number}", 1) for number in range(5)]
    (quota,) = client.quotas.list()
    used = size_text(quota.lock_bytes)
    assert f"{used} ({quota.lock_bytes // 12} %)" in kvorum("quota", "list").out
    status = kvorum("status").out
    assert f"quota of team/: 1.2 KiB; keys use 1.1 KiB, locks use {used}" in status
    assert "the prefix 'team/' is at its quota" in status
    metrics = httpx.get(f"{node.url}/metrics").text
    assert f'kvorum_prefix_lock_bytes{{prefix="team/"}} {quota.lock_bytes}' in metrics
    assert 'kvorum_prefix_bytes{prefix="_locks' not in metrics
    client.delete("team/a")
    assert "delete the keys that `once` has left below '_locks/team%2F'" in kvorum("status").out
    client.delete_range(prefix="_locks/team%2F")


def test_a_revert_beyond_a_quota_changes_nothing_and_its_dry_run_says_so(
    kvorum: CommandLine, client: Client
) -> None:
    for first in range(0, 1200, 400):
        client.txn(then=[put(f"team/{number}", 1) for number in range(first, first + 400)])
    deleted = client.delete_range(prefix="team/").revision
    client.quotas.set("team/", bytes_max=200_000)

    for options in (("--dry-run",), ("--yes",)):
        result = kvorum("revert", str(deleted), *options, code=1)
        assert "the prefix 'team/' has no room" in result.err
        assert "+ team/0\n" in result.out
    listed = kvorum("revert", str(deleted), "--dry-run", "-o", "json", code=1)
    assert len(json.loads(listed.out)["changes"]) == 1200
    assert json.loads(listed.err)["kind"] == "full"
    assert client.quotas.list()[0].keys == 0


def test_the_dry_run_of_a_rollback_beyond_a_quota_lists_its_changes_and_fails(
    kvorum: CommandLine, client: Client
) -> None:
    revision = client.put("team/a", LARGE).revision
    client.delete("team/a")
    client.quotas.set("team/", bytes_max=1024)
    arguments = "rollback", "--prefix", "team/", "--to", str(revision), "--dry-run"
    result = kvorum(*arguments, code=1)
    assert "+ team/a\n" in result.out
    assert "the prefix 'team/' has no room" in result.err
    listed = kvorum(*arguments, "-o", "json", code=1)
    assert [change["key"] for change in json.loads(listed.out)["changes"]] == ["team/a"]
    assert json.loads(listed.err)["kind"] == "full"


def test_a_dry_run_in_a_full_store_fails_if_the_import_would(tmp_path: Path) -> None:
    file = tmp_path / "settings.json"
    file.write_text('{"on": false}')
    with closing(NodeProcess(tmp_path)) as node:
        node.start(QUOTA_BYTES=str(1 << 20))
        with Client(node.url) as client:
            client.put("search/a", "x" * 1_000_000)
            with pytest.raises(Full):
                client.put("search/b", "x" * 100_000)
        kvorum, arguments = CommandLine(node.url), ("import", str(file), "--dry-run", "--prefix")
        for options in ((), ("--replace",)):
            assert "the store is full" in kvorum(*arguments, "search/new/", *options, code=1).err
            assert not kvorum(*arguments, "pay/", *options).err
        with Client(node.url) as client, pytest.raises(Full, match="share of the reserve"):
            [client.put(f"pay/{number}", "x" * 5000) for number in range(20)]
        file.write_text(json.dumps({"large": "x" * 5000}))
        assert "share of the reserve" in kvorum(*arguments, "pay/", code=1).err


def test_a_store_that_leases_have_filled_accepts_keys_without_a_folder(tmp_path: Path) -> None:
    file = tmp_path / "settings.json"
    file.write_text('{"on": false}')
    with closing(NodeProcess(tmp_path)) as node:
        node.start(QUOTA_BYTES=str(1 << 20))
        with Client(node.url) as client, httpx.Client(base_url=node.url) as rest:
            for _ in range(100):
                rest.post("/leases", json={"ttlSeconds": 600}).raise_for_status()
            for number in range(50):
                client.put(f"team{number}/a", "x" * 20_000)
            client.put("late/a", "x" * 20_000)  # This one needs the reserve.
            assert "leases" in rest.post("/leases", json={"ttlSeconds": 600}).json()["detail"]
            store = rest.get("/cluster/info").json()["store"]
            assert store["isFull"]
            assert "largestFolder" not in store

            CommandLine(node.url)("import", str(file), "--replace", "--prefix", "flag:")
            assert client.value("flag:on") is False
