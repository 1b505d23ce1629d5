"""`kvorum import --merge`, and what a plain --replace names, against a real node."""

import json
import random
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import pytest

from kvorum.bulk.deploys import merging, pending
from kvorum.bulk.formats.source import Source, SourceOptions
from kvorum.bulk.importing import FileImport, ImportOptions
from kvorum.bulk.planning import reconciling
from kvorum.bulk.writing.journal import Journal, current_revision
from kvorum.cli.progress import ConsoleReporter
from kvorum.cli.stdio import Console, Exit
from kvorum.client import Client
from kvorum.client.errors import Conflict, PermissionDenied
from kvorum.client.tool_client import ToolClient
from kvorum.schemas.verdicts import take_back_message
from tests.support.cli.command_line import TIMEOUT_S, CommandLine, Ran, Terminal, pasted
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port
from tests.support.wait import eventually

type Values = dict[str, object]


@dataclass
class Team:
    """A prefix, with a file that is deployed to it."""

    kvorum: CommandLine
    client: Client
    prefix: str
    file: Path

    def replace(self, values: Values, *options: str, code: int | None = 0) -> Ran:
        return self.load("app.json", json.dumps(values), "--replace", *options, code=code)

    def merge(self, values: Values, *options: str, code: int | None = 0) -> Ran:
        return self.load("app.json", json.dumps(values), "--merge", *options, code=code)

    def load(self, name: str, text: str, *options: str, code: int | None = 0) -> Ran:
        file = self.file.with_name(name)
        file.write_text(text)
        return self.kvorum("import", str(file), "--prefix", self.prefix, *options, code=code)

    def expire(self, *names: str) -> None:
        """Override keys with a TTL, and wait for its end."""
        for name in names:
            self.client.put(self.prefix + name, "override", ttl_s=1)
        eventually("the expiry", lambda: not self.stored.keys() & set(names))

    def edit(self, name: str, value: object, message: str = "") -> None:
        """Write a key by hand, or delete it if the value is None."""
        if value is None:
            self.client.delete(self.prefix + name, message=message)
        else:
            self.client.put(self.prefix + name, value, message=message)

    def take_back(self, values: Values) -> None:
        """Deploy a file, and undo that as after an application has rejected it."""
        self.file.write_text(json.dumps(values))
        journal, stream = Journal(), Terminal()
        connect = partial(
            ToolClient, endpoints=self.kvorum.environ["KVORUM_ENDPOINT"], timeout_s=TIMEOUT_S
        )
        result = FileImport(
            Source(str(self.file), SourceOptions(prefix=self.prefix), stream),
            ImportOptions(batch=1, parallel=1, replace=True, merge=True, again=True),
            connect,
            ConsoleReporter(Console(stream, stream, stream)),
            journal,
        ).run()
        with connect() as client, result.taking_back(client):
            client.revert(journal.changeset.number)

    @property
    def stored(self) -> Values:
        items = self.client.range(prefix=self.prefix)
        return {item.key.removeprefix(self.prefix): item.value for item in items}

    @property
    def revision(self) -> int:
        return current_revision(self.client, self.prefix)


@pytest.fixture
def team(node: NodeProcess, kvorum: CommandLine, own: str, tmp_path: Path) -> Iterator[Team]:
    with Client(node.url, timeout_s=TIMEOUT_S) as client:
        yield Team(kvorum, client, own, tmp_path / "app.json")


@contextmanager
def before_write(number: int, action: Callable[[], None]) -> Iterator[None]:
    """Call ``action`` before a command's write with this number. The first is that of the base."""
    original, count = ToolClient.txn, 0

    def txn(client: ToolClient, **parts):
        nonlocal count
        if "when" in parts:
            count += 1
            if count == number:
                action()
        return original(client, **parts)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ToolClient, "txn", txn)
        yield


class Killed(BaseException):
    """Ends a command without its handlers."""


def kill() -> None:
    raise Killed


def test_changes_by_hand_are_kept_and_named(team: Team) -> None:
    team.merge({"on": True, "gone": 1, "banner": 1, "old": 1})
    team.edit("on", False, "incident 7")
    team.edit("gone", None)
    team.edit("extra", 1)
    file, own = {"on": True, "gone": 1, "banner": 2}, team.prefix
    lines = [
        f"~ {own}banner",
        f"- {own}old",
        f"! {own}extra: kept, because it was added since by (anonymous)",
        f"! {own}gone: kept, because it was deleted since by (anonymous)",
        f"! {own}on: kept, because it was changed since by (anonymous) (incident 7)",
    ]
    before = team.revision
    assert team.merge(file, "--dry-run", "--exit-code", code=Exit.CONFLICT).lines[:5] == lines
    assert team.revision == before
    assert team.merge(file).lines[:5] == lines
    assert team.stored == {"on": False, "banner": 2, "extra": 1}

    before = team.revision
    team.merge(file, "--dry-run", "--exit-code")
    kept = team.merge(file, "-o", "json").json["kept"]
    assert (kept[2]["key"], kept[2]["message"], team.revision) == (f"{own}on", "incident 7", before)


@pytest.mark.parametrize(("edited", "wanted"), [(2, {"a": 3}), (None, {"a": 3}), (2, {})])
@pytest.mark.parametrize("options", [(), ("--dry-run",)])
def test_a_conflict_writes_nothing(
    team: Team, edited: object, wanted: Values, options: tuple[str, ...]
) -> None:
    team.merge({"a": 1, "b": 1})
    team.edit("a", edited, "why")
    before = team.revision
    error = team.merge(wanted | {"b": 2}, *options, code=Exit.CONFLICT).err
    assert f"! {team.prefix}a: {'changed' if edited else 'deleted'} in the store by" in error
    assert ("(why)" in error, "nothing was changed" in error, team.revision) == (True, True, before)


def test_without_a_base_each_difference_is_a_conflict(team: Team) -> None:
    team.replace({"same": 1, "other": 1, "extra": 1})
    file = {"same": 1, "other": 2, "new": 1}
    error = json.loads(team.merge(file, "-o", "json", code=Exit.CONFLICT).err)
    assert [each["key"].removeprefix(team.prefix) for each in error["conflicts"]] == [
        "extra",
        "other",
    ]
    team.replace(file)
    team.merge(file)
    team.merge({"same": 2})
    assert team.stored == {"same": 2}


def test_a_revert_by_hand_stays_but_a_deploy_that_was_taken_back_does_not_count(team: Team) -> None:
    team.merge({"a": 1})
    team.take_back({"a": 2})
    undo = team.merge({"a": 2}, "-o", "json").json["undo"]
    assert team.stored == {"a": 2}
    team.kvorum(*pasted(undo))
    team.merge({"a": 2})
    assert team.stored == {"a": 1}


def test_a_key_with_a_lease_is_never_written(team: Team) -> None:
    team.client.put(f"{team.prefix}worker", 1, ttl_s=600)
    team.merge({"on": True})
    team.client.put(f"{team.prefix}on", False, ttl_s=600)
    assert "on: kept" in team.merge({"on": True, "a": 1}).out
    team.merge({"on": "yes", "a": 1}, code=Exit.CONFLICT)
    assert team.stored == {"a": 1, "on": False, "worker": 1}


def test_a_value_that_only_a_lease_holds_is_not_deployed(team: Team) -> None:
    team.merge({"a": 1})
    team.client.put(f"{team.prefix}b", 2, ttl_s=600)
    error = team.merge({"a": 1, "b": 2}, code=Exit.CONFLICT).err
    assert ("; it has a lease" in error, "put such a key without one" in error) == (True, True)
    team.edit("b", 2)
    team.merge({"a": 1, "b": 2})


def test_a_key_that_has_expired_gets_the_files_value(team: Team) -> None:
    team.merge({"same": 1, "changed": 1, "dropped": 1, "deleted": 1, "revoked": 1, "other": 1})
    team.expire("same", "changed", "dropped")
    team.client.put(f"{team.prefix}deleted", 2, ttl_s=600)
    team.edit("deleted", None)
    lease = team.client.leases.grant(600).id
    team.client.put(f"{team.prefix}revoked", 2, lease=lease)
    team.client.leases.revoke(lease)
    file: Values = {"same": 1, "changed": 2, "deleted": 1, "revoked": 1, "other": 1}
    result = team.merge(file, "-o", "json").json
    assert team.stored == {"same": 1, "changed": 2, "other": 1}
    assert [each["change"] for each in result["kept"]] == ["deleted", "deleted"]


def test_a_prefix_whose_keys_have_all_expired_is_written_again(team: Team) -> None:
    team.merge({"a": 1})
    team.expire("a")
    team.merge({"a": 1})
    assert team.stored == {"a": 1}


def test_an_expiry_that_the_history_has_lost_counts_as_a_delete(team: Team) -> None:
    team.merge({"a": 1, "b": 1})
    team.expire("a")
    team.edit("b", 1)
    team.kvorum("compact", "--keep", "1")
    assert "a: kept, because it was deleted since\n" in team.merge({"a": 1, "b": 1}).out


@pytest.mark.parametrize("file", [{"a": 1, "b": 1}, {"a": 2, "b": 1}, {"a": 1, "new": 1}])
def test_a_prefix_that_was_deleted_is_a_conflict(team: Team, file: Values) -> None:
    team.merge({"a": 1, "b": 1})
    team.kvorum("del", "--prefix", team.prefix)
    team.edit("extra", 1)
    assert "omit --merge" in team.merge(file, code=Exit.CONFLICT).err
    assert team.stored == {"extra": 1}
    team.replace(file)
    team.merge(file)


@pytest.mark.parametrize(
    ("by_hand", "of_file", "ttl_s"),
    [("cache", "cache/a/b", None), ("cache/a/b", "cache", None), ("cache", "cache/a", 600)],
)
def test_a_name_that_would_be_a_key_and_a_folder_is_a_conflict(
    team: Team, by_hand: str, of_file: str, ttl_s: int | None
) -> None:
    team.merge({"a": 1})
    team.client.put(team.prefix + by_hand, 5, ttl_s=ttl_s)
    file: Values = {"a": 2, of_file: 1}
    assert f"the file has {team.prefix}{of_file}" in team.merge(file, code=Exit.CONFLICT).err
    [conflict] = json.loads(team.merge(file, "-o", "json", code=Exit.CONFLICT).err)["conflicts"]
    assert conflict["overlaps"] == team.prefix + of_file
    assert team.stored == {"a": 1, by_hand: 5}


def test_a_file_may_turn_its_own_key_into_a_folder(team: Team) -> None:
    team.merge({"cache": 1, "job": 1})
    lease = team.client.leases.grant(600).id
    team.client.put(f"{team.prefix}job/{lease}", 0, lease=lease)
    team.edit("cache-size", 1)
    team.edit("job/", 1)
    team.merge({"cache/size": 1, "job": 1})
    assert team.stored["cache/size"] == 1


def test_a_conflict_shows_both_values_only_on_request(team: Team) -> None:
    team.merge({"a": 1, "b": 1, "c": 1})
    team.edit("a", 987)
    team.edit("b", None)
    file: Values = {"a": "987", "b": 2, "c": 1}
    for options in ((), ("-o", "json")):
        assert "987" not in team.merge(file, *options, code=4).err.replace(team.prefix, "")
    lines = [line.strip() for line in team.merge(file, "--values", code=4).err.splitlines()]
    assert lines[2:4] == ["in the store: 987", 'in the file: "987"']
    assert lines[5:7] == ["in the store: (missing)", "in the file: 2"]
    first, _ = json.loads(team.merge(file, "--values", "-o", "json", code=4).err)["conflicts"]
    assert (first["old"]["value"], first["new"]["value"]) == (987, "987")


@pytest.mark.parametrize(
    ("name", "options"),
    [("a.env", ()), ("a.env", ("--raw",)), ("a.properties", ()), ("a.ini", ())],
)
def test_a_format_with_only_strings_equals_numbers_and_booleans(
    team: Team, name: str, options: tuple[str, ...]
) -> None:
    heading, folder = ("[s]\n", "s/") if name == "a.ini" else ("", "")

    def load(limit: str, *more: str, code: int = 0) -> None:
        team.load(name, f"{heading}limit={limit}\nopen=false\n", *options, *more, code=code)

    load("5", "--merge")
    team.edit(f"{folder}limit", 50)
    team.edit(f"{folder}open", False)
    load("50.0", "--merge", code=Exit.CONFLICT)
    load("50", "--merge")
    load("50", "--replace", "--dry-run", "--exit-code")
    load("50", "--replace")
    assert team.stored == {f"{folder}limit": 50, f"{folder}open": False}
    load("60", "--merge")
    assert team.stored[f"{folder}limit"] in ("60", b"60")


def test_kept_keys_do_not_count_as_imported(team: Team) -> None:
    file: Values = {"changed": 1, "deleted": 1, "same": 1}
    team.merge(file)
    for name, value in (("changed", 2), ("deleted", None), ("added", 1)):
        team.edit(name, value)
    assert team.merge(file).lines[-1].startswith("imported 1 key ")
    assert team.merge(file, "--dry-run", "-o", "json").json["imported"] == 1


@pytest.mark.parametrize("value", [1, 2])
def test_a_replacement_ends_the_ttl_of_a_key_that_it_names(team: Team, value: int) -> None:
    team.client.put(f"{team.prefix}a", value, ttl_s=600)
    team.client.put(f"{team.prefix}worker", 1, ttl_s=600)
    for options in ((), ("--replace",)):
        drift = team.load("a.json", '{"a": 1}', *options, "--dry-run", "--exit-code", code=4)
        assert drift.lines[0] == f"~ {team.prefix}a  (ends its TTL)"
    result = team.replace({"a": 1}, "-o", "json").json
    assert (result["changes"][0]["endsTtl"], result["leased"]) == (True, [f"{team.prefix}worker"])
    assert (team.stored, team.client.get(f"{team.prefix}a").lease) == ({"a": 1, "worker": 1}, "")
    team.kvorum(*pasted(result["undo"]))
    assert team.client.get(f"{team.prefix}a").lease


def test_a_replacement_fails_if_a_granted_lease_holds_another_value(team: Team) -> None:
    team.client.put(f"{team.prefix}a", 1, lease=team.client.leases.grant(600).id)
    team.replace({"a": 1, "b": 1})
    file: Values = {"a": 2, "b": 2}
    team.replace(file, "--dry-run", code=Exit.CONFLICT)
    ran = team.replace(file, "-o", "json", code=Exit.CONFLICT)
    assert [each["key"] for each in json.loads(ran.err)["conflicts"]] == [f"{team.prefix}a"]
    assert (ran.json["imported"], team.stored) == (1, {"a": 1, "b": 2})
    assert f"! {team.prefix}a\n" in team.replace(file, "--dry-run", "--exit-code", code=4).err


@pytest.mark.parametrize("other", [1, 2])
def test_a_key_that_a_replacement_leaves_alone_does_not_count_as_deployed(
    team: Team, other: int
) -> None:
    team.merge({"a": 1})
    team.client.put(f"{team.prefix}b", 1, lease=team.client.leases.grant(600).id)
    file: Values = {"a": other, "b": 2}
    team.replace(file, code=Exit.CONFLICT)
    team.edit("b", None)
    team.merge(file)
    assert team.stored == file


@pytest.mark.parametrize("edited", [5, None])
def test_a_write_that_races_is_a_conflict(team: Team, edited: object) -> None:
    team.merge({"a": 1, "b": 1, "c": 1})
    with before_write(2, lambda: team.edit("c", 9)):
        team.merge({"a": 2, "b": 1, "c": 1})
    with before_write(2, lambda: team.edit("a", edited)):
        error = team.merge({"a": 3, "b": 2, "c": 1}, code=Exit.CONFLICT).err
    assert f"! {team.prefix}a: " in error
    assert team.stored["b"] == 1
    team.merge({"a": 2, "b": 2, "c": 1})
    assert [team.stored.get(name) for name in "abc"] == [edited, 2, 9]


@pytest.mark.parametrize("write", [1, 2])
def test_of_two_deploys_at_once_only_one_writes(team: Team, write: int) -> None:
    team.merge({"a": 1, "b": 1})
    with before_write(write, lambda: team.merge({"a": 1, "b": 2})):
        assert "another deploy" in team.merge({"a": 2, "b": 1}, code=Exit.CONFLICT).err
    assert team.stored == {"a": 1, "b": 2}


def test_a_replacement_does_not_write_after_a_later_deploy_has_started(team: Team) -> None:
    team.merge({"a": 1})
    with before_write(2, lambda: team.merge({"a": 1})):
        assert "another deploy" in team.replace({"a": 2}, code=Exit.CONFLICT).err
    assert team.stored == {"a": 1}


@pytest.mark.parametrize("write", [2, 3])
def test_a_large_replacement_stops_once_a_later_deploy_has_started(team: Team, write: int) -> None:
    earlier, later = ({f"k{number}": value for number in range(600)} for value in (1, 2))
    team.merge({"k0": 0})
    with before_write(write, lambda: team.load("later.json", json.dumps(later), "--replace")):
        assert "another deploy" in team.replace(earlier, code=Exit.CONFLICT).err
    assert team.stored == later


def begin_take_back(team: Team, rejected: Values) -> int:
    """Change "a" and the ``rejected`` keys in one changeset, and take back only "a"."""
    change = team.client.changeset()
    for name, value in ({"a": -1} | rejected).items():
        if value is None:
            team.client.delete(team.prefix + name, changeset=change)
        else:
            team.client.put(team.prefix + name, value, changeset=change)
    team.edit("a", 1, take_back_message(change.number))
    return change.number


@pytest.mark.parametrize("option", ["--replace", "--merge"])
@pytest.mark.parametrize("rejected", [{"b": 2}, {"b": None}])
def test_a_deploy_does_not_start_between_the_pages_of_a_take_back(
    team: Team, option: str, rejected: Values
) -> None:
    team.load("app.json", '{"a": 1, "b": 1}', option)
    number = begin_take_back(team, rejected)
    file = present({"a": 1} | rejected)
    error = team.load("app.json", json.dumps(file), option, code=Exit.CONFLICT).err
    assert f"take-back of changeset {number}" in error
    team.client.revert(number)
    team.load("app.json", json.dumps(file), "--replace")
    assert team.stored == file


def test_a_take_back_just_before_a_deploy_writes_its_base_is_a_conflict(team: Team) -> None:
    team.merge({"a": 1, "b": 1})
    with before_write(1, lambda: team.edit("a", 0, take_back_message(1))):
        assert "was taken back" in team.merge({"a": 1, "b": 2}, code=Exit.CONFLICT).err
    assert team.stored == {"a": 0, "b": 1}


def test_a_take_back_that_has_stopped_does_not_block_deploys(
    team: Team, monkeypatch: pytest.MonkeyPatch
) -> None:
    team.merge({"a": 1, "b": 1})
    begin_take_back(team, {"b": 2})
    monkeypatch.setattr(pending, "STALLED_AFTER_S", 0)
    team.merge({"a": 1, "b": 2})


def test_a_key_that_a_take_back_cannot_restore_does_not_block_deploys(team: Team) -> None:
    team.edit("a", 1)
    team.client.put(f"{team.prefix}b", 1, ttl_s=60)
    begin_take_back(team, {"b": 2})
    team.replace({"a": 1, "b": 2})


def test_an_equal_write_is_kept_although_a_take_back_is_unfinished(team: Team) -> None:
    team.merge({"on": True, "rate": 1})

    def turn_off_and_stop() -> None:
        team.edit("on", False)
        kill()

    with before_write(5, turn_off_and_stop), pytest.raises(Killed):
        team.take_back({"on": False, "rate": -1})
    team.merge({"on": True, "rate": 2})
    assert team.stored == {"on": False, "rate": 2}


def test_a_large_deploy_that_is_interrupted_finishes_in_one_changeset(team: Team) -> None:
    file: Values = {f"k{number}": 1 for number in range(600)}
    with before_write(3, kill), pytest.raises(Killed):
        team.merge(file)
    assert len(team.stored) == 511
    words = ("import", str(team.file), "--prefix", team.prefix, "--replace", "--merge")
    undo = team.kvorum(*words, "-o", "json").json["undo"]
    assert team.stored == file
    team.kvorum(*pasted(undo))
    assert team.stored == {}


def test_a_switch_that_is_turned_off_after_an_interrupted_deploy_stays_off(team: Team) -> None:
    team.merge({"on": False})
    with before_write(3, kill), pytest.raises(Killed):
        team.merge({"on": True})
    assert team.stored == {"on": True}
    team.edit("on", False)
    team.merge({"on": True}, code=Exit.CONFLICT)
    assert team.stored == {"on": False}


def test_a_race_after_the_first_transaction_reports_the_writes(
    team: Team, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(reconciling, "CHANGES_MAX", 1)
    team.merge({"a": 1, "b": 1})
    with before_write(3, lambda: team.edit("b", 9)):
        error = team.merge({"a": 2, "b": 2}, code=Exit.CONFLICT).err
    assert ("changed 1 key at" in error, "nothing was changed" in error.lower()) == (True, False)
    team.merge({"a": 1, "b": 1})
    assert team.stored == {"a": 1, "b": 9}


def test_a_file_beyond_the_limit_has_no_base(team: Team, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(merging, "KEYS_MAX", 1)
    team.merge({"a": 1})
    assert "--merge takes 1" in team.merge({"a": 1, "b": 1}, code=Exit.FAILED).err
    assert "the next --merge has none" in team.replace({"a": 2, "b": 1}).err
    assert "has no deploy yet" in team.merge({"a": 2}, code=Exit.CONFLICT).err


@dataclass
class Bounds:
    low: int
    high: int

    def __post_init__(self) -> None:
        if self.low > self.high:
            raise ValueError("low exceeds high")


def test_a_type_validates_the_merged_keys(team: Team) -> None:
    options = ("--type", f"{__name__}:Bounds")
    team.merge({"low": 1, "high": 9}, *options)
    team.edit("high", 3)
    assert "invalid" in team.merge({"low": 5, "high": 9}, *options, code=Exit.FAILED).err
    team.merge({"low": 2, "high": 9}, *options)
    assert team.stored == {"low": 2, "high": 3}


def test_a_type_validates_the_value_that_replaces_one_with_a_ttl(team: Team) -> None:
    options = ("--type", f"{__name__}:Bounds")
    team.client.put(f"{team.prefix}high", 9, ttl_s=600)
    assert "invalid" in team.replace({"low": 5, "high": 3}, *options, code=Exit.FAILED).err


@pytest.mark.parametrize("options", [(), ("--replace",), ("--replace", "--merge")])
def test_the_layout_of_json_is_no_change(team: Team, options: tuple[str, ...]) -> None:
    team.merge({"a": [1.5, {"b": "é é"}]})
    words = (
        "import",
        str(team.file),
        "--prefix",
        team.prefix,
        *options,
        "--dry-run",
        "--exit-code",
    )
    team.file.write_bytes('{"a": [\r\n\t1.5,{"b":"é é"}\r\n]}'.encode())
    team.kvorum(*words)
    team.file.write_text('{"a": [1.5, {"b": "é  é"}]}')
    team.kvorum(*words, code=Exit.CONFLICT)


def test_merge_requires_a_prefix(nobody: CommandLine) -> None:
    assert "--merge deletes keys" in nobody("import", "a.json", "--merge", code=Exit.USAGE).err


def test_the_base_has_the_permissions_of_its_prefix_and_authors_are_named(tmp_path: Path) -> None:
    (tmp_path / "etcd").mkdir()
    with closing(NodeProcess(tmp_path)) as node, closing(NodeProcess(tmp_path / "etcd")) as etcd:
        address = etcd.environ["ETCD_ADDRESS"] = f"localhost:{free_port()}"
        node.start()
        etcd.start()
        grants = {"ci": ("both", ""), "ann": ("both", "app/"), "eve": ("read", "app/")}
        users = {name: CommandLine(node.url) for name in grants}
        with Client(node.url, timeout_s=TIMEOUT_S) as root:
            root.users.add("root", "the password of root", roles=["root"])
            for name, (access, prefix) in grants.items():
                root.users.roles.add(name)
                for granted in [prefix] if prefix else ["app/", "_moves/"]:
                    root.users.roles.grant(name, access, prefix=granted)
                root.users.add(name, None, roles=[name])
                (tmp_path / name).write_text(root.users.tokens.create("t", user=name).text)
                users[name].environ["KVORUM_TOKEN_FILE"] = str(tmp_path / name)
            root.users.set_mode("on", root_password="the password of root")
        ci, ann, eve = users.values()
        words, file = (
            ("import", "-", "--format", "json", "--prefix", "app/", "--replace"),
            b'{"a":1,"b":1}',
        )
        ci(*words, "--merge", stdin=file)
        ann("put", "app/a", "2")
        ann("del", "app/b")
        assert "changed since by ann" in eve(*words, "--merge", "--dry-run", stdin=file).out
        with Client(node.url, token=(tmp_path / "eve").read_text(), timeout_s=TIMEOUT_S) as reader:
            with pytest.raises(
                PermissionDenied, match="may not write all keys that begin with 'app/'"
            ):
                reader.delete("_deploy_bases/app/")
            for other in ("_deploy_bases/", "_deploy_bases/ap", "_deploy_bases/other/"):
                with pytest.raises(PermissionDenied):
                    reader.get(other)
            with pytest.raises(PermissionDenied):
                list(reader.range(start="_deploy_bases/app/", end="_deploy_bases/z"))

        named = ["~ app/a  (changed by ann)", "+ app/b  (deleted by ann)"]
        CommandLine(etcd.url)("import", "-", "--format", "json", "--prefix", "app/", stdin=file)
        preview = ci("import", "--from-etcd", address, "--only", "app/", "--replace", "--dry-run")
        assert sorted(preview.lines[:2]) == sorted(named)
        assert ci(*words, "--dry-run", stdin=file).lines[:2] == named
        assert ci(*words, stdin=file).lines[:2] == named


# --- A model ---------------------------------------------------------------------------------

NAMES = "abcde"
STEPS = ("edit", "ttl", "interrupt", "take back", "replace", *("revert", "merge") * 2)
UNSURE = object()

type States = dict[str, tuple[object, int]]
"""The value of each key, and the revision that gave it its TTL, or 0."""
type Changeset = tuple[int, States, States]
"""A changeset's number, and the states before and after it."""


class Model:
    """The rules of a merge on plain dictionaries. None stands for a missing key."""

    def __init__(self) -> None:
        self.stored = dict.fromkeys(NAMES)
        self.ttls = dict.fromkeys(NAMES, 0)
        self.base: dict[str, object] = dict.fromkeys(NAMES)
        self.unfinished: Values | None = None
        self.touched: set[str] = set()

    @property
    def states(self) -> States:
        return {name: (self.stored[name], self.ttls[name]) for name in NAMES}

    def edit(self, name: str, value: object, ttl: int = 0) -> None:
        self.stored[name] = value
        self.ttls[name] = ttl
        self.touched.add(name)

    def revert(self, old: States, new: States) -> None:
        for name, state in self.states.items():
            if state == new[name] != old[name]:
                self.edit(name, *old[name])

    def settled_base(self) -> dict[str, object]:
        base = dict(self.base)
        for name, wanted in (self.unfinished or {}).items():
            if self.stored[name] == wanted:
                base[name] = wanted
            elif name in self.touched and self.stored[name] is not None and base[name] != wanted:
                base[name] = UNSURE
        return base

    def plan(self, file: Values) -> list[str] | None:
        """Return the keys to write, or None for a conflict."""
        base = self.settled_base()
        if any(self.ttls[name] and file[name] not in (None, base[name]) for name in NAMES):
            return None
        of_base = [name for name in NAMES if base[name] is not None]
        if not any(self.stored[name] for name in of_base) and any(map(file.get, of_base)):
            return None
        changed = [name for name in self.differing(file) if file[name] != base[name]]
        return changed if all(self.stored[name] == base[name] for name in changed) else None

    def differing(self, file: Values) -> list[str]:
        return [name for name in NAMES if file[name] != self.stored[name] and not self.ttls[name]]

    def replaced(self, file: Values) -> list[str]:
        return self.differing(file) + [name for name in NAMES if self.ttls[name] and file[name]]

    def finish(self, file: Values, written: list[str]) -> None:
        self.stored |= {name: file[name] for name in written}
        self.ttls |= dict.fromkeys(written, 0)
        self.base, self.unfinished = dict(file), None


def present(values: Values) -> Values:
    return {name: value for name, value in values.items() if value is not None}


@pytest.mark.parametrize("seed", range(4))
def test_merges_match_a_model_through_edits_ttls_locks_reverts_and_interruptions(
    team: Team, seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(reconciling, "CHANGES_MAX", 2)  # Most deploys take several transactions.
    chance, model = random.Random(seed), Model()
    file: Values = dict.fromkeys(NAMES, 1)
    team.merge(file)
    model.finish(file, list(NAMES))
    lease = team.client.leases.grant(600).id
    lock = team.client.put(f"{team.prefix}lock/{lease}", 0, lease=lease).revision
    last: Changeset | None = None
    for _ in range(60):
        step, name = chance.choice(STEPS), chance.choice(NAMES)
        if step == "ttl":
            old, value = model.states, chance.choice([1, 2, 3])
            revision = team.client.put(team.prefix + name, value, ttl_s=600).revision
            model.edit(name, value, revision)
            last = revision, old, model.states
        elif step == "edit":
            name = max(NAMES, key=lambda each: (model.ttls[each], each == name))  # It ends a TTL.
            value = chance.choice([1, 2, 3] if model.stored[name] is None else [1, 2, 3, None])
            team.edit(name, value)
            model.edit(name, value)
        elif step == "revert" and last:
            (changeset, old, new), last = last, None
            with suppress(Conflict):  # All of its keys have changed since.
                team.client.revert(changeset)
            model.revert(old, new)
        elif step != "revert":
            changed = chance.sample(NAMES, chance.randrange(5))
            file = file | {name: chance.choice([1, 2, 3, None]) for name in changed}
            file["a"] = file["a"] or 1  # An empty file is rejected.
            last = deploy(team, model, step, file, chance) or last
        assert team.stored == present(model.stored) | {f"lock/{lease}": 0}, step
    assert team.client.get(f"{team.prefix}lock/{lease}").mod_revision == lock


def deploy(
    team: Team, model: Model, step: str, file: Values, chance: random.Random
) -> Changeset | None:
    """Run one kind of deploy on the node and the model. Describe its changeset if it finishes."""
    written = model.replaced(file) if step == "replace" else model.plan(file)
    if written is None:
        team.merge(present(file), code=Exit.CONFLICT)
    elif step == "take back" and written:
        team.take_back(present(file))
        model.base, model.unfinished = model.settled_base(), None
    elif step == "interrupt" and written:
        batches = chance.randrange((len(written) + 1) // 2 + 1)
        with before_write(batches + 2, kill), pytest.raises(Killed):
            team.merge(present(file), "--again")
        model.base, model.unfinished, model.touched = model.settled_base(), file, set()
        stored = team.stored
        done = [name for name in written if stored.get(name) == file[name]]
        assert len(done) == min(2 * batches, len(written))
        model.stored |= {name: file[name] for name in done}
    else:
        old = model.states
        run = team.replace if step == "replace" else team.merge
        undo = run(present(file), "--again", "-o", "json").json["undo"]
        model.finish(file, written)
        return (int(pasted(undo)[1]), old, model.states) if written else None
    return None
