"""`kvorum retention`, and what `history` and `rollback` do with it, on a real node."""

import json
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime

import httpx
import pytest

from kvorum.client import AsyncClient, Client
from kvorum.client.txn import put
from tests.support.cli.command_line import CommandLine, pasted
from tests.support.processes.nodes import NodeProcess
from tests.support.wait import eventually

SECRET = "the-leaked-password"


@dataclass
class Settings:
    password: str


@pytest.fixture
def client(node: NodeProcess) -> Iterator[Client]:
    with Client(node.url) as client:
        yield client
        for item in client.retention.list():
            client.retention.remove(item.prefix)
        client.delete_range(prefix="_mirrors/")  # Tests of exports count the node's internal keys.


def compact(client: Client) -> None:
    client.cluster.compact(client.put("elsewhere", 1).revision)


def follow(kvorum: CommandLine, message: str) -> str:
    """Run the last line of commands in a message, and return the output of its last command."""
    commands = message[message.rindex(": kvorum ") + 2 :].splitlines()[0]
    for command in commands.split(" && "):
        message = kvorum(*shlex.split(command)[1:]).out
    return message


def limits(client: Client) -> list[tuple[int | None, int]]:
    return [(item.age_seconds_max, item.bytes_max) for item in client.retention.list()]


@pytest.mark.parametrize("selection", ["history KEY", "rollback --prefix FOLDER --to 1"])
def test_the_advised_command_makes_the_history_last(
    kvorum: CommandLine, client: Client, own: str, selection: str
) -> None:
    folder, key = f"{own}it's/", f"{own}it's/rate"
    client.put(key, 1)
    client.put(key, 2)
    compact(client)
    words = [{"KEY": key, "FOLDER": folder}.get(word, word) for word in selection.split()]
    advice, _ = kvorum.shown(*words)
    assert "reaches back to revision" in advice
    assert f"keeping the history of {folder} since" in follow(kvorum, advice)

    good = client.put(key, 3).revision
    client.put(key, 4)
    compact(client)
    listed = kvorum("history", key).out
    assert (listed.count("(anonymous)"), "retention set" in listed) == (2, False)
    assert f"select each separately: {folder}" in kvorum("history", "--prefix", own).out
    done = kvorum("rollback", "--prefix", folder, "--to", str(good))
    assert client.value(key) == 3
    compact(client)
    follow(kvorum, done.out)
    assert client.value(key) == 4


def test_the_advice_for_a_key_avoids_a_retained_neighbour(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    kvorum("retention", "set", f"{own}settings/")
    compact(client)
    assert f"history of {own}name since" in follow(kvorum, kvorum("history", f"{own}name").out)
    assert "retention set" not in kvorum("history", "--prefix", "_locks/").out


def test_a_large_import_is_undone_after_a_compaction(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    kvorum("retention", "set", own)
    client.batch(put(f"{own}old{number}", number) for number in range(300))
    before = [(item.key, item.raw) for item in client.range(prefix=own)]
    file = json.dumps(dict.fromkeys(range(1200), 1)).encode()
    done = kvorum("import", "-", "--format", "json", "--prefix", own, "--replace", stdin=file)
    compact(client)
    follow(kvorum, done.err)
    assert [(item.key, item.raw) for item in client.range(prefix=own)] == before


def test_an_omitted_limit_keeps_its_value(kvorum: CommandLine, client: Client, own: str) -> None:
    kvorum("retention", "set", own, "--dry-run")
    assert limits(client) == []
    kvorum("retention", "set", own, "--bytes", "1MiB")
    assert limits(client) == [(365 * 86_400, 1 << 20)]
    kvorum("retention", "set", own, "--age", "unlimited")
    kvorum("retention", "set", own, "--bytes", "2MiB")
    assert limits(client) == [(None, 2 << 20)]
    assert kvorum("retention", "list").lines[1].split()[:4] == [own, "unlimited", "2.0", "MiB"]
    assert f"history of {own}: since revision" in kvorum("status", "--once").out
    assert kvorum("status", "-o", "json").json["retention"][0]["bytesMax"] == 2 << 20
    assert own in kvorum("retention", "set", f"{own}inner/", code=4).err


@pytest.mark.parametrize("command", ["set @ --bytes 1KiB", "remove @", "forget @a"])
def test_a_loss_is_shown_first_and_needs_a_yes(
    kvorum: CommandLine, client: Client, own: str, command: str
) -> None:
    kvorum("retention", "set", own)
    for number in range(20):
        client.put(f"{own}a", number)
    words = ["retention", *command.replace("@", own).split()]
    assert "of 20 retained changes" in kvorum(*words, "--dry-run").out
    assert "of 20 retained changes" in kvorum(*words, typed="\n", code=1).err
    lost = kvorum(*words, "--dry-run", "-o", "json").json["discards"]["changes"]
    assert [item.changes for item in client.retention.list()] == [20]
    kvorum(*words, typed="y\n")
    assert sum(item.changes for item in client.retention.list()) == 20 - lost < 20


@pytest.mark.parametrize("is_deleted", [False, True])
def test_the_printed_commands_erase_a_retired_copy(
    kvorum: CommandLine, client: Client, own: str, is_deleted: bool
) -> None:
    def copied(release: str) -> bytes:
        parts = client.range(prefix=f"_mirrors/{own}@shop/copy/{release}/")
        return b"".join(part.raw for part in parts)

    key = f"{own}password"
    kvorum("retention", "set", own)
    runs = ("v1", Settings, SECRET), ("v1", dict[str, str], "fresh"), ("v2", Settings, "fresh")
    for release, kind, password in runs:
        client.put(key, password)
        with client.mirror(own, type=kind, application=("shop", release)):
            eventually("it has a copy", lambda r=release, p=password: p.encode() in copied(r))
    if is_deleted:
        client.delete(key)

    forget = "retention", "forget", key, "--yes"
    copies = kvorum(*forget, "--dry-run", "-o", "json", code=1).json["copies"]
    assert sorted((copy["release"], copy["isCurrent"]) for copy in copies) == [
        ("v1", False),
        ("v1", not is_deleted),
        ("v2", not is_deleted),
    ]
    deletion = next(copy["delete"] for copy in copies if not copy["isCurrent"])
    assert deletion in kvorum(*forget, code=1).out
    assert "a past value" not in follow(kvorum, f": {deletion}")
    assert [bool(copied("v1")), bool(copied("v2"))] == [not is_deleted] * 2
    changes = [*client.history(), *client.history(prefix=own)]
    items = [*client.range(), *(side for each in changes for side in (each.old, each.new) if side)]
    assert [item.key for item in items if SECRET.encode() in item.raw] == []


def test_a_misspelt_key_erases_nothing(kvorum: CommandLine, client: Client, own: str) -> None:
    client.put(f"{own}password", SECRET)
    client.delete(f"{own}password")
    assert "Check its name" in kvorum("retention", "forget", f"{own}pasword", "--yes", code=3).err
    assert "not a prefix" in kvorum("retention", "forget", own, code=3).err
    assert len(list(client.history(f"{own}password"))) == 2
    kvorum("retention", "forget", f"{own}password", "--yes")
    assert list(client.history(f"{own}password")) == []


async def test_the_client_lists_changes_with_their_stamps(node: NodeProcess, own: str) -> None:
    async with AsyncClient(node.url) as client:
        before = datetime.now(UTC).replace(microsecond=0)
        await client.batch(put(f"{own}{number}", number) for number in range(500))
        await client.batch(put(f"{own}{number}", "new") for number in range(500))
        deleted = await client.delete(f"{own}7")
        history = client.history(prefix=own, keys_only=True)
        assert len([change async for change in history]) == 1001
        assert history.oldest_revision < deleted.revision - 2
        last, earlier = [change async for change in client.history(f"{own}7", limit=2)]
    assert (last.revision, last.old.value, last.new) == (deleted.revision, "new", None)
    assert (earlier.old.value, earlier.author, earlier.user) == (7, "anonymous", None)
    assert before <= earlier.time <= last.time <= datetime.now(UTC)


@pytest.mark.parametrize("start", ["-old", "a b", "it's", '"$HOME"', "a\tb", "`id`", "é\\"])
def test_the_command_that_status_advises_raises_the_budget(
    kvorum: CommandLine, client: Client, own: str, start: str
) -> None:
    prefix = start + own
    client.retention.set(prefix, bytes_max=1024)
    client.put(f"{prefix}key", "x" * 1024)
    client.delete(f"{prefix}key")
    [command] = re.findall("raise it with `(.*?)`", kvorum("status", code=4).out)
    kvorum(*pasted(command.replace("SIZE", "1MiB")))
    assert [(item.prefix, item.bytes_max) for item in client.retention.list()] == [
        (prefix, 1 << 20)
    ]


def test_a_large_budget_gets_a_warning(kvorum: CommandLine, client: Client) -> None:
    words = "retention", "set", "shop/"
    warning = "retention budgets reserve 1.0 GiB, more than half of the quota"
    assert kvorum(*words, "--bytes=1GiB", "--dry-run").err == ""
    assert f"warning: {warning}" in kvorum(*words, "--bytes=1025MiB").err
    [listed] = kvorum(*words, "--bytes=1025MiB", "-o", "json").json["warnings"]
    assert listed.startswith(warning)
    assert len(client.retention.list()) == 1


def test_a_pattern_is_not_retained(kvorum: CommandLine, client: Client) -> None:
    with pytest.raises(SystemExit):
        kvorum("retention", "set", "shop/*/")
    client.retention.set("shop/*/", bytes_max=1 << 20)
    kvorum("retention", "remove", "shop/*/", "--yes")
    assert not client.retention.list()


@pytest.mark.parametrize("line", ["forget {own}a", "remove {own}", "set {own} --bytes 1KiB"])
def test_a_script_discards_history_only_with_yes(
    kvorum: CommandLine, client: Client, own: str, line: str
) -> None:
    client.retention.set(own, bytes_max=1 << 20)
    for number in range(9):
        client.put(f"{own}a", number)
    words = "retention", *line.format(own=own).split()
    assert "--yes" in kvorum(*words, code=2).err
    assert [item.changes for item in client.retention.list()] == [9]
    kvorum(*words, "--yes")
    assert [item.changes for item in client.retention.list()] != [9]


def test_forget_names_the_routes_that_still_have_the_secret(
    kvorum: CommandLine, client: Client, node: NodeProcess, own: str
) -> None:
    client.put(f"{own}password", SECRET)
    read = httpx.get(f"{node.url}/key/{own}password").json()
    last_index = httpx.get(f"{node.url}/cluster/info").json()["info"]["lastIndex"]
    client.delete(f"{own}password")
    printed = kvorum("retention", "forget", f"{own}password", "--yes").out
    assert SECRET in httpx.get(f"{node.url}/command/{read['requestId']}").text
    assert SECRET in httpx.get(f"{node.url}/cluster/log?from={max(last_index - 5, 1)}").text
    assert "GET /command/ID" in printed
    assert "GET /cluster/log" in printed
