"""What a command sends and says before and after a write, and its exit code."""

import io
import json
import re
import time
from unittest.mock import Mock

import httpx
import msgspec
import pytest
from msgspec.structs import replace

from kvorum.cli.arguments import parse
from kvorum.cli.session import ask_applications
from kvorum.cli.stdio import Console
from kvorum.client.tool_client import ToolClient
from kvorum.schemas.checks import ApplicationResult, CheckReport, CheckState
from kvorum.schemas.instances import GroupKind, InstanceState, Mirrors, RejectedKey, Rollout
from kvorum.schemas.verdicts import Remark
from tests.support.client.scripted import problem_response
from tests.unit.cli.mirrors.scripted_node import COMPLETE, SHOP, WEB_7, Node, shop_with

IN_FORCE = "shop v42: in force on 12 of 12 instances"
FAILED_RELOAD = Mirrors(
    Rollout.INCOMPLETE, [shop_with(InstanceState.RELOAD_FAILS, problem="exit code 1")]
)
WORKING = Mirrors(Rollout.INCOMPLETE, [shop_with(InstanceState.WORKING)], is_waiting=True)


def rejected(*problems: RejectedKey) -> Mirrors:
    group = replace(shop_with(InstanceState.REJECTS), problems=list(problems))
    return Mirrors(Rollout.REJECTED, [group])


def refusal(message: str) -> httpx.Response:
    problems = [Remark("shop/on", "on is not a boolean")]
    result = ApplicationResult(CheckState.REFUSED, "shop v42", "shop/", "web-7", problems)
    report = msgspec.to_builtins(CheckReport(CheckState.REFUSED, [result], message=message))
    return problem_response(422, "settings-rejected", message, check=report)


@pytest.mark.parametrize(("options", "mode"), [((), "wait"), (("--keep-rejected",), "skip")])
def test_a_write_that_no_mirror_follows_is_the_only_request(
    node: Node, options: tuple[str, ...], mode: str
) -> None:
    node.headers = {"Kvorum-Check": "skipped"}
    assert not node.put(*options)
    [request] = node.requests
    assert request.headers["x-kvorum-check"] == mode


def test_a_followed_write_asks_once_for_its_own_mirrors(node: Node) -> None:
    assert node.put().splitlines() == [IN_FORCE]
    _, request = node.requests
    expected = {"key": "shop/on", "revision": "8", "followers": "f1", "brief": "true"}
    assert dict(request.url.params).items() >= expected.items()


def test_a_refusal_says_that_nothing_was_written(node: Node) -> None:
    node.refusal = refusal("shop v42 on web-7 rejects this change: on is not a boolean")
    assert node.put(code=1).splitlines() == [
        "kvorum: shop v42 on web-7 rejects this change: on is not a boolean. Nothing was written",
        "  To store it anyway, as for a later release, add --keep-rejected.",
    ]
    error = json.loads(node.put("-o", "json", code=1))
    [application] = error["check"]["applications"]
    assert (error["kind"], application["problems"][0]["key"]) == ("settings-rejected", "shop/on")


def test_an_unchecked_write_says_so(node: Node) -> None:
    node.headers["Kvorum-Check"] = "unchecked"
    warning, result = node.put().splitlines()
    assert (warning.startswith("warning: this change was stored unchecked"), result) == (
        True,
        IN_FORCE,
    )
    assert "stored unchecked" in json.loads(node.put("-o", "json"))["warning"]


def test_an_unchecked_write_names_the_release_that_has_stopped(node: Node) -> None:
    node.headers["Kvorum-Check"] = "unchecked"
    node.mirrors_at = lambda _: Mirrors(Rollout.COMPLETE, [], absent=["shop v42"])
    reason = "no instance of shop v42 is connected"
    assert node.put() == f"warning: this change was stored unchecked, because {reason}\n"
    assert node.kvorum("mirrors").err == f"warning: {reason}, so changes are unchecked\n"


def test_a_stuck_instance_is_named_with_its_reason(node: Node) -> None:
    since_ms = int(time.time() * 1000)
    group = shop_with(InstanceState.RELOAD_FAILS, problem="exit code 1", since_ms=since_ms)
    node.mirrors_at = lambda _: Mirrors(Rollout.INCOMPLETE, [group])
    said = re.sub(r"since [-\d: ]*\d", "since TIME", node.put(code=9))
    assert said.splitlines() == [
        "shop v42: in force on 11 of 12 instances",
        "  web-7 (/etc/shop.json, process 412): the reload fails since TIME: exit code 1",
        "kvorum: the change is stored, but the settings are not in force on all instances",
    ]


@pytest.mark.parametrize(
    ("found", "code", "said"),
    [
        (Mirrors(Rollout.COMPLETE, []), 0, ""),
        (replace(COMPLETE, silent_members=["kv-2"]), 0, "warning: kv-2 has not listed"),
        (Mirrors(Rollout.COMPLETE, [shop_with(InstanceState.NO_ACCESS)]), 0, "warning: shop v42"),
        (rejected(), 7, "the change is stored, but an application rejects the settings"),
        (FAILED_RELOAD, 9, "the reload fails"),
        (
            Mirrors(Rollout.INCOMPLETE, [replace(SHOP, kind=GroupKind.ENDED, counts={})]),
            9,
            "has stopped running",
        ),
        (problem_response(500, "internal"), 9, "unknown whether the settings are in force"),
    ],
)
def test_the_node_decides_the_exit_code(
    node: Node, found: Mirrors | httpx.Response, code: int, said: str
) -> None:
    node.mirrors_at = lambda _: found
    assert said in node.put(code=code)
    assert ("warning: " in node.put("--keep-rejected")) == bool(said)


@pytest.mark.parametrize(("state", "code"), [("accepted", 0), ("unchecked", 9), ("invalid", 9)])
def test_a_proxy_that_blocks_the_route_fails_only_a_doubtful_write(
    node: Node, state: str, code: int
) -> None:
    node.headers["Kvorum-Check"] = state
    node.mirrors_at = lambda _: httpx.Response(403, text="<html>")
    assert "unknown whether the settings are in force" in node.put(code=code)


def test_the_advice_starts_with_the_rejected_key(
    node: Node,
) -> None:
    node.mirrors_at = lambda _: rejected(RejectedKey("shop/rate", "rate is not an integer", 5))
    assert node.put(code=7).splitlines()[1:3] == [
        "  shop/rate is rejected (changeset 5): rate is not an integer",
        "  To undo changeset 5: kvorum revert 5",
    ]
    node.mirrors_at = lambda _: rejected(RejectedKey("shop/", "low exceeds high"))
    said = node.put(code=7)
    assert "To find the cause: kvorum history --changesets --prefix shop/" in said
    assert "revert" not in said


def test_instances_beyond_the_listed_ones_are_counted(node: Node) -> None:
    silent = [replace(WEB_7, state=InstanceState.SILENT, pid=pid) for pid in range(5)]
    listed = replace(SHOP, counts={InstanceState.SILENT: 7}, instances=silent)
    hidden = replace(SHOP, name="an application", counts={InstanceState.CANNOT_WRITE: 1})
    node.mirrors_at = lambda _: Mirrors(Rollout.INCOMPLETE, [listed, hidden])
    assert node.put(code=9).splitlines()[6:9] == [
        "  2 more instances: does not respond",
        "an application: in force on 0 of 1 instance",
        "  1 instance: cannot write the file",
    ]


def test_only_written_keys_that_no_type_uses_get_a_warning(node: Node) -> None:
    def put(*warnings: list[Remark]) -> list[str]:
        groups = [replace(SHOP, warnings=each) for each in warnings]
        node.mirrors_at = lambda _: Mirrors(Rollout.COMPLETE, groups)
        return node.put().splitlines()

    unused = Remark("shop/on", "on matches no field")
    misspelt = Remark("shop/on", "on matches no field (did you mean one?)")
    older = Remark("shop/old", "old matches no field")
    both = "shop v42: in force on 24 of 24 instances"
    assert put([unused, older], [misspelt, older]) == [f"warning: shop v42: {misspelt.text}", both]
    assert put([unused], []) == [both]


def test_a_long_wait_shows_progress(node: Node) -> None:
    node.mirrors_at = lambda now_s: WORKING if now_s < 15 else COMPLETE
    assert node.put().splitlines() == [
        "waiting for shop v42: in force on 11 of 12 instances (2 s)",
        "waiting for shop v42: in force on 11 of 12 instances (12 s)",
        IN_FORCE,
    ]


def test_with_json_an_error_is_alone_and_lists_the_instances(node: Node) -> None:
    node.mirrors_at = lambda now_s: WORKING if now_s < 15 else FAILED_RELOAD
    error = json.loads(node.put("-o", "json", code=9))
    assert error["mirrors"] == json.loads(msgspec.json.encode(FAILED_RELOAD))
    node.mirrors_at = lambda _: COMPLETE
    assert not node.put("-o", "json")


def test_an_interrupted_wait_says_that_the_change_is_stored(node: Node) -> None:
    node.mirrors_at = Mock(side_effect=KeyboardInterrupt)
    assert "the change is stored, but the wait" in node.put(code=130)


def test_reported_names_cannot_control_the_terminal_or_add_lines(node: Node) -> None:
    text = "a\x1b[2J\nforged"
    group = shop_with(InstanceState.REJECTS, host=text, file=text, problem=text)
    group = replace(group, name=text, prefix=text, problems=[RejectedKey(text, text)])
    node.mirrors_at = lambda _: Mirrors(Rollout.REJECTED, [group], silent_members=[text])
    said = node.put(code=7) + node.kvorum.shown("mirrors")[0]
    node.refusal = refusal(text)
    said += node.put(code=1)
    assert ("\x1b" in said, "\nforged" in said) == (False, False)


@pytest.mark.parametrize(("output", "lines"), [("table", 2), ("json", 0)])
def test_a_slow_check_shows_progress(node: Node, output: str, lines: int) -> None:
    console = Console(io.StringIO(), io.StringIO(), io.StringIO())
    with ToolClient(endpoints="http://a:1", transport=node.transport) as client:
        ask_applications(client, parse(["put", "k", "1", "-o", output], {}), console)
        for waited_s in (5, 10, 15):
            client.executor.pause(5)
            client.checks.on_wait(waited_s)
    assert console.stderr.getvalue().count("an application's check of this change") == lines
