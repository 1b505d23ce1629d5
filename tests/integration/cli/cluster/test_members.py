"""`kvorum member …` and `kvorum transfer` against a served node: output, errors, exit codes."""

import io
import json
import select
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from kvorum.cli.arguments import parse
from kvorum.cli.parsers.common import load
from kvorum.cli.stdio import Console
from kvorum.errors import NoLeader
from tests.integration.rest.server import serving
from tests.support.cli.command_line import Ran, Terminal
from tests.support.net.dead_endpoint import dead_endpoint
from tests.support.rest.fake_service import FakeOverviews, FakeService


def kvorum(line: str, endpoint: str, *, stdin: io.StringIO | None = None) -> Ran:
    """Run one command, non-interactively unless ``stdin`` is given."""
    arguments = parse(line.split(), {"KVORUM_ENDPOINT": endpoint})
    out, err = io.StringIO(), io.StringIO()
    code = load(arguments.run)(arguments, Console(stdin or io.StringIO(), out, err))
    return Ran(code, out.getvalue().encode(), err.getvalue())


def test_members_are_listed_as_a_table(endpoint: str) -> None:
    run = kvorum("member list", endpoint)
    assert (run.code, run.err) == (0, "")
    assert run.out.splitlines()[:2] == [
        "ID              NAME    ROLE   STATE   LAG",
        "localhost:8001  Node-1  voter  leader  0",
    ]


def test_members_are_listed_as_json(endpoint: str) -> None:
    run = kvorum("member list -o json", endpoint)
    assert [member["name"] for member in json.loads(run.out)["members"]] == [
        "Node-1",
        "Node-2",
        "Node-3",
    ]


def test_a_member_is_added_promoted_and_removed(endpoint: str, service: FakeService) -> None:
    added = kvorum("member add localhost:8006", endpoint)
    assert "added localhost:8006#2 as a learner" in added.out
    promoted = kvorum("member promote localhost:8006#2", endpoint)
    assert promoted.out == "promoted localhost:8006#2 to voter: 4 voters, of which 1 may fail\n"
    removed = kvorum("member remove localhost:8006#2", endpoint)
    assert removed.out == "removed localhost:8006#2: 3 voters, of which 1 may fail\n"
    assert {added.code, promoted.code, removed.code} == {0}
    assert len(service.membership.members) == 3


@pytest.mark.parametrize(
    ("expected", "text"),
    [(0, "3 voters, of which 0 may fail"), (None, "3 voters; `status` shows how many may fail")],
)
def test_a_removal_that_leaves_no_leader_does_not_guess_the_margin(
    endpoint: str,
    service: FakeService,
    monkeypatch: pytest.MonkeyPatch,
    expected: int | None,
    text: str,
) -> None:
    kvorum("member add localhost:8006", endpoint)
    kvorum("member promote localhost:8006", endpoint)
    status = FakeOverviews._status
    monkeypatch.setattr(
        FakeOverviews, "_status", lambda *given: replace(status(*given), margin_if_removed=expected)
    )
    monkeypatch.setattr(
        service, "margin", lambda: 0 if len(service.membership.voters) == 4 else None
    )
    assert kvorum("member remove Node-1", endpoint).out == f"removed Node-1: {text}\n"


def test_a_change_can_be_shown_as_json(endpoint: str) -> None:
    run = kvorum("member add localhost:8006 -o json", endpoint)
    assert json.loads(run.out)["member"]["id"] == "localhost:8006#2"


@pytest.mark.parametrize(
    ("line", "leader"), [("transfer", "Node-2"), ("transfer localhost:8003", "Node-3")]
)
def test_leadership_is_transferred(endpoint: str, line: str, leader: str) -> None:
    run = kvorum(line, endpoint)
    assert (run.code, run.out) == (0, f"{leader} is now the leader\n")


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("member add localhost:8001", "kvorum: localhost:8001 is the address of member"),
        ("member add localhost", "kvorum: address: 'localhost' must end in a port"),
        ("member promote Node-1", "kvorum: localhost:8001 is already a voter"),
        ("member remove Node-9", "kvorum: no member has the id, address or name 'Node-9'"),
        ("transfer Node-9", "kvorum: no member has the id, address or name 'Node-9'"),
    ],
)
def test_a_rejected_change_prints_the_error_of_the_cluster(
    endpoint: str, line: str, words: str
) -> None:
    run = kvorum(line, endpoint)
    assert (run.code, run.out) == (1, "")
    assert run.err.startswith(words)


class TestRemovalOnATerminal:
    def test_removal_asks_for_confirmation(self, endpoint: str, service: FakeService) -> None:
        run = kvorum("member remove Node-3", endpoint, stdin=Terminal("y\n"))
        assert run.code == 0
        assert "localhost:8003  Node-3  voter" in run.err
        assert "Permanently remove Node-3? Its ID cannot be reused. [y/N]" in run.err
        assert len(service.membership.members) == 2

    @pytest.mark.parametrize("typed", ["\n", "n\n", "", "Y?\n"])
    def test_anything_but_yes_means_no(
        self, endpoint: str, service: FakeService, typed: str
    ) -> None:
        run = kvorum("member remove Node-3", endpoint, stdin=Terminal(typed))
        assert run.code == 1
        assert run.err.endswith("kvorum: nothing was removed\n")
        assert len(service.membership.members) == 3

    def test_the_yes_option_skips_the_prompt(self, endpoint: str, service: FakeService) -> None:
        run = kvorum("member remove Node-3 --yes", endpoint, stdin=Terminal(""))
        assert (run.code, run.err) == (0, "")
        assert len(service.membership.members) == 2


class TestEndpoints:
    def test_the_next_one_is_tried_if_one_is_unreachable(
        self, endpoint: str, service: FakeService
    ) -> None:
        with dead_endpoint() as dead:
            assert kvorum("member list", f"{dead},{endpoint}").code == 0
            assert kvorum("member remove Node-3", f"{dead},{endpoint}").code == 0
        assert len(service.membership.members) == 2

    def test_all_unreachable_prints_one_hint(self) -> None:
        with dead_endpoint() as dead, dead_endpoint() as other:
            run = kvorum("member list", f"{dead},{other}")
        assert run.code == 5
        assert f"kvorum: {dead} cannot be reached: Connection refused" in run.err
        assert f"{other} cannot be reached" in run.err
        assert (
            run.err.count("Check that a node is running there and that this is its REST_ADDRESS")
            == 1
        )

    def test_one_without_a_leader_is_skipped(self, endpoint: str, service: FakeService) -> None:
        with serving() as (cut_off, port):
            cut_off.failure = NoLeader("no leader is known")
            other = f"http://127.0.0.1:{port}"
            alone = kvorum("member remove Node-3", other)
            assert (alone.code, alone.out) == (5, "")
            assert alone.err == f"kvorum: {other} is temporarily unavailable: no leader is known\n"
            assert kvorum("member remove Node-3", f"{other},{endpoint}").code == 0
        assert len(service.membership.members) == 2

    def test_the_leaders_list_is_preferred(self, endpoint: str) -> None:
        with serving() as (follower, port):
            follower.leads, follower.leader_id = False, "Node-1"
            other = f"http://127.0.0.1:{port}"
            assert (
                "localhost:8001  Node-1  voter  leader  0"
                in kvorum("member list", f"{other},{endpoint}").out
            )
            assert (
                "state and lag are known only to the leader (Node-1),"
                in kvorum("member list", other).out
            )

    def test_a_silent_one_is_waited_for_only_once(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as silent, serving() as (follower, port):
            follower.leads, follower.leader_id = False, "Node-1"
            other = f"http://127.0.0.1:{port}"
            assert kvorum("member list", other).code == 0  # The first response takes longer.
            endpoints = f"http://127.0.0.1:{silent.getsockname()[1]},{other}"
            assert kvorum("--timeout 2s member list", endpoints).code == 0
            silent.setblocking(False)
            with silent.accept()[0], pytest.raises(BlockingIOError):
                silent.accept()


@contextmanager
def raw_server(answer: bytes) -> Iterator[str]:
    """Run a server that reads one request per connection, sends ``answer`` and closes."""
    with socket.create_server(("127.0.0.1", 0)) as listener:

        def serve() -> None:
            while True:
                try:
                    connection, _ = listener.accept()
                except OSError:  # closed: the test is over
                    return
                with connection:
                    connection.recv(65536)
                    connection.sendall(answer)

        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        try:
            yield f"http://127.0.0.1:{listener.getsockname()[1]}"
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            thread.join(10)


class TestBrokenResponses:
    def test_a_change_whose_response_is_lost_is_not_retried(
        self, endpoint: str, service: FakeService
    ) -> None:
        with raw_server(b"") as broken:
            run = kvorum("member remove Node-3", f"{broken},{endpoint}")
        assert run.code == 6
        assert "Server disconnected" in run.err
        assert (
            "The change may or may not have been made. Check the result with `kvorum member list`"
        ) in run.err
        assert len(service.membership.members) == 3

    def test_a_list_is_retried_on_the_next_endpoint(self, endpoint: str) -> None:
        with raw_server(b"") as broken:
            assert kvorum("member list", f"{broken},{endpoint}").code == 0

    @pytest.mark.parametrize(
        ("response", "code", "words"),
        [
            (b"\x00\x00\x12\x04", 5, "does not speak plain HTTP"),
            (
                b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok",
                1,
                "is not a compatible kvorum node",
            ),
            (b"HTTP/1.1 404 No\r\ncontent-length: 9\r\n\r\nnot here!", 1, "kvorum: not here!"),
            (
                b"HTTP/1.1 503 No\r\ncontent-length: 4\r\n\r\nfull",
                5,
                "is temporarily unavailable: 503 full",
            ),
        ],
    )
    def test_a_server_that_is_no_node_is_reported(
        self, response: bytes, code: int, words: str
    ) -> None:
        with raw_server(response) as outsider:
            run = kvorum("member list", outsider)
        assert (run.code, run.out) == (code, "")
        assert words in run.err


class TestConventions:
    def test_an_error_as_json(self, endpoint: str) -> None:
        run = kvorum("member promote Node-1 -o json", endpoint)
        assert run.code == 1
        result = json.loads(run.err)
        assert (result["kind"], result["exitCode"]) == ("failed", 1)
        assert result["error"].startswith("localhost:8001 is already a voter")

    def test_raw_output_prints_the_response_unchanged(self, endpoint: str) -> None:
        assert kvorum("member list -o raw", endpoint).out.count("\n") == 1

    def test_a_time_limit(self, monkeypatch: pytest.MonkeyPatch) -> None:
        with socket.create_server(("127.0.0.1", 0)) as silent:

            def clock() -> float:
                """Stay at 0 until the client connects, so that its attempt gets the whole limit."""
                pending, _, _ = select.select([silent], [], [], 0)
                return 0.05 if pending else 0.0

            monkeypatch.setattr("kvorum.client.state.time", SimpleNamespace(monotonic=clock))
            port = silent.getsockname()[1]
            run = kvorum("--timeout 50ms member list", f"http://127.0.0.1:{port}")
        assert run.code == 5
        assert "failed: no response within 0.05 s" in run.err
