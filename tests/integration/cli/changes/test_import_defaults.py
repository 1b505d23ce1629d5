"""What `kvorum import` does with plain text, with a pipe, and behind a proxy for keys only."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from kvorum.client import Client, UnexpectedAnswer, Users
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess

FILES = {
    "a.env": "host=db-2\nuser=bob\nnew=x\n",
    "a.yaml": "{host: db-2, user: bob, new: x}",
    "a.json": '{"host": "db-2", "user": "bob", "new": "x"}',
}


@pytest.fixture
def client(node: NodeProcess) -> Iterator[Client]:
    with Client(node.url) as connected:
        yield connected


def stored(client: Client, prefix: str) -> dict[str, bytes]:
    return {item.key.removeprefix(prefix): item.raw for item in client.range(prefix=prefix)}


@pytest.mark.parametrize("name", FILES)
@pytest.mark.parametrize("options", [(), ("--replace",)])
def test_plain_text_stays_plain(
    kvorum: CommandLine,
    client: Client,
    own: str,
    tmp_path: Path,
    *,
    name: str,
    options: tuple[str, ...],
) -> None:
    kvorum("put", f"{own}host", "db-1", "--content-type", "text/plain")
    kvorum("put", f"{own}user", "ann")
    (tmp_path / name).write_text(FILES[name])
    words = ("import", str(tmp_path / name), "--prefix", own, *options)
    kvorum(*words)
    assert stored(client, own) == {"host": b"db-2", "user": b'"bob"', "new": b'"x"'}
    assert client.get(f"{own}host").content_type == "text/plain"
    assert f"{own}host" not in kvorum(*words, "--dry-run").out


def test_an_export_keeps_the_encoding_that_it_states(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    kvorum("put", f"{own}host", "db-1")
    exported = kvorum("export", "--prefix", own).raw
    kvorum("put", f"{own}host", "db-2", "--raw")
    kvorum("import", "-", stdin=exported)
    assert stored(client, own) == {"host": b'"db-1"'}


@pytest.mark.parametrize(
    ("form", "text"),
    [("jsonl", '{"key": "a", "value": 2}\n'), ("env", "a=2"), ("yaml", "a: 2"), ("toml", "a = 2")],
)
def test_a_pipe_without_an_end_mark_replaces_nothing(
    kvorum: CommandLine, client: Client, own: str, form: str, text: str
) -> None:
    for key in "ab":
        client.put(own + key, 1)
    words = ("import", "-", "--format", form, "--prefix", own, "--replace")
    for options in ((), ("--dry-run",)):
        assert "no end mark" in kvorum(*words, *options, stdin=text.encode(), code=2).err
    assert stored(client, own) == {"a": b"1", "b": b"1"}
    kvorum(*words, redirected=text.encode())
    assert list(stored(client, own)) == ["a"]


def test_json_in_a_pipe_replaces_keys_only_if_it_is_whole(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    for key in "ab":
        client.put(own + key, 1)
    lines = kvorum("export", "--prefix", own, "--format", "json").raw.splitlines(keepends=True)
    client.put(f"{own}c", 1)
    words = ("import", "-", "--format", "json", "--only", own, "--replace")
    for count in range(len(lines)):
        kvorum(*words, stdin=b"".join(lines[:count]), code=1)
    assert list(stored(client, own)) == ["a", "b", "c"]
    kvorum(*words, stdin=b"".join(lines))
    assert list(stored(client, own)) == ["a", "b"]


def test_previews_and_rollbacks_work_without_the_route_for_users(
    kvorum: CommandLine, client: Client, own: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def not_routed(_users: Users) -> None:
        raise UnexpectedAnswer("the proxy returned HTTP 404")

    monkeypatch.setattr(Users, "me", not_routed)
    before = client.put(f"{own}old", 1).revision
    words = ("import", "-", "--format", "json", "--prefix", own, "--replace")
    file = json.dumps({"host": "db"}).encode()
    assert f"{own}old" in kvorum(*words, "--dry-run", stdin=file).out
    kvorum(*words, stdin=file)
    kvorum("rollback", "--prefix", own, "--to", str(before), "--yes")
    assert stored(client, own) == {"old": b"1"}
