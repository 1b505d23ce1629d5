"""`kvorum revert`, messages, and the previews of a deploy, against a real node."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from kvorum.cli.changes import revert
from kvorum.cli.stdio import Exit
from kvorum.client import Client, KeptKey
from kvorum.client.errors import Compacted, Conflict, RevertIncomplete, Unavailable
from kvorum.client.tool_client import ToolClient
from kvorum.client.txn import delete, put
from kvorum.client.wire import revert_calls
from tests.support.cli.command_line import TIMEOUT_S, CommandLine, pasted
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port


@pytest.fixture
def client(node: NodeProcess) -> Iterator[Client]:
    with Client(node.url, timeout_s=TIMEOUT_S) as client:
        yield client


def values(client: Client, prefix: str) -> dict[str, object]:
    return {item.key.removeprefix(prefix): item.value for item in client.range(prefix=prefix)}


def test_it_previews_asks_and_can_be_reverted(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    client.batch(put(own + name, 1) for name in "abc")
    operations = [put(f"{own}a", 2), put(f"{own}b", 2), delete(f"{own}c"), put(f"{own}d", 2)]
    number = str(client.batch(operations, message="deploy").revision)
    client.put(f"{own}b", 3)
    deployed = values(client, own)
    assert kvorum("revert", number, "--dry-run", "--values").lines == [
        f"+ {own}c: 1",
        f"~ {own}a: 2 -> 1",
        f"- {own}d: 2",
        f"! {own}b: kept, because it was changed since by (anonymous)",
        f"would revert changeset {number} (deploy): 1 added, 1 changed, 1 deleted, 1 left alone",
    ]
    preview = kvorum("revert", number, "--dry-run", "-o", "json").json
    assert "Revert 3 keys of" in kvorum("revert", number, typed="n\n", code=Exit.FAILED).err
    assert values(client, own) == deployed

    done = kvorum("revert", number, "--yes", "-o", "json", typed="").json
    assert (done["changes"], done["kept"]) == (preview["changes"], preview["kept"])
    assert values(client, own) == {"a": 1, "b": 3, "c": 1}
    assert "can be reverted" in kvorum("revert", number, code=Exit.CONFLICT).err
    kvorum(*pasted(done["undo"]))
    assert values(client, own) == deployed


def test_a_partly_compacted_changeset_is_marked(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    deploy = client.changeset("deploy")
    for name in "abc":
        client.put(own + name, 1, changeset=deploy)
    client.put(f"{own}d", 1)
    kvorum("compact", str(deploy.number))
    words = ("history", "--prefix", own, "--changesets")
    listed = kvorum(*words, "-o", "json").json["changesets"]
    assert [(each["added"], each["complete"]) for each in listed] == [(1, True), (2, False)]
    assert "2 keys: 2 added (incomplete: its start is compacted)" in kvorum(*words).out


def test_reverts_stack_and_a_repeated_one_changes_nothing(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    first, second = (str(client.put(f"{own}a", value).revision) for value in (1, 2))
    kvorum("revert", first, code=Exit.CONFLICT)
    kvorum("revert", second)
    kvorum("revert", first)
    assert values(client, own) == {}
    assert kvorum("revert", first).out.startswith("nothing to change")


def test_a_compacted_changeset_changes_nothing(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    number = client.put(f"{own}a", 1).revision
    client.cluster.compact(client.put(f"{own}b", 1).revision)
    assert "Nothing was changed" in kvorum("revert", str(number), code=Exit.FAILED).err


def test_an_undo_that_is_lost_with_the_output_goes_to_stderr(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    client.put(f"{own}a", 1)
    words = ["import", "-", "--format", "json", "--prefix", own, "--replace"]
    with Path("/dev/full").open("wb") as full_disk:
        ran = subprocess.run(
            [sys.executable, "-m", "kvorum.cli.main", *words],
            env={**os.environ, **kvorum.environ},
            input='{"a": 2}',
            stdout=full_disk,
            stderr=subprocess.PIPE,
            text=True,
            timeout=TIMEOUT_S,
            check=False,
        )
    assert ran.returncode == Exit.FAILED
    assert f"To undo it: kvorum revert {client.get(own + 'a').mod_revision}" in ran.stderr


def test_a_reused_request_id_gets_no_advice_to_repeat_it(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    client.put(f"{own}a", 1, request_id=own)
    error = kvorum("del", "--prefix", own, "--request-id", own, code=Exit.FAILED).err
    assert "its own ID" in error
    assert "To finish it" not in error


def test_the_client_reverts_in_one_changeset(client: Client, own: str) -> None:
    deploy = client.changeset()
    for first in (0, 500):
        client.batch((put(f"{own}{first + at}", 1) for at in range(500)), changeset=deploy)
    client.put(f"{own}7", 2)
    done = client.revert(deploy.number, message="no")
    assert (done.reverted, done.kept) == (999, (KeptKey(f"{own}7", "anonymous", None),))
    assert [change.message for change in client.history(changeset=done.changeset)] == ["no"] * 999
    with pytest.raises(Conflict):
        client.revert(deploy.number)


@pytest.fixture
def erased_halfway(client: Client, own: str, monkeypatch: pytest.MonkeyPatch) -> int:
    """Return a changeset of 1,000 new keys, which is erased after the first step of its revert."""
    deploy = client.changeset()
    for first in (0, 500):
        client.batch((put(f"{own}{first + at}", 1) for at in range(500)), changeset=deploy)
    step = revert_calls.step

    def erase_before_the_second(number: int, cursor: str) -> object:
        if client.count(prefix=own) < 1000:
            client.retention.forget(f"{own}0")
        return step(number, cursor)

    monkeypatch.setattr(revert_calls, "step", erase_before_the_second)
    return deploy.number


def test_an_error_after_a_write_does_not_deny_it(
    client: Client, own: str, erased_halfway: int
) -> None:
    with pytest.raises(RevertIncomplete, match=r"reverted 512 keys.*cannot be finished") as raised:
        client.revert(erased_halfway)
    assert isinstance(raised.value.__cause__, Compacted)
    assert (raised.value.reverted, client.count(prefix=own)) == (512, 488)
    assert raised.value.changeset > erased_halfway


def test_a_revert_that_cannot_be_finished_gets_no_advice_to_repeat_it(
    kvorum: CommandLine, erased_halfway: int
) -> None:
    error = json.loads(kvorum("revert", str(erased_halfway), "-o", "json", code=Exit.FAILED).err)
    assert (error["applied"], error["finish"]) == (512, None)


def test_only_a_key_that_cannot_be_restored_makes_it_exit_with_4(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    lease = kvorum("lease", "grant", "1h", "-o", "raw").out.strip()
    client.put(f"{own}ttl", 1, ttl_s=3600)
    client.put(f"{own}lock/{lease}", 1, lease=lease)
    number = str(client.delete_range(prefix=own).revision)
    lock_line = f"! {own}lock/{lease}: left alone, because it belongs to a lock or an election"
    assert lock_line in kvorum("revert", number).lines
    assert kvorum("revert", number).lines[-1].startswith("nothing to change: 1 key of")
    assert client.get(f"{own}ttl").lease

    client.put(f"{own}leased", 1, lease=lease)
    number = str(client.delete_range(prefix=own).revision)
    client.leases.revoke(lease)
    kvorum("revert", number, "--dry-run", code=Exit.CONFLICT)
    done = kvorum("revert", number, "-o", "json", code=Exit.CONFLICT).json
    assert (done["leaseEnded"], values(client, own)) == ([f"{own}leased"], {"ttl": 1})


def test_it_writes_no_key_that_its_preview_has_kept(
    kvorum: CommandLine, client: Client, own: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    number = str(client.batch(put(own + name, 1) for name in "ab").revision)
    client.put(f"{own}b", 2)
    monkeypatch.setattr(revert, "confirm", lambda *_: client.put(f"{own}b", 1))
    kvorum("revert", number, typed="")
    assert values(client, own) == {"b": 1}


@pytest.mark.parametrize(
    "line",
    [
        *("put @a 2", "cas @a 1 2", "increment @a", "txn", "del @a", "del @a @b", "del --prefix @"),
        *("lease revoke LEASE", "import - --batch 1", "import - --only @ --replace"),
        *("rollback --prefix @ --to BEFORE", "revert LAST"),
    ],
)
def test_every_writing_command_is_one_changeset_with_its_message(
    kvorum: CommandLine, client: Client, own: str, line: str
) -> None:
    lease = kvorum("lease", "grant", "1h", "-o", "raw").out.strip()
    client.put(f"{own}b", 1, lease=lease)
    last = client.put(f"{own}a", 1).revision
    for word, value in {"@": own, "LEASE": lease, "BEFORE": last - 1, "LAST": last}.items():
        line = line.replace(word, str(value))
    entries = "\n".join(json.dumps({"key": own + name, "value": 2}) for name in "ac")
    stdin = f"put {own}a 2" if line == "txn" else entries
    kvorum(*line.split(), "-m", "why", redirected=stdin.encode())
    changes = [change for change in client.history(prefix=own) if change.revision > last]
    assert {(change.changeset, change.message) for change in changes} == {(last + 1, "why")}


@pytest.mark.parametrize("between", ["nothing", "revert", "edit"])
def test_a_repeated_replacement_continues_its_changeset(
    kvorum: CommandLine, client: Client, own: str, tmp_path: Path, between: str
) -> None:
    file = tmp_path / "settings.json"
    file.write_text(json.dumps({f"k{number}": number for number in range(600)}))
    before = client.put(f"{own}old", 1).revision
    words = ("import", str(file), "--prefix", own, "--replace")
    send = ToolClient.batch

    def send_only_the_first(self: ToolClient, *arguments: object, **options: object) -> object:
        if client.count(prefix=own) > 1:
            raise Unavailable("no leader")
        return send(self, *arguments, **options)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ToolClient, "batch", send_only_the_first)
        kvorum(*words, code=Exit.FAILED)
    if between == "revert":
        client.revert(before + 1)
    elif between == "edit":
        file.write_text(file.read_text() + "\n")
    ran = kvorum(*words)
    assert client.count(prefix=own) == 600
    assert list(tmp_path.glob("settings*")) == [file]
    assert (f" revert {before + 1}" in ran.out + ran.err) == (between == "nothing")
    if between == "nothing":
        client.revert(before + 1)
        assert values(client, own) == {"old": 1}


@pytest.mark.parametrize("options", [(), ("--replace",)])
def test_the_exit_code_of_a_dry_run_shows_drift(
    kvorum: CommandLine, nobody: CommandLine, own: str, options: tuple[str, ...]
) -> None:
    words, file = ("import", "-", "--format", "env", "--prefix", own, *options), b"A=1"
    kvorum(*words, "--exit-code", redirected=file, code=Exit.USAGE)
    check = (*words, "--dry-run", "--exit-code")
    kvorum(*check, redirected=file, code=Exit.CONFLICT)
    kvorum(*words, redirected=file)
    kvorum(*check, redirected=file)
    nobody(*check, "--timeout", "1s", redirected=file, code=Exit.UNAVAILABLE)


def test_previews_name_other_authors_first(tmp_path: Path) -> None:
    with closing(NodeProcess(tmp_path)) as node:
        node.start()
        users = {name: CommandLine(node.url) for name in ("ann", "ci")}
        with Client(node.url, timeout_s=TIMEOUT_S) as root:
            root.users.add("root", "the password of root", roles=["root"])
            root.users.roles.add("app")
            root.users.roles.grant("app", "both", prefix="app/")
            for name, command_line in users.items():
                root.users.add(name, None, roles=["app"])
                (tmp_path / name).write_text(root.users.tokens.create("t", user=name).text)
                command_line.environ["KVORUM_TOKEN_FILE"] = str(tmp_path / name)
            root.users.set_mode("on", root_password="the password of root")
        ann, ci = users.values()
        words = ("import", "-", "--format", "env", "--prefix", "app/")
        first = pasted(ci(*words, "-o", "json", stdin=b"A=1\nB=1").json["undo"])[1]
        second = pasted(ci(*words, "-o", "json", stdin=b"A=2\nB=2").json["undo"])[1]
        ann("put", "app/B", "3")
        expected = ["~ app/B  (changed by ann)", "~ app/A"]
        for options in ((), ("--replace",)):
            assert ci(*words, *options, "--dry-run", redirected=b"A=4\nB=4").lines[:2] == expected
        assert ci("rollback", "--prefix", "app/", "--to", first, "--dry-run").lines[:2] == expected
        assert "! app/B: kept, because it was changed since by ann" in ci("revert", second).lines


def test_a_replacement_from_etcd_shows_and_counts_its_deletes(
    kvorum: CommandLine, client: Client, own: str, tmp_path: Path
) -> None:
    with closing(NodeProcess(tmp_path)) as etcd:
        address = etcd.environ["ETCD_ADDRESS"] = f"localhost:{free_port()}"
        etcd.start()
        CommandLine(etcd.url)("put", f"{own}new", "1")
        CommandLine(etcd.url)("put", f"{own}both", "2")
        client.put(f"{own}ours", 1)
        client.put(f"{own}both", 1)
        words = ("import", "--from-etcd", address, "--once")
        assert "--only PREFIX" in kvorum(*words, code=Exit.FAILED).err
        words += ("--only", own, "--replace")
        preview = [
            f"~ {own}both",
            f"- {own}ours",
            "would write 2 keys, and delete 1 that etcd lacks",
        ]
        assert kvorum(*words, "--dry-run").lines == preview
        assert preview[0] in kvorum(*words, typed="n\n", code=Exit.FAILED).err
        assert values(client, own) == {"both": 1, "ours": 1}
        ran = kvorum(*words)
    assert "deleted 1 key that etcd does not have" in ran.out
    kvorum(*pasted(ran.err.partition("To undo it: ")[2].splitlines()[0]))
    assert values(client, own) == {"both": 1, "ours": 1}


@pytest.mark.parametrize("output", ["text", "json"])
def test_a_command_that_outgrows_the_history_withdraws_its_undo(
    tmp_path: Path, output: str
) -> None:
    with closing(NodeProcess(tmp_path)) as node:
        node.environ |= {"HISTORY_BYTES_MAX": str(1 << 20), "HISTORY_AGE_S_MIN": "0"}
        node.start()
        entries = "\n".join(json.dumps({"key": "a", "value": f"{n}" * 200_000}) for n in range(10))
        options = ("-o", "json") if output == "json" else ()
        ran = CommandLine(node.url)("import", "-", "--batch", "1", *options, stdin=entries.encode())
    if output == "json":
        assert ran.json["undo"] is None
        assert "can no longer be reverted" in ran.json["undoWarning"]
    else:
        assert "can no longer be reverted" in ran.err.partition("To undo it: ")[2]
