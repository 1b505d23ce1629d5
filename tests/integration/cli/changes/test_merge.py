"""`kvorum import --merge`, and what a plain --replace names, against a real node."""

import json
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import pytest

from kvorum.bulk.deploys import bases, merging
from kvorum.bulk.planning import reconciling
from kvorum.cli.stdio import Exit
from kvorum.client import Client
from kvorum.client.errors import PermissionDenied
from kvorum.schemas.conventions import DEPLOY_BASES
from tests.support.cli.command_line import TIMEOUT_S, CommandLine, pasted
from tests.support.cli.team import Killed, Team, Values, before_write, kill
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port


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
    team.merge({"a": 0, "b": 1})
    team.merge({"a": 1, "b": 1})
    team.edit("a", edited, "why")
    before = team.revision
    error = team.merge(wanted | {"b": 2}, *options, code=Exit.CONFLICT).err
    assert f"! {team.prefix}a: {'changed' if edited else 'deleted'} in the store by" in error
    assert ("(why)" in error, "nothing was changed" in error, team.revision) == (True, True, before)


def test_a_first_merge_keeps_other_keys_and_conflicts_on_other_values(team: Team) -> None:
    team.replace({"same": 1, "other": 1, "extra": 1})
    assert list(team.conflicts({"same": 1, "other": 2, "new": 1})) == ["other"]
    assert f"! {team.prefix}extra: kept" in team.merge({"same": 1, "other": 1, "new": 1}).out
    team.merge({"same": 2})
    assert team.stored == {"same": 2, "extra": 1}


@pytest.mark.parametrize("option", ["--merge", "--replace"])
@pytest.mark.parametrize(("good", "bad"), [({"a": 1}, {"a": 0}), ({}, {"a": 0}), ({"a": 1}, {})])
def test_a_reverted_key_stays_until_the_file_changes_it(
    team: Team, option: str, good: Values, bad: Values
) -> None:
    team.merge(good | {"b": 1})
    team.paste(team.load("app.json", json.dumps(bad | {"b": 1}), option, "-o", "json").json["undo"])
    team.merge(bad | {"b": 2})
    assert team.stored == good | {"b": 2}
    team.merge({"a": 20, "b": 2})
    assert team.stored == {"a": 20, "b": 2}


def test_only_the_latest_replaced_values_are_recorded(
    team: Team, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(bases, "REPLACED_MAX", 2)
    file: Values = dict.fromkeys("abc", 1)
    team.merge(file)
    for name in "bac":
        file[name] = 2
        team.paste(team.merge(file, "-o", "json").json["undo"])
    assert list(team.conflicts(dict.fromkeys("abc", 3))) == ["b"]


def test_the_advice_of_a_conflict_changes_only_its_keys(team: Team) -> None:
    options = ("--merge", "--flatten")
    team.load("app.yaml", "db: {pool: 1}\nrate: 1\nrate_max: 1\ngone: 1\nopen: true", *options)
    for name in ("db/pool", "rate", "rate_max", "gone", "open", "password"):
        team.edit(name, 2)
    file = "db: {pool: 3}\nrate: '3'\nrate_max: 1\nopen: true"
    error = team.load("app.yaml", file, *options, code=Exit.CONFLICT).err
    commands = [line.strip() for line in error.splitlines() if line.startswith("    kvorum ")]
    assert "--replace" not in error
    assert commands[2] == f"kvorum put {team.prefix}rate --string <VALUE>"
    for command in commands:
        team.paste(command.replace("<VALUE>", "3"))
    team.load("app.yaml", file, *options)
    assert team.stored == {"db/pool": 3, "rate": "3", "rate_max": 2, "open": 2, "password": 2}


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
    assert ("; it has a lease" in error, "still needs its command" in error) == (True, True)
    team.paste(team.conflicts({"a": 1, "b": 2})["b"])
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
    *_, command, _ = team.merge(file, code=Exit.CONFLICT).err.splitlines()
    assert team.stored == {"extra": 1}
    team.paste(command)
    team.merge(file)
    assert team.stored == file | {"extra": 1}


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


def test_a_name_that_already_is_a_key_and_a_folder_is_no_conflict(team: Team) -> None:
    team.merge({"a": 1, "db/port": 1, "cache": 1})
    team.edit("db", 1)
    team.edit("cache/size", 1)
    team.merge({"a": 2, "db/port": 2, "db/host": 2, "cache": 2})
    assert team.stored == {"a": 2, "db/port": 2, "db/host": 2, "cache": 2, "db": 1, "cache/size": 1}


def test_a_file_may_turn_its_own_key_into_a_folder(team: Team) -> None:
    team.merge({"cache": 1, "job": 1})
    lease = team.client.leases.grant(600).id
    team.client.put(f"{team.prefix}job/{lease}", 0, lease=lease)
    team.edit("cache-size", 1)
    team.edit("job/", 1)
    team.merge({"cache/size": 1, "job": 1})
    assert team.stored["cache/size"] == 1


def test_a_conflict_shows_both_values_only_on_request(team: Team) -> None:
    team.edit("b", 1)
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


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("0.5", 0.5),
        ("-7", -7),
        ("1.10", "1.10"),
        ("1e3", "1e3"),
        ("-0", "-0"),
        ("1e+999", "1e+999"),
    ],
)
def test_text_equals_only_a_number_that_reads_back_as_that_text(
    team: Team, text: str, expected: object
) -> None:
    team.kvorum("put", "--json", f"{team.prefix}V", "--", text)
    team.load("a.env", f"V={text}", "--merge", code=0 if text != expected else Exit.CONFLICT)
    team.load("a.env", f"V={text}", "--replace")
    assert team.stored == {"V": expected}


@pytest.mark.parametrize("options", [(), ("--replace",), ("--merge",)])
def test_a_dry_run_lists_its_changes_before_it_fails_for_a_quota(
    team: Team, options: tuple[str, ...]
) -> None:
    team.kvorum("quota", "set", team.prefix, "--bytes", "1KiB")
    file = json.dumps({"a": "x" * 2000})
    ran = team.load("a.json", file, *options, "--dry-run", "--exit-code", code=Exit.FAILED)
    assert (ran.lines[0], "quota" in ran.err) == (f"+ {team.prefix}a", True)
    ran = team.load("a.json", file, *options, "--dry-run", "-o", "json", code=Exit.FAILED)
    assert (len(ran.json["changes"]), json.loads(ran.err)["kind"]) == (1, "full")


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


@pytest.mark.parametrize("is_reverted", [False, True])
def test_a_base_that_an_earlier_release_has_left_during_a_revert_is_read(
    team: Team, is_reverted: bool
) -> None:
    base_key = DEPLOY_BASES + team.prefix
    team.merge({"a": 1})
    earlier = team.client.value(base_key)["base"]
    revision = team.merge({"a": 2}, "-o", "json").json["revision"]
    record = {"base": earlier, "unfinished": team.client.value(base_key)["base"]}
    team.client.put(base_key, record | {"startedRevision": revision, "isRejected": True})
    if is_reverted:
        team.client.revert(revision)
    team.merge({"a": 3})
    assert team.stored == {"a": 3}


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


def test_the_advice_of_a_conflict_works_after_an_interrupted_deploy(
    team: Team, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(reconciling, "CHANGES_MAX", 1)
    file: Values = {"a": 1, "b": 1}
    with before_write(3, kill), pytest.raises(Killed):
        team.merge(file)
    team.edit("b", 2)
    team.paste(team.conflicts(file)["b"].replace("<VALUE>", "1"))
    team.merge(file)


def test_a_fix_follows_the_revert_of_an_interrupted_deploy(team: Team) -> None:
    team.merge({"pool": 10})
    with before_write(3, kill), pytest.raises(Killed):
        team.merge({"pool": 0})
    team.client.revert(team.revision)
    team.merge({"pool": 20})
    assert team.stored == {"pool": 20}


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


def test_a_key_that_is_edited_after_the_deploy_wrote_it_is_no_conflict(
    team: Team, monkeypatch: pytest.MonkeyPatch
) -> None:
    def edit() -> None:
        team.edit("a", 8)
        team.edit("b", 9)

    monkeypatch.setattr(reconciling, "CHANGES_MAX", 1)
    team.merge({"a": 1, "b": 1})
    file: Values = {"a": 2, "b": 2}
    with before_write(3, edit):
        commands = team.conflicts(file)
    assert list(commands) == ["b"]
    team.paste(commands["b"].replace("<VALUE>", "2"))
    team.merge(file)
    assert team.stored == {"a": 8, "b": 2}


def test_a_file_beyond_the_limit_has_no_base(team: Team, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(merging, "KEYS_MAX", 1)
    team.merge({"a": 1})
    assert "--merge takes 1" in team.merge({"a": 1, "b": 1}, code=Exit.FAILED).err
    assert "the next --merge has none" in team.replace({"a": 2, "b": 1}).err
    assert "has no deploy yet" in team.merge({"a": 3}, code=Exit.CONFLICT).err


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
