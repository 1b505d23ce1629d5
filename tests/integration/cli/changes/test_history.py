"""Unchanged writes and --since in `kvorum history`, against a real node."""

import json
import re
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

import pytest

from kvorum.bulk.history.past_states import DatedChange
from kvorum.cli import progress
from kvorum.client import Client, txn
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess
from tests.support.wait import eventually


@pytest.fixture
def client(node: NodeProcess) -> Iterator[Client]:
    with Client(node.url) as client:
        yield client


def test_a_write_of_the_same_value_is_unchanged(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    for value in (10, 10, 11):
        client.put(own, value)
    client.put(own, b"11", content_type="text/plain")
    client.delete(own)

    listed = [line.split("  ")[-1] for line in kvorum("history", own).lines[1:6]]
    assert listed == [f"- {own}", f"~ {own}", f"~ {own}", f"= {own} (unchanged)", f"+ {own}"]
    assert kvorum("history", own, "--values").lines[4].endswith(f"= {own}: 10 (unchanged)")
    changes = kvorum("history", own, "-o", "json").json["changes"]
    assert [change["unchanged"] for change in changes] == [False, False, False, True, False]
    assert (changes[3]["change"], "new" in changes[3]) == ("changed", False)


def write_keys(client: Client, prefix: str, count: int, value: int = 1) -> int:
    return client.batch(txn.put(f"{prefix}{number:03}", value) for number in range(count)).revision


def test_a_large_revision_does_not_hide_the_earlier_ones(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    client.put(f"{own}000", 1)
    good = write_keys(client, own, 2, value=2)
    client.put(f"{own}002", 1)
    large = write_keys(client, own, 60)
    client.delete(f"{own}000")
    words = ("history", "--prefix", own, "--values")

    printed = kvorum(*words)
    rows = [(int(line.split()[0]), line.split("  ")[-1]) for line in printed.lines[1:7]]
    assert rows[1] == (large, "60 keys: 57 added, 2 changed, 1 unchanged")
    assert (good, f"~ {own}000: 1 -> 2") in rows
    assert printed.lines[7].startswith("large revisions show only their counts")
    assert "older changes" not in printed.out

    printed = kvorum(*words, "--limit", "4")
    assert printed.lines[4].startswith(f"{good} ")
    assert "older changes" in printed.lines[6]
    assert len(kvorum(*words, "--limit", "4", "-o", "json").json["changes"]) == 4
    assert "keys:" not in kvorum(*words, "--limit", "65").out
    assert "keys:" not in kvorum(*words, "-o", "raw").out


def test_the_revisions_of_a_large_import_do_not_hide_the_earlier_ones(
    kvorum: CommandLine, client: Client, own: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    good = client.put(f"{own}good", 1).revision
    revisions = [write_keys(client, f"{own}{batch}/", 11) for batch in range(60)]
    monkeypatch.setattr(DatedChange, "time_text", "one second")  # however slow the machine is
    _, burst, earlier, *_ = kvorum("history", "--prefix", own).lines
    assert burst.startswith(f"{revisions[0]}-{revisions[-1]} ")
    assert burst.endswith("660 keys: 660 added")
    assert earlier.startswith(f"{good} ")


def test_a_large_revision_is_listed_if_it_hides_no_other(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    write_keys(client, own, 60)
    text = kvorum("history", "--prefix", own).out
    assert (text.count(f"  + {own}"), "older changes" in text) == (50, True)


def test_since_omits_the_older_changes(kvorum: CommandLine, client: Client, own: str) -> None:
    def later_time() -> str:
        moment = datetime.now(UTC) + timedelta(milliseconds=2)
        eventually("a later stamp", lambda: datetime.now(UTC) > moment)
        return moment.isoformat()

    client.put(own, 1)
    words = ("history", own, "--since", later_time())
    client.put(own, 2)
    revision = client.put(own, 3).revision

    found = kvorum(*words, "--limit", "2", "--values", "-o", "json").json
    assert [change["new"]["value"] for change in found["changes"]] == [3, 2]
    assert (found["more"], found["warnings"]) == (False, [])
    assert "there are older changes" in kvorum(*words, "--limit", "1").out
    assert f"no changes of {own} since" in kvorum("history", own, "--since", later_time()).out
    kvorum("compact", str(revision))
    assert "changes after --since may be missing" in kvorum(*words).err


def test_the_time_that_is_shown_selects_its_change(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    client.put(own, 1)
    table = kvorum("history", own).out
    (shown,) = re.findall(r"\d{4}-\S+ \S+", table.splitlines()[1])

    assert kvorum("history", own, "--since", shown, "--until", shown).out == table


@pytest.mark.parametrize(("text", "reason"), [("40", "not a time"), ("2999-01-01", "the future")])
def test_since_takes_a_past_time(
    kvorum: CommandLine, capsys: pytest.CaptureFixture[str], text: str, reason: str
) -> None:
    with pytest.raises(SystemExit, match="2"):
        kvorum("history", "a", "--since", text, "-o", "json")
    assert reason in json.loads(capsys.readouterr().err)["error"]


def test_changesets_are_listed_one_by_one_or_each_in_a_line(
    kvorum: CommandLine, client: Client, own: str
) -> None:
    client.put(f"{own}a", 0)
    deploy = client.changeset("deploy\n1a2b")
    client.batch([txn.put(f"{own}a", 1), txn.put(f"{own}b", 1)], changeset=deploy)
    other = client.put(f"{own}other", 1).revision
    client.put(f"{own}c", 1, changeset=deploy)

    heading, newest, *_ = kvorum("history", "--prefix", own).lines
    assert heading.split() == ["REVISION", "CHANGESET", "TIME", "USER", "MESSAGE", "CHANGE"]
    assert newest.split()[:2] == [str(other + 1), str(deploy.number)]
    assert newest.endswith(f"deploy 1a2b  + {own}c")

    changes = kvorum("history", "--changeset", str(deploy.number), "-o", "json").json["changes"]
    found = [(change["key"], change["changeset"], change["message"]) for change in changes]
    assert found == [(own + name, deploy.number, "deploy\n1a2b") for name in "cab"]

    _, single, several, *_ = kvorum("history", "--prefix", own, "--changesets").lines
    assert (single.split()[0], single.endswith(f"+ {own}other")) == (str(other), True)
    assert several.split()[0] == str(deploy.number)
    assert several.endswith("deploy 1a2b  3 keys: 2 added, 1 changed")
    listed = kvorum("history", "--prefix", own, "--changesets", "--limit", "2", "-o", "json").json
    counts = [(each["changeset"], each["added"], each["changed"]) for each in listed["changesets"]]
    assert (counts, listed["more"]) == ([(other, 1, 0), (deploy.number, 2, 1)], True)

    client.cluster.compact(deploy.number)
    rest = kvorum("history", "--changeset", str(deploy.number))
    assert f"may lack changes of changeset {deploy.number}" in rest.err


@pytest.mark.parametrize("listed", ["changes", "changesets"])
def test_filters_select_by_author_message_and_end_time(
    kvorum: CommandLine, client: Client, own: str, listed: str
) -> None:
    deploy = client.put(own, 1, message="Deploy 1a2b").revision
    deployed = next(client.history(own)).time
    eventually("a later stamp", lambda: datetime.now(UTC) > deployed + timedelta(milliseconds=2))
    later = client.put(own, 2).revision
    words = ("history", own, *(["--changesets"] if listed == "changesets" else []))

    def found(*options: str) -> list[int]:
        return [each["changeset"] for each in kvorum(*words, *options, "-o", "json").json[listed]]

    assert found("-m", "deploy") == found("--until", deployed.isoformat()) == [deploy]
    assert found("--author", "(anonymous)", "--until", "2999-01-01") == [later, deploy]
    nothing = kvorum(*words, "--author", "ann", "--message", "x").out
    assert f"no changes of {own} by ann with 'x' in their message" in nothing
    assert "swap" in kvorum(*words, "--since", "1h ago", "--until", "2h ago", code=2).err
    assert "add --changesets" in kvorum("history", "--author", "ann", code=2).err


def test_the_client_has_the_same_filters(client: Client, own: str) -> None:
    deploy = client.put(own, 1, message="Deploy 1a2b").revision
    at = next(client.history(own)).time
    client.put(own, 2)
    [change] = client.history(own, author="anonymous", message="deploy", since=at, until=at)
    assert change.revision == deploy
    assert list(client.history(own, user="ann")) == []
    assert list(client.history(own, until=at - timedelta(milliseconds=1))) == []
    with pytest.raises(TypeError, match="since must be a datetime"):
        client.history(own, since="yesterday")


def test_a_long_search_shows_progress(
    kvorum: CommandLine, client: Client, own: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    client.put(f"{own}rate", 1, message="deploy")
    for value in range(21):  # more than two pages examine
        write_keys(client, own, 500, value)
    monkeypatch.setattr(progress, "LINES_EVERY_S", 0)
    words = ("history", "--prefix", own, "--changesets", "-m", "deploy")
    ran = kvorum(*words)
    assert (f"+ {own}rate" in ran.out, "searching revisions: " in ran.err) == (True, True)
    assert kvorum(*words, "-o", "json").err == ""
