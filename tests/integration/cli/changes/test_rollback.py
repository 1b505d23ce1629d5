"""`kvorum history`, `kvorum rollback` and the change sets of imports, against a real node."""

import json
import shlex
import tracemalloc
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from random import Random

import pytest

from kvorum.cli.stdio import Console
from kvorum.client import Client
from kvorum.client.request import Response
from kvorum.client.tool_client import ToolClient
from kvorum.client.txn import delete, put
from kvorum.client.wire import calls
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess
from tests.support.wait import eventually

VALUES = (
    (b"1.10", "application/json"),
    (b"1.1", "application/json"),
    (b"1.1", "text/plain"),
    (b"null", "application/json"),
    (b'{ "b": 12345678901234567890123,\n "a": "\\u00e9" }', "application/json"),
    (b"", "application/octet-stream"),
    (b"false\n", "text/plain; charset=utf-8"),
    (b"\xff\0", "image/png"),
)


@pytest.fixture
def client(node: NodeProcess) -> Iterator[Client]:
    with Client(node.url) as client:
        yield client


@pytest.fixture(autouse=True)
def _in_own_directory(node: NodeProcess, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def state(client: Client, prefix: str) -> dict[str, tuple[bytes, str]]:
    return {item.key: (item.raw, item.content_type) for item in client.range(prefix=prefix)}


def follow(kvorum: CommandLine, message: str) -> str:
    """Run the last command in a message, and return its output."""
    command = message[message.rindex(": kvorum ") + 2 :].splitlines()[0]
    ran = kvorum(*shlex.split(command)[1:])
    return ran.err + ran.out


def fill(client: Client, prefix: str, count: int, value: object) -> int:
    for first in range(0, count, 500):
        numbers = range(first, min(count, first + 500))
        done = client.batch(put(f"{prefix}{number:05}", value) for number in numbers)
    return done.revision


# --- Rollback --------------------------------------------------------------------------------


@pytest.mark.parametrize("seed", range(5))
def test_a_rollback_equals_the_old_state_and_can_be_undone(
    kvorum: CommandLine, client: Client, own: str, seed: int
) -> None:
    random, prefix = Random(seed), f"{own}it's/"
    inside = [prefix + name for name in ("", "a", "a/b", "é ?&", "line\nbreak", "z")]
    keys = [*inside, f"{own}it's", f"{own}it's0"]
    states = {}
    for _ in range(4):
        for _ in range(8):
            chosen = {
                key: random.choice(VALUES) for key in random.sample(keys, random.randint(1, 4))
            }
            done = client.batch(
                delete(key) if random.random() < 0.35 else put(key, raw, content_type=kind)
                for key, (raw, kind) in chosen.items()
            )
            states[done.revision] = state(client, own)
        target, before = random.choice(list(states)), state(client, own)
        expected = {key: value for key, value in before.items() if key not in inside}
        expected |= {key: value for key, value in states[target].items() if key in inside}

        result = kvorum("rollback", "--prefix", prefix, "--to", str(target), "-o", "json").json

        assert state(client, own) == expected
        differing = sorted(key for key in keys if before.get(key) != expected.get(key))
        assert [change["key"] for change in result["changes"]] == differing
        if differing:
            kvorum(*shlex.split(result["undo"])[1:])
            assert state(client, own) == before


def test_the_undo_of_one_key_reaches_the_same_cluster(
    nobody: CommandLine, node: NodeProcess, client: Client, own: str
) -> None:
    key = f"-{own}a"
    before = client.put(f"{key}b", 1).revision
    client.batch([put(key, 2), put(f"{key}b", 2)])
    done = nobody("rollback", "--endpoint", node.url, "--to", str(before), "--", key)
    assert (client.value(key, None), client.value(f"{key}b")) == (None, 2)
    follow(nobody, done.out)
    assert client.value(key) == 2


@pytest.mark.parametrize("selection", ["@b @c @d", "--start @b --end @e"])
@pytest.mark.parametrize("source", ["revision", "time", "backup"])
def test_several_keys_or_a_range(
    kvorum: CommandLine, client: Client, own: str, selection: str, source: str
) -> None:
    good = client.batch(put(own + name, "old") for name in "abcde").revision
    point = {"revision": ("--to", str(good)), "backup": ("--from", "saved")}.get(source)
    if source == "backup":
        kvorum("snapshot", "save", "saved")
    elif source == "time":
        written = next(iter(client.history(f"{own}b"))).time
        point = ("--to", written.isoformat())
        eventually(
            "the clock advances", lambda: datetime.now(UTC) > written + timedelta(seconds=0.01)
        )
    client.batch(put(own + name, "new") for name in "abe")
    client.delete(f"{own}c")
    before = state(client, own)
    done = kvorum("rollback", *selection.replace("@", own).split(), *point)
    assert [item.value for item in client.range(prefix=own)] == ["new", "old", "old", "old", "new"]
    follow(kvorum, done.out)
    assert state(client, own) == before


def test_only_the_named_keys_can_block_a_rollback(
    kvorum: CommandLine, client: Client, own: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    good = client.batch(put(own + name, "old") for name in "ac").revision
    client.put(f"{own}a", "new")
    written = iter("cb")
    monkeypatch.setattr(Console, "confirm", lambda *_: client.put(own + next(written), "other"))
    words = ("rollback", f"{own}a", f"{own}c", f"{own}typo", "--to", str(good))
    assert f"has changed {own}c since" in kvorum(*words, typed="", code=4).err
    assert f"{own}typo exists neither now nor" in kvorum(*words, typed="").err
    assert [item.value for item in client.range(prefix=own)] == ["old", "other", "old"]


@pytest.mark.parametrize("selection", ["", "a --start a", "--prefix a --end b", "--all a"])
def test_a_rollback_needs_one_selection(kvorum: CommandLine, selection: str) -> None:
    assert "exactly one of" in kvorum("rollback", *selection.split(), "--to", "1", code=2).err


def test_only_a_confirmed_rollback_writes(kvorum: CommandLine, client: Client, own: str) -> None:
    words = ("rollback", "--prefix", own, "--to", str(client.put(f"{own}a", "old").revision))
    client.put(f"{own}a", "new")
    assert kvorum(*words, "--dry-run").lines[0] == f"~ {own}a"
    assert f"~ {own}a\nRoll back 1 key?" in kvorum(*words, typed="\n", code=1).err
    assert client.value(f"{own}a") == "new"
    kvorum(*words, "--yes", typed="")
    assert client.value(f"{own}a") == "old"
    assert "nothing to change" in kvorum(*words).out


@pytest.mark.parametrize("other", ["write", "add", "delete", "delete a changed key"])
@pytest.mark.parametrize(("count", "step"), [(3, (ToolClient, "txn")), (600, (Console, "ask"))])
def test_a_change_since_the_preview_stops_the_rollback(
    kvorum: CommandLine, client: Client, own: str, other: str, *, count: int, step: tuple[type, str]
) -> None:
    good, last = fill(client, own, count, 1), f"{own}{count - 1:05}"
    client.put(f"{own}00000", 2)
    operation = {
        "write": put(last, 1),
        "add": put(f"{own}new", 1),
        "delete": delete(last),
        "delete a changed key": delete(f"{own}00000"),
    }[other]
    original = getattr(*step)

    def interfere(*arguments: object, **options: object) -> object:
        client.batch([operation])
        return original(*arguments, **options)

    words = ("rollback", "--prefix", own, "--to", str(good))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(*step, interfere)
        error = kvorum(*words, typed="y\n", code=4).err
    assert f"has changed {operation.fields['key']} since the preview" in error
    assert client.value(f"{own}00000", None) != 1
    kvorum(*words)
    assert [item.value for item in client.range(prefix=own)] == [1] * count


def test_the_changed_keys_are_guarded_before_the_others(
    kvorum: CommandLine, client: Client, own: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    good, last = fill(client, own, 600, 1), f"{own}00599"
    client.put(last, 2)
    txn = ToolClient.txn

    def interfere(*arguments: object, **options: object) -> object:
        client.delete(last)
        return txn(*arguments, **options)

    monkeypatch.setattr(ToolClient, "txn", interfere)
    kvorum("rollback", "--prefix", own, "--to", str(good), code=4)
    assert client.value(last, None) is None


@pytest.mark.parametrize("step", [(Console, "ask"), (ToolClient, "batch")])
def test_batches_report_another_writer(
    kvorum: CommandLine, client: Client, own: str, step: tuple[type, str]
) -> None:
    good = fill(client, own, 600, 1)
    fill(client, own, 600, 2)
    original = getattr(*step)

    def interfere(*arguments: object, **options: object) -> object:
        client.put(f"{own}new", 1)
        return original(*arguments, **options)

    words = ("rollback", "--prefix", own, "--to", str(good), "--batched")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(*step, interfere)
        error = kvorum(*words, typed="y\n", code=4).err
    assert f"another client has changed {own}new " in error
    if step[0] is Console:
        assert "Nothing was rolled back" in error
        assert client.value(f"{own}00000") == 2
    else:
        assert error.count("To undo it") == 1
        follow(kvorum, error)
        assert [item.value for item in client.range(prefix=own)] == [1] * 600
        follow(kvorum, error[: error.rindex("To finish it")])
        assert client.value(f"{own}00000") == 2


def test_an_interrupted_rollback_gives_its_undo(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    good = fill(client, own, 600, 1)
    fill(client, own, 600, 2)
    batch, warnings = ToolClient.batch, []

    def interrupt_the_second(self: ToolClient, operations: object, **options: object) -> object:
        if client.value(f"{own}00000") == 1:
            raise KeyboardInterrupt
        return batch(self, operations, **options)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ToolClient, "batch", interrupt_the_second)
        patch.setattr(Console, "warn", lambda _, text: warnings.append(text))
        with pytest.raises(KeyboardInterrupt):
            kvorum("rollback", "--prefix", own, "--to", str(good), "--batched")
    follow(kvorum, warnings[0])
    assert [item.value for item in client.range(prefix=own)] == [2] * 600


def test_keys_with_a_lease_are_left_alone(kvorum: CommandLine, client: Client, own: str) -> None:
    good = client.batch([put(f"{own}then", 1, ttl_s=600), put(f"{own}plain", 1)]).revision
    client.batch([delete(f"{own}then"), delete(f"{own}plain"), put(f"{own}now", 1, ttl_s=600)])
    assert "2 keys with a lease" in kvorum("rollback", "--prefix", own, "--to", str(good)).out
    assert list(state(client, own)) == [f"{own}now", f"{own}plain"]
    client.delete(f"{own}now")


def test_a_key_that_is_left_alone_is_not_reported_as_restored(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    key = f"{own}rate"
    good = str(client.put(key, 50).revision)
    client.put(key, "5O", ttl_s=600)
    assert "only keys with a lease differ" in kvorum("rollback", "--prefix", own, "--to", good).out
    assert "has a lease" in kvorum("rollback", key, "--to", good, code=1).err
    assert client.value(key) == "5O"
    client.delete(key)


@pytest.mark.parametrize(("count", "size_bytes"), [(512, 1), (4, 1_000_000)])
def test_a_rollback_that_does_not_fit_gives_another_way(
    kvorum: CommandLine, client: Client, own: str, count: int, size_bytes: int
) -> None:
    fill(client, own, count, 0)
    good = max(client.put(f"{own}{number:05}", bytes(size_bytes)).revision for number in range(4))
    before = state(client, own)
    client.delete_range(prefix=own)
    error = kvorum("rollback", "--prefix", own, "--to", str(good), code=1).err
    assert "does not fit one transaction" in error
    assert state(client, own) == {}
    done = follow(kvorum, error)
    assert state(client, own) == before
    undone = follow(kvorum, done)
    assert state(client, own) == {}
    follow(kvorum, undone)
    assert state(client, own) == before
    client.delete_range(prefix=own)


def test_the_largest_value_can_be_rolled_back(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    largest = bytes(1_500_000)
    good = str(client.put(f"{own}a", largest).revision)
    client.put(f"{own}a", 1)
    follow(kvorum, kvorum("rollback", f"{own}a", "--to", good).out)
    assert client.value(f"{own}a") == 1
    kvorum("rollback", "--prefix", own, "--to", good)
    assert client.value(f"{own}a") == largest
    client.delete_range(prefix=own)


def test_a_backup_reaches_beyond_the_history(kvorum: CommandLine, client: Client, own: str) -> None:
    good = client.batch([put(f"{own}a", b"\xff", content_type="a/b"), put(f"{own}ab", 1)]).revision
    before = state(client, own)
    kvorum("snapshot", "save", "saved")
    client.delete_range(prefix=own)
    oldest = client.cluster.compact(client.put(f"{own}new", 1).revision)
    for point in (str(good), "0", "2d ago"):
        error = kvorum("rollback", "--prefix", own, "--to", point, code=1).err
        assert f"reaches back to revision {oldest}" in error
        assert "--from BACKUP" in error
    error = kvorum("rollback", "--prefix", own, "--to", str(good), "--from", "saved", code=2).err
    assert "omit --to" in error
    kvorum("rollback", f"{own}new", "--from", "saved", code=3)
    kvorum("rollback", f"{own}a", "--from", "saved")
    assert list(state(client, own)) == [f"{own}a", f"{own}new"]
    kvorum("rollback", "--prefix", own, "--from", "saved")
    assert state(client, own) == before


def test_a_prefix_given_as_a_key_is_an_error(kvorum: CommandLine, client: Client, own: str) -> None:
    good = client.put(f"{own}a", 1).revision
    assert f"--prefix {own}" in kvorum("rollback", own, "--to", str(good), code=3).err


# --- History ---------------------------------------------------------------------------------


def test_the_history_includes_deleted_keys(kvorum: CommandLine, client: Client, own: str) -> None:
    first = client.put(f"{own}a", "secret").revision
    client.put(f"{own}a", None)
    client.put(own[:-1], "outside")
    client.delete(f"{own}a")
    lines = kvorum("history", "--prefix", own, "--values").lines
    assert [line.split("  ")[-1] for line in lines[1:4]] == [
        f"- {own}a: null",
        f'~ {own}a: "secret" -> null',
        f'+ {own}a: "secret"',
    ]
    assert "reaches back to revision" in lines[4]
    for output in ("table", "json"):
        assert "secret" not in kvorum("history", f"{own}a", "-o", output).out
    oldest = kvorum("history", f"{own}a", "-o", "json", "--values").json["changes"][-1]
    assert (oldest["revision"], oldest["old"], oldest["new"]) == (first, None, {"value": "secret"})


def test_the_history_downloads_only_the_values_that_it_shows(
    kvorum: CommandLine, client: Client, own: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    for number in range(4):
        client.put(own, f"{number:0100000}")
    sizes = []
    decoded = calls.decoded

    def measured(response: Response, shape: type) -> object:
        sizes.append(len(response.body))
        return decoded(response, shape)

    monkeypatch.setattr(calls, "decoded", measured)
    kvorum("history", own)
    assert 0 < sum(sizes) < 10_000
    assert "older changes" in kvorum("history", own, "--values", "--limit", "1").out
    assert 200_000 < sum(sizes) < 220_000


def test_only_the_text_form_is_bounded(kvorum: CommandLine, client: Client, own: str) -> None:
    fill(client, own, 600, 1)
    client.delete_range(prefix=own)
    rows = [line.split("  ")[-1] for line in kvorum("history", "--prefix", own).lines[1:4]]
    assert rows == ["600 keys: 600 deleted", "100 keys: 100 added", "500 keys: 500 added"]
    changes = kvorum("history", "--prefix", own, "-o", "json").json["changes"]
    assert len(changes) == len({(change["key"], change["change"]) for change in changes}) == 1200


@pytest.mark.parametrize("cursor", ["x", "0.0", "5", "1.-1", "999999999999.0"])
def test_an_invalid_cursor_is_rejected(node: NodeProcess, cursor: str) -> None:
    assert node.request("GET", f"/history/changes?cursor={cursor}").status_code == 400


# --- Imports ---------------------------------------------------------------------------------


def test_a_dry_run_names_the_keys(kvorum: CommandLine, client: Client, own: str) -> None:
    client.batch(put(own + name, 1) for name in ("same", "other", "gone"))
    before = state(client, own)
    Path("a.json").write_text('{"same": 1, "other": "secret", "new": 1}')
    words = ("import", "a.json", "--prefix", own, "--dry-run")
    *listed, rewritten, _ = kvorum(*words).lines
    assert listed == [f"+ {own}new", f"~ {own}other"]
    assert rewritten.startswith("would rewrite 1 key with the same value")
    assert f'~ {own}other: 1 -> "secret"' in kvorum(*words, "--values").lines
    assert kvorum(*words, "--replace", "-o", "json").json["changes"] == [
        {"key": f"{own}gone", "change": "deleted"},
        {"key": f"{own}new", "change": "added"},
        {"key": f"{own}other", "change": "changed"},
    ]
    assert state(client, own) == before


@pytest.mark.parametrize(
    ("stored", "count", "name_length"),
    [
        *((0, 2, 1), (3, 2, 1), (0, 511, 1), (0, 512, 1), (3, 600, 1)),
        *((400, 401, 4000), (9_990, 10_010, 1)),
        pytest.param(10_010, 9_990, 1, marks=pytest.mark.long),
    ],
)
def test_a_replacement_can_be_undone(
    kvorum: CommandLine, client: Client, own: str, *, stored: int, count: int, name_length: int
) -> None:
    def replace(count: int, first: object) -> str:
        names = (f"{number:0{name_length}}" for number in range(count))
        Path("a.json").write_text(json.dumps(dict.fromkeys(names, 1) | {"first": first}))
        done = kvorum("import", "a.json", "--prefix", own, "--replace")
        assert (client.count(prefix=own), len(done.lines) < 50) == (count + 2, True)
        return done.err + done.out

    client.put(f"{own}worker", 1, ttl_s=600)
    if stored:
        replace(stored - 1, "old")
    before = state(client, own)
    follow(kvorum, replace(count - 1, "new"))
    assert state(client, own) == before
    kvorum("del", "--prefix", own)


def test_a_properties_file_is_not_read_as_env(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    Path("a.properties").write_text("colour = #ff8800\n")
    kvorum("import", "a.properties", "--prefix", own)
    assert client.value(f"{own}colour") == "#ff8800"


@pytest.mark.parametrize("exported", ["app/", ""])
def test_a_doubled_prefix_gives_the_intended_command(
    kvorum: CommandLine, client: Client, own: str, exported: str
) -> None:
    client.batch([put(f"{own}app/rate", 5), put(f"{own}other", 1)])
    kvorum("export", "my file.json", "--prefix", own + exported)
    client.batch([put(f"{own}app/rate", 6), put(f"{own}app/new", 1), put(f"{own}other", 2)])
    words = ("import", "my file.json", f"--prefix={own}app/", "--replace")
    kvorum(*words, "--dry-run", code=1)
    error = kvorum(*words, code=1).err
    assert client.value(f"{own}app/rate") == 6
    follow(kvorum, error)
    values = {item.key: item.value for item in client.range(prefix=own)}
    assert values == {f"{own}app/rate": 5, f"{own}other": 2}


def test_a_file_whose_keys_all_have_the_prefix_is_rejected(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    Path("a.json").write_text(json.dumps({f"{own}a": 1}))
    for options in ((), ("--replace",)):
        error = kvorum("import", "a.json", "--prefix", own, *options, code=1).err
        assert "already start with" in error
    assert state(client, own) == {}


def test_the_values_of_named_keys_are_not_held_in_memory(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    names = [f"{own}{number}" for number in range(200)]
    revision = max(client.put(name, "x" * 300_000).revision for name in names)
    tracemalloc.start()
    try:
        kvorum("rollback", *names, "--to", str(revision), "--dry-run")
        peak_bytes = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
        client.delete_range(prefix=own)
    assert peak_bytes < 40 << 20
