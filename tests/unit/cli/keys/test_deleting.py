"""`kvorum del` when it fails after deleting some keys."""

import io
import json
import re
from collections.abc import Collection, Iterator
from functools import partial

import httpx
import pytest

from kvorum.cli import session
from kvorum.cli.arguments import parse
from kvorum.cli.keys.deleting import run_del
from kvorum.cli.stdio import Console, Exit
from kvorum.client.tool_client import ToolClient
from kvorum.errors import OutcomeUnknown
from kvorum.rest.errors import _translate
from tests.support.cli.command_line import CommandLine
from tests.support.client.scripted import Handler, key_page, ok, problem_response, written

NOBODY = problem_response(503, "unavailable", "there is no leader")
UNKNOWN = problem_response(504, "timeout", "the outcome is unknown")


def run_of(
    monkeypatch: pytest.MonkeyPatch, handler: Handler, *, stored: Collection[str] = ()
) -> CommandLine:
    """Let ``handler`` respond to the writes.

    Reads count 30,000 keys at revision 5, and find those of ``stored`` by name.
    """

    def node(request: httpx.Request) -> httpx.Response:
        if request.method == "GET" and request.url.path == "/keys":
            if "countOnly" in request.url.params:
                return ok(items=[], count=30_000, revision=5)
            key = request.url.params.get("start")
            found = {"key": key, "createRevision": 1, "modRevision": 1, "version": 1}
            return key_page([found] if key in stored else [], revision=5)
        if request.url.path == "/mirrors":
            return ok(rollout="complete", groups=[])
        response = handler(request)
        response.headers["kvorum-check"] = "skipped"
        return response

    monkeypatch.setattr(
        session, "ToolClient", partial(ToolClient, transport=httpx.MockTransport(node))
    )
    return CommandLine("http://a:1")


def answers(*first: httpx.Response, last: httpx.Response) -> Handler:
    left: Iterator[httpx.Response] = iter(first)
    return lambda _request: next(left, last)


def part(revision: int, *, more: bool = True) -> httpx.Response:
    response = ok(revision=revision, deleted=10_000, more=more, requestId="r")
    response.headers["kvorum-changeset"] = "6"
    return response


@pytest.mark.usefixtures("virtual_clock")
@pytest.mark.parametrize(("end", "code"), [(NOBODY, Exit.FAILED), (UNKNOWN, Exit.UNKNOWN)])
def test_a_range(monkeypatch: pytest.MonkeyPatch, end: httpx.Response, code: int) -> None:
    run = run_of(monkeypatch, answers(part(6), part(7), last=end))
    err = run("del", "--prefix", "a/", "--timeout", "1s", code=code).err
    assert "\nkvorum: deleted 20000 keys at revisions 6 to 7, then: " in err
    assert "othing was applied" not in err
    assert "To finish it: kvorum del --prefix a/ --timeout 1s" in err
    assert ("--request-id" in err) is (code == Exit.UNKNOWN)


@pytest.mark.usefixtures("virtual_clock")
def test_a_partly_deleted_range_is_reported_in_json(monkeypatch: pytest.MonkeyPatch) -> None:
    run = run_of(monkeypatch, answers(part(6), last=NOBODY))
    err = run("del", "--all", "-o", "json", "--timeout", "1s", code=Exit.FAILED).err
    result = json.loads(err)  # Programs parse all of it, or its only line.
    assert err.count("\n") == 1
    announcement = result["beforeWrites"]
    assert announcement["undo"] == result["undo"] == "kvorum revert 6"
    assert result["kind"] == "failed"
    assert (result["deleted"], result["firstRevision"], result["revision"]) == (10_000, 6, 6)


@pytest.mark.usefixtures("virtual_clock")
def test_a_range_of_which_nothing_is_deleted(monkeypatch: pytest.MonkeyPatch) -> None:
    run = run_of(monkeypatch, answers(last=NOBODY))
    err = run("del", "--all", "--timeout", "1s", code=Exit.UNAVAILABLE).err
    assert "Nothing was applied" in err


@pytest.mark.parametrize("more", [False, True])
def test_a_replay_warning_is_shown_only_if_the_whole_range_was_replayed(
    monkeypatch: pytest.MonkeyPatch, more: bool
) -> None:
    """The first part is replayed by its request ID, and the rest is deleted now."""
    repeated = part(6, more=more)
    repeated.headers["idempotent-replayed"] = "true"
    run = run_of(monkeypatch, answers(repeated, last=part(7, more=False)))
    ran = run("del", "--prefix", "a/", "--request-id", "r")
    assert ("nothing was changed now" in ran.err) is not more


@pytest.mark.usefixtures("virtual_clock")
@pytest.mark.parametrize("error", [OutcomeUnknown("it timed out", request_id="r"), KeyError()])
@pytest.mark.parametrize("selection", ["a", "a b", "--all"])
def test_an_error_has_no_advice_about_headers(
    monkeypatch: pytest.MonkeyPatch, error: Exception, selection: str
) -> None:
    failed = _translate(error)
    response = problem_response(failed.problem_type.status, "any", str(failed), **failed.fields)
    run = run_of(monkeypatch, answers(last=response))
    err = run("del", *selection.split(), code=Exit.UNKNOWN).err
    assert "may or may not" in err
    assert not re.search("header|Idempotency|GET /", err)


def test_a_range_in_several_changesets_has_no_undo(monkeypatch: pytest.MonkeyPatch) -> None:
    """The history has lost the changeset by the second write, which starts another."""
    parts = [part(6), part(7, more=False)]
    parts[1].headers["kvorum-changeset"] = "7"
    err = run_of(monkeypatch, answers(*parts, last=NOBODY))("del", "--all").err
    assert "To undo it" not in err[err.index("This cannot be reverted as a whole") :]


def test_a_range_until_ctrl_c(monkeypatch: pytest.MonkeyPatch) -> None:
    found = iter([part(6)])

    def handler(_request: httpx.Request) -> httpx.Response:
        for response in found:
            return response
        raise KeyboardInterrupt

    arguments = parse(["del", "--all"], run_of(monkeypatch, handler).environ)
    err = io.StringIO()
    with pytest.raises(KeyboardInterrupt):
        run_del(arguments, Console(io.StringIO(), io.StringIO(), err))
    assert "kvorum: deleted 10000 keys at revision 6, then: interrupted\n" in err.getvalue()
    assert "It may have deleted up to 10000 more keys." in err.getvalue()


@pytest.mark.usefixtures("virtual_clock")
def test_several_keys(monkeypatch: pytest.MonkeyPatch) -> None:
    first = written(6)
    first.headers["kvorum-changeset"] = "6"
    run = run_of(monkeypatch, answers(first, last=UNKNOWN), stored={"b b"})
    err = run("del", "a", "b b", "c", "--timeout", "1s", code=Exit.UNKNOWN).err
    assert err.startswith("kvorum: deleted 1 key before b b, then: ")
    assert re.search(r"To finish it: kvorum del 'b b' --request-id \w+ && kvorum del c\n", err)
    assert "kvorum revert 6" in err

    run = run_of(monkeypatch, answers(written(6), last=NOBODY))
    err = run("del", "a", "b", "c", "--timeout", "1s", code=Exit.FAILED).err
    assert "To finish it: kvorum del b c\n" in err

    run = run_of(monkeypatch, answers(last=NOBODY))
    run("del", "a", "b", "--timeout", "1s", code=Exit.UNAVAILABLE)


@pytest.mark.usefixtures("virtual_clock")
def test_a_missing_key_with_an_unknown_outcome_does_not_block_the_rest(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    run = run_of(monkeypatch, answers(written(6), last=UNKNOWN), stored={"a", "c"})
    err = run("del", "a", "missing", "c", "--timeout", "1s", code=Exit.UNKNOWN).err
    assert "To finish it: kvorum del missing c\n" in err


def test_an_unavailable_previous_value_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    run = run_of(monkeypatch, answers(last=written(6)))
    reported = run("del", "a", "--previous")
    assert reported.lines == ["deleted a at revision 6"]
    assert "previous value is no longer available" in reported.err
    assert "previous" not in run("del", "a", "--previous", "-o", "json").json
