"""The states, alarms, output and exit codes of `kvorum status`."""

import io

import pytest
from msgspec.structs import replace
from rich.console import Console as RichConsole

from kvorum.cli import status
from kvorum.cli.arguments import parse
from kvorum.cli.cluster_view import ClusterSample, Process
from kvorum.cli.console import Console, Exit
from kvorum.cli.parsers.common import load
from kvorum.cli.status import Overview, exit_of, fields, margin, plain, rich_overview, rows_of
from kvorum.client.model import Member
from kvorum.schemas.health_issues import Health, HealthIssue, Kind
from tests.support.cli.command_line import Terminal
from tests.unit.cli.health.samples import dead, member, node, three


def kinds(sample: ClusterSample) -> list[Kind]:
    return [alarm.kind for alarm in Overview.of(sample).alarms]


def states(sample: ClusterSample) -> dict[str, Health]:
    return {row.name: row.state for row in rows_of(sample)}


def shown(sample: ClusterSample) -> str:
    return plain(Overview.of(sample))


def members(**of_three: object) -> list[Member]:
    return [member(1), member(2), member(3, **of_three)]  # type: ignore[arg-type]


class TestWell:
    def test_a_healthy_cluster_has_no_alarms(self) -> None:
        picture = Overview.of(three())
        assert picture.alarms == []
        assert exit_of(picture) is Exit.DONE
        assert set(states(picture.sample).values()) == {Health.OK}

    def test_the_table(self) -> None:
        lines = shown(three()).splitlines()
        assert lines[0] == "cluster c1: leader Node-1, term 3; 3 of 3 voters healthy, 1 may fail"
        assert lines[1].startswith("store: 12 keys, 3.3 KiB of 977 KiB; revision 31, history from")
        assert lines[1].endswith("; 1 lease, 2 watches on this node")
        assert "revision 31, all history kept;" in shown(three(store={"compactedRevision": 0}))
        table = [" ".join(line.split()) for line in lines[3:5]]
        assert table == [
            "NODE ROLE STATE TERM APPLIED LAG KEYS SIZE UP RELEASE ENDPOINT",
            "Node-1 leader ok 3 40 0 12 3.3 KiB 1.0 h 1.0 h:8081",
        ]
        assert len(lines) == 7

    def test_json_output(self) -> None:
        reported = fields(Overview.of(three()))
        assert (reported["leaderId"], reported["voters"], reported["votersWell"]) == (
            "Node-1",
            3,
            3,
        )
        assert reported["alarms"] == []
        nodes = reported["nodes"]
        assert isinstance(nodes, list)
        assert nodes[1]["name"] == "Node-2"
        assert nodes[1]["uptimeSeconds"] == 3_600

    def test_a_learner_is_no_voter(self) -> None:
        learner = member(3, role="learner", lag=1_000)
        found = [member(1), member(2), learner]
        sample = ClusterSample((node(1, found), node(2, found)))
        assert margin(rows_of(sample)) == (2, 2)
        assert "learner" in shown(sample)

    def test_terminal_output_has_the_same_content_in_colour(self) -> None:
        out = io.StringIO()
        sample = ClusterSample((*three().nodes[:2], dead(3)))
        console = RichConsole(file=out, width=200, force_terminal=True)
        console.print(rich_overview(Overview.of(sample)))
        assert "Node-1" in out.getvalue()
        assert "ALARM" in out.getvalue()
        assert "\x1b[" in out.getvalue()

    @pytest.mark.parametrize("width", [50, 80, 120])
    def test_a_narrow_terminal_keeps_name_state_and_endpoint(self, width: int) -> None:
        out = io.StringIO()
        console = RichConsole(file=out, width=width)
        sample = ClusterSample((*three().nodes[:2], dead(3)))
        console.print(rich_overview(Overview.of(sample), width))
        table = [line.split() for line in out.getvalue().splitlines() if line.startswith("Node-")]
        assert [line[0] for line in table] == ["Node-1", "Node-2", "Node-3"]
        assert "…" not in out.getvalue()
        assert table[0][-1] == "h:8081"
        assert ("RELEASE" in out.getvalue()) == (width == 120)


class TestAlarms:
    def test_all_endpoints_unreachable(self) -> None:
        sample = ClusterSample((dead(1), dead(2)))
        assert set(kinds(sample)) == {Kind.UNREACHABLE}
        assert exit_of(Overview.of(sample)) is Exit.UNAVAILABLE
        assert shown(sample).startswith("no cluster")

    def test_no_leader(self) -> None:
        found = [member(n, leader=0, active=None, lag=None) for n in (1, 2, 3)]
        sample = ClusterSample((node(1, found, leader=0), dead(2), dead(3)))
        assert Kind.NO_LEADER in kinds(sample)
        assert "no leader, term 3" in shown(sample)
        assert "may fail" not in shown(sample)
        assert exit_of(Overview.of(sample)) is Exit.UNAVAILABLE

    def test_a_silent_member_and_no_margin(self) -> None:
        found = members(active=False, lag=5)
        sample = ClusterSample((node(1, found), node(2, found)))
        assert states(sample)["Node-3"] is Health.SILENT
        assert kinds(sample) == [Kind.NO_MARGIN, Kind.SILENT]
        assert "one more failure would stop the cluster" in shown(sample)
        assert exit_of(Overview.of(sample)) is Exit.CONFLICT

    def test_five_voters_keep_a_margin_with_one_silent(self) -> None:
        found = [member(n, active=n != 5) for n in range(1, 6)]
        sample = ClusterSample((node(1, found),))
        assert kinds(sample) == [Kind.SILENT]
        assert "4 of 5 voters healthy, 1 may fail" in shown(sample)

    def test_an_endpoint_that_fell_silent_is_known_by_its_name(self) -> None:
        found = members(active=False)
        unknown = ClusterSample((node(1, found), node(2, found), dead(3), dead(4)))
        assert [row.name for row in rows_of(unknown)] == ["Node-1", "Node-2", "Node-3", "?", "?"]
        assert "h:8083 is unreachable: refused" in shown(unknown)
        known = ClusterSample((node(1, found), node(2, found), dead(3, "Node-3")))
        assert states(known)["Node-3"] is Health.UNREACHABLE
        assert len(rows_of(known)) == 3

    def test_the_only_unreachable_endpoint_is_matched_to_the_only_silent_member(self) -> None:
        found = members(active=False)
        sample = ClusterSample((node(1, found), node(2, found), dead(3)))
        assert states(sample)["Node-3"] is Health.UNREACHABLE
        assert "ALARM Node-3 (h:8083) is unreachable: refused" in shown(sample)

    def test_an_unreachable_endpoint_is_not_matched_to_an_active_member(self) -> None:
        sample = ClusterSample((node(1, members()), node(2, members()), dead(4)))
        assert [row.name for row in rows_of(sample)] == ["Node-1", "Node-2", "Node-3", "?"]

    @pytest.mark.parametrize(("lag", "state"), [(64, Health.OK), (65, Health.LAGGING)])
    def test_entries_that_are_missing(self, lag: int, state: Health) -> None:
        found = members(lag=lag)
        sample = ClusterSample((node(1, found), node(2, found)))
        assert states(sample)["Node-3"] is state

    def test_entries_that_are_not_applied(self) -> None:
        found = members()
        late = node(3, found, applied=100)
        sample = ClusterSample((node(1, found, committed=200, applied=200), late))
        assert (rows_of(sample)[2].lag, states(sample)["Node-3"]) == (100, Health.LAGGING)
        assert Kind.LAGGING in kinds(sample)

    def test_a_full_store(self) -> None:
        assert kinds(three(store={"isFull": True, "sizeBytes": 999_999})) == [Kind.FULL]
        assert kinds(three(store={"sizeBytes": 900_000})) == [Kind.NEARLY_FULL]
        small = node(2, members(), store={"quotaBytes": 3_500})
        assert kinds(ClusterSample((node(1, members()), small))) == [Kind.NEARLY_FULL]
        assert kinds(three(store={"sizeBytes": 900_000, "quotaBytes": 0})) == []

    def test_a_node_that_stopped_serving(self) -> None:
        sample = three(process=Process(is_serving=False, mismatches=2))
        assert states(sample)["Node-1"] is Health.NOT_SERVING
        assert kinds(sample) == [Kind.MISMATCH, Kind.NO_MARGIN, Kind.NOT_SERVING]
        assert "Node-1 found that nodes hold different data" in shown(sample)

    def test_two_clusters(self) -> None:
        found = members()
        sample = ClusterSample((node(1, found), node(2, found), node(3, found, cluster="c2")))
        assert Kind.SEVERAL_CLUSTERS in kinds(sample)
        assert [row.member is None for row in rows_of(sample)] == [False, False, False, True]

    def test_two_releases(self) -> None:
        assert kinds(three(process=Process("1.1"))) == [Kind.VERSIONS]

    def test_a_former_leader_that_does_not_know_it_yet(self) -> None:
        found = members()
        sample = ClusterSample((node(1, found, term=3), node(2, found, leader=2, term=4)))
        assert sample.leader is not None
        assert sample.leader.name == sample.leader_id == "Node-2"


class TestNotes:
    def test_only_the_leader_knows_the_others(self) -> None:
        found = [member(n, active=None, lag=None) for n in (1, 2, 3)]
        sample = ClusterSample((node(2, found),))
        assert states(sample) == {
            "Node-1": Health.UNKNOWN,
            "Node-2": Health.OK,
            "Node-3": Health.UNKNOWN,
        }
        assert "note: the leader, Node-1, was not queried" in shown(sample)
        assert kinds(sample) == [], "no node reports a failure"
        assert "leader Node-1, term 3, 3 voters" in shown(sample)

    def test_one_voter(self) -> None:
        sample = ClusterSample((node(1, [member(1)]),))
        assert "with a single voter, data is not replicated" in shown(sample)
        assert kinds(sample) == []

    def test_a_change_under_way(self) -> None:
        assert "a membership change is in progress" in shown(three(is_joint=True))


def test_escape_sequences_from_an_endpoint_are_not_printed() -> None:
    evil = dead(3)
    sample = ClusterSample((*three().nodes[:2], type(evil)(evil.endpoint, error="\x1b[2J")))
    assert "\x1b" not in shown(sample)


def test_a_terminal_is_kept_up_to_date_until_ctrl_c(monkeypatch: pytest.MonkeyPatch) -> None:
    found = members(active=False)
    after = ClusterSample((node(1, found), node(2, found)))
    looks = iter([three(), after])

    def look(*_: object) -> ClusterSample:
        try:
            return next(looks)
        except StopIteration:
            raise KeyboardInterrupt from None

    monkeypatch.setattr(status, "take_sample", look)

    out = Terminal()
    arguments = parse(["status", "--interval", "1ms"], {})
    code = load(arguments.run)(arguments, Console(io.StringIO(), out, io.StringIO()))
    assert code == Exit.CONFLICT, "as it was seen last"
    first, _, then = out.getvalue().partition("2 of 3 voters healthy")
    assert "3 of 3 voters healthy" in first
    assert "one more failure would stop the cluster" in then


def test_a_limit_that_several_nodes_report_is_shown_once() -> None:
    def reported(used: int) -> tuple[HealthIssue, ...]:
        return tuple(
            HealthIssue(Kind.NEAR_LIMIT, f"{name}: {used} of 100 watches; the client at 10.0.0.1")
            for name in ("Node-1", "Node-2")
        )

    sample = three()
    nodes = [replace(each, reported=reported(90 + at)) for at, each in enumerate(sample.nodes)]
    assert kinds(replace(sample, nodes=tuple(nodes))) == [Kind.NEAR_LIMIT] * 2
