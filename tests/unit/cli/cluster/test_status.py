"""The states, health issues, output and exit codes of `kvorum status`."""

import io

import pytest
from msgspec.structs import replace

from kvorum.cli.arguments import parse
from kvorum.cli.cluster import status
from kvorum.cli.cluster.live import RED
from kvorum.cli.cluster.status import Overview, exit_of, fields, plain, screen
from kvorum.cli.cluster.view import Endpoint
from kvorum.cli.parsers.common import load
from kvorum.cli.stdio import Console, Exit
from kvorum.client.wire.retry import Cause
from kvorum.schemas.health_issues import Health, HealthIssue, IssueKind
from kvorum.schemas.member_status import MemberStatusItem, MemberStoreItem
from tests.support.cli.command_line import Terminal
from tests.support.cli.statuses import STORE, THREE, dead, member, node, silent

ALL = (node(1), node(2), node(3))
ONE_DOWN = (member(1), member(2), silent(3, lag=5))


def kinds(*endpoints: Endpoint) -> list[str]:
    return [issue.kind for issue in Overview.of(endpoints).issues]


def states(*endpoints: Endpoint) -> list[tuple[str, Health]]:
    return [(row.name, row.state) for row in Overview.of(endpoints).rows]


def shown(*endpoints: Endpoint) -> str:
    return plain(Overview.of(endpoints))


def code(*endpoints: Endpoint) -> Exit:
    return exit_of(Overview.of(endpoints))


class TestOutput:
    def test_the_table(self) -> None:
        lines = shown(node(1, ONE_DOWN)).splitlines()
        assert lines[0] == "cluster c1: leader Node-1, term 3; 2 of 3 voters healthy, 0 may fail"
        assert lines[1].startswith("store: 12 keys, 3.3 KiB of 977 KiB; revision 31, shared")
        assert lines[1].endswith("; 1 lease, 2 watches on this node")
        assert "all history kept;" in shown(node(1, store=STORE | {"compactedRevision": 0}))
        assert [" ".join(line.split()) for line in lines[3:]] == [
            "NODE ROLE STATE TERM APPLIED LAG KEYS SIZE UP RELEASE ENDPOINT",
            "Node-1 leader ok 3 40 0 12 3.3 KiB 1.0 h 1.0 h:8081",
            "Node-2 follower ok 3 40 0 12 3.3 KiB 1.0 h 1.0 -",
            "Node-3 voter silent - - 5 - - - - -",
            "",
            "ISSUE 2 of 3 voters are healthy: one more failure would stop the cluster",
            "ISSUE Node-3 is not responding to its peers",
        ]

    def test_json(self) -> None:
        reported = fields(Overview.of([node(1, ONE_DOWN), dead(3)]))
        nodes, issues = reported.pop("nodes"), reported.pop("alarms")
        assert isinstance(nodes, list)
        assert isinstance(issues, list)
        assert reported == {
            "clusterId": "c1",
            "clusterUid": "",
            "leaderId": "Node-1",
            "voters": 3,
            "votersWell": 2,
            "margin": 0,
            "store": STORE,
            "quotas": (),
            "retention": (),
            "notes": [],
        }
        assert nodes[0] == {
            "name": "Node-1",
            "member": "h:1",
            "role": "leader",
            "state": "ok",
            "lag": 0,
            "endpoint": "http://h:8081",
            "term": 3,
            "commitIndex": 40,
            "lastApplied": 40,
            "lastIndex": 40,
            "store": STORE,
            "version": "1.0",
            "uptimeSeconds": 3600,
        }
        assert (nodes[1]["endpoint"], nodes[1]["store"]["sizeBytes"]) == (None, 3_400)
        assert nodes[2] == {
            "name": "Node-3",
            "member": "h:3",
            "role": "voter",
            "state": "unreachable",
            "lag": 5,
            "endpoint": "http://h:8083",
            "error": dead(3).error,
        }
        assert issues[1] == {
            "kind": "unreachable",
            "text": "Node-3 (h:8083) cannot be reached: refused",
            "severity": "warning",
            "runbook": "docs/runbooks/member-down.md",
        }

    @pytest.mark.parametrize("width", [50, 80, 120])
    def test_a_narrow_terminal_keeps_name_state_and_endpoint(self, width: int) -> None:
        lines = list(screen(Overview.of([node(1, ONE_DOWN), dead(3)]), width))
        table = [(style, text.split()) for style, text in lines if text.startswith("Node-")]
        assert [(style == RED, cells[-1]) for style, cells in table] == [
            *((False, "h:8081"), (False, "-"), (True, "h:8083"))
        ]
        assert max(len(text) for _, text in lines) <= width
        assert any("RELEASE" in text for _, text in lines) == (width == 120)

    def test_escape_sequences_from_an_endpoint_are_not_printed(self) -> None:
        assert "\x1b" not in shown(node(1), replace(dead(3), error="\x1b[2J"))

    def test_a_terminal_is_kept_up_to_date(self, monkeypatch: pytest.MonkeyPatch) -> None:
        samples = [list(ALL), [node(1, ONE_DOWN)]]

        def take_sample(*_: object) -> list[Endpoint]:
            if not samples:
                raise KeyboardInterrupt
            return samples.pop(0)

        monkeypatch.setattr(status, "take_sample", take_sample)
        monkeypatch.setenv("TERM", "xterm")
        out = Terminal()
        arguments = parse(["status", "--interval", "1ms"], {})
        code = load(arguments.run)(arguments, Console(io.StringIO(), out, io.StringIO()))
        assert code == Exit.CONFLICT, "as it was seen last"
        assert out.getvalue().index("3 of 3 voters") < out.getvalue().index("2 of 3 voters")


class TestEndpoints:
    def test_a_healthy_cluster(self) -> None:
        assert (kinds(*ALL), code(*ALL)) == ([], Exit.DONE)
        assert {state for _, state in states(*ALL)} == {Health.OK}

    def test_all_are_unreachable(self) -> None:
        assert kinds(dead(1), dead(2)) == [IssueKind.UNREACHABLE] * 3
        assert code(dead(1), dead(2)) is Exit.UNAVAILABLE

    def test_a_node_that_rejects_the_request_is_running_and_says_why(self) -> None:
        waiting = replace(dead(1), error="start h:3", cause=Cause.BUSY)
        assert states(waiting) == [("?", Health.NOT_SERVING)]
        assert shown(waiting).startswith("the cluster is not serving")
        assert shown(waiting).endswith("h:8081 is temporarily unavailable: start h:3")
        assert code(waiting) is Exit.UNAVAILABLE

    def test_one_that_stopped_responding_is_known_by_its_name(self) -> None:
        unknown = states(node(1, ONE_DOWN), dead(3), dead(4))
        assert [name for name, _ in unknown] == ["Node-1", "Node-2", "Node-3"]
        known = states(node(1, ONE_DOWN), dead(3, "Node-3"), dead(4))
        assert known[2:] == [("Node-3", Health.UNREACHABLE), ("?", Health.UNREACHABLE)]

    def test_each_member_is_shown_once_if_several_are_down(self) -> None:
        endpoints = node(1, [member(1, state="follower"), silent(2), silent(3)]), dead(2), dead(3)
        assert [name for name, _ in states(*endpoints)] == ["Node-1", "Node-2", "Node-3"]
        for port in (8082, 8083):
            assert f"ISSUE h:{port} cannot be reached: refused" in shown(*endpoints)

    @pytest.mark.parametrize("down", [silent(3), silent(3, refusal="its log is damaged")])
    def test_the_only_one_that_fails_is_the_only_member_that_is_down(
        self, down: MemberStatusItem
    ) -> None:
        assert states(node(1, [*THREE[:2], down]), dead(3))[2:] == [("Node-3", Health.UNREACHABLE)]

    def test_one_that_fails_is_not_matched_to_an_active_member(self) -> None:
        assert states(node(1), dead(4))[3:] == [("?", Health.UNREACHABLE)]
        assert code(node(1), dead(4)) is Exit.CONFLICT

    def test_two_clusters(self) -> None:
        assert kinds(node(1), node(3, cluster_id="c2")) == [IssueKind.SEVERAL_CLUSTERS]
        assert len(states(node(1), node(3, cluster_id="c2"))) == 4

    def test_a_cluster_and_its_predecessor_count_as_several(self) -> None:
        new = node(1, cluster_uid="new")
        assert kinds(new, node(2, cluster_uid="old")) == [IssueKind.SEVERAL_CLUSTERS]
        assert kinds(new, node(2)) == []  # A node may not have applied the UID yet.

    def test_a_former_leader_does_not_count(self) -> None:
        later = node(2, [member(1, state="follower"), member(2, state="leader"), member(3)], term=4)
        assert "leader Node-2, term 4" in shown(node(1), later)


class TestIssues:
    def test_the_issues_of_a_node_are_shown_whatever_their_kind(self) -> None:
        new = HealthIssue("from-a-newer-release", "look", "", "critical", "docs/new.md")
        assert Overview.of([node(1, findings=(new,))]).issues == [new]
        assert code(node(1, findings=(new,))) is Exit.CONFLICT

    def test_a_quarantined_node_does_not_claim_that_the_cluster_has_no_leader(self) -> None:
        text = shown(node(2, [silent(1), member(2, refusal="why"), silent(3)]))
        assert "leader unknown, term 3" in text
        assert "writes fail" not in text

    def test_without_a_leader_the_recovery_advice_of_any_node_is_shown(self) -> None:
        advice, members = HealthIssue(IssueKind.NEEDS_RECOVERY, "recover"), [silent(1), *THREE[1:]]
        advising = node(2, members, findings=(advice,))
        assert advice in Overview.of([advising, node(3, members, term=9)]).issues
        assert advice not in Overview.of([advising, node(3, term=9)]).issues

    def test_no_leader(self) -> None:
        alone = node(2, [silent(1), member(2), silent(3)])
        assert kinds(alone) == [IssueKind.NO_LEADER, IssueKind.SILENT, IssueKind.SILENT]
        assert "no leader, term 3; 1 of 3 voters healthy\n" in shown(alone)
        assert code(alone) is Exit.UNAVAILABLE

    def test_an_issue_that_several_nodes_report_is_shown_once(self) -> None:
        def limits(used: int) -> tuple[HealthIssue, ...]:
            return tuple(HealthIssue(IssueKind.NEAR_LIMIT, f"{used}", f"Node-{n}") for n in (1, 2))

        assert (
            kinds(*(node(n, findings=limits(90 + n)) for n in (1, 2, 3)))
            == [IssueKind.NEAR_LIMIT] * 2
        )

    def test_a_node_that_is_cut_off_is_silent(self) -> None:
        both = node(1, ONE_DOWN), node(3, [silent(1), silent(2), member(3)])
        assert states(*both)[2] == ("Node-3", Health.SILENT)
        assert kinds(*both) == [IssueKind.NO_MARGIN, IssueKind.SILENT]

    @pytest.mark.parametrize("seen", [silent(3), silent(3, refusal="outdated")])
    def test_a_quarantined_node_appears_once_and_is_not_called_silent(
        self, seen: MemberStatusItem
    ) -> None:
        own = node(3, [silent(1), silent(2), member(3, refusal="outdated, in its own words")])
        both = node(1, [*THREE[:2], seen]), own
        assert states(*both)[2:] == [("Node-3", Health.NOT_SERVING)]
        assert kinds(*both) == [IssueKind.NO_MARGIN, IssueKind.NOT_SERVING]
        assert "in its own words" in shown(*both)

    def test_a_removed_node_is_listed_with_its_reason(self) -> None:
        for endpoints in ([node(9)], [node(1), node(9)]):
            assert states(*endpoints)[3:] == [("Node-9", Health.NOT_SERVING)]
            assert "Node-9 stopped serving: it is not a member of the cluster" in shown(*endpoints)

    def test_lost_writes_that_only_one_node_knows_of_are_shown_once(self) -> None:
        lost = (HealthIssue(IssueKind.LOST_WRITES, "writes were lost"),)
        assert kinds(node(1), node(2, findings=lost), node(3, findings=lost)) == [
            IssueKind.LOST_WRITES
        ]


class TestLinks:
    CUT = (member(1, unreachable=("h:3",)), member(2), member(3, is_cut_off=True))

    def test_the_margin_is_the_one_that_the_node_reports(self) -> None:
        apart = node(1, [member(1), member(2, unreachable=("h:3",)), member(3)], margin=0)
        assert "3 of 3 voters healthy, 0 may fail" in shown(apart)
        assert "ISSUE Node-2 cannot connect to Node-3" in shown(apart)
        assert code(apart) is Exit.CONFLICT

    def test_a_node_that_is_cut_off_gives_the_same_answer(self) -> None:
        for asked in (node(2, self.CUT, margin=0), node(3, self.CUT, margin=0, leader_id="")):
            assert "leader Node-1, term 3; 2 of 3 voters healthy, 0 may fail" in shown(asked)
            assert states(asked)[2] == ("Node-3", Health.CUT_OFF)
            assert code(asked) is Exit.CONFLICT


class TestNotes:
    def test_warnings_about_security_and_notices_do_not_change_the_exit_code(self) -> None:
        warning, notice = (
            HealthIssue(IssueKind.OPEN_PEERS, "open"),
            HealthIssue(IssueKind.REPAIRED, "done"),
        )
        overview = Overview.of([node(1, findings=(warning,), notices=(notice,))])
        assert (overview.notes, exit_of(overview)) == (["done", "open"], Exit.DONE)

    def test_a_quarantined_node_does_not_call_the_others_silent(self) -> None:
        own = node(3, [silent(1), silent(2, refusal="outdated"), member(3, refusal="outdated")])
        assert [state for _, state in states(own)] == [Health.UNKNOWN, *[Health.NOT_SERVING] * 2]
        assert IssueKind.SILENT not in kinds(own)

    def test_a_learner_is_no_voter(self) -> None:
        alone = node(1, [member(1), member(2, role="learner")])
        assert "with a single voter, data is not replicated" in shown(alone)
        assert code(alone) is Exit.DONE

    def test_a_change_under_way(self) -> None:
        assert "a membership change is in progress" in shown(node(1, is_joint=True))


def test_reserved_bytes_are_shown_apart_from_the_keys() -> None:
    budget = 1 << 19
    usage = MemberStoreItem(12, 3_400 + budget, 1_000_000, False, budget)
    store = STORE | {"sizeBytes": usage.size_bytes, "reservedBytes": budget}
    endpoint = node(1, [member(1, store=usage)], store=store)
    text = shown(endpoint)
    assert "12 keys, 3.3 KiB, plus 512 KiB reserved by retention budgets, of 977 KiB;" in text
    assert " 12 3.3 KiB 1.0 h " in " ".join(text.split())
