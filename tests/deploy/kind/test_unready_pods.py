"""Test the report that up.sh prints if pods do not become ready, with a stub for kubectl."""

from pathlib import Path

import pytest

from tests.deploy.kind.stand_ins import StandIns

SCRIPT = "show-unready-pods.sh"
# Rows of kubectl's listing: namespace, name, UID, UID of a static pod, Ready, and restart counts.
READY = "kvorum        kvorum-0    uid-0   <none>   True     3"
UNREADY = "kvorum        kvorum-1    uid-1   <none>   False    0"
UNSCHEDULED = "monitoring    grafana-x   uid-g   <none>   <none>   <none>"
STATIC = "kube-system   etcd-x      uid-e   hash-e   False    0"
RESTARTED = "kube-system   proxy-x     uid-p   <none>   False    0,10"


@pytest.fixture
def machine(tmp_path: Path) -> StandIns:
    return StandIns(tmp_path, "kind", "kubectl", "helm", "docker")


@pytest.mark.parametrize(
    "waiting",
    ["^helm .* upgrade", "deployment/prometheus", "deployment/grafana", "^helm .* test"],
)
def test_a_failed_wait_shows_the_pods_and_keeps_its_exit_code(
    machine: StandIns, waiting: str
) -> None:
    done = machine.run("up.sh", FAIL=waiting, PODS=UNREADY, LOG="no quorum", CLUSTER="toy")
    assert done.returncode == 7
    assert "Pod kvorum/kvorum-1 is not ready." in done.stderr
    assert "no quorum" in done.stderr
    assert done.stderr.splitlines()[-1].startswith("kind: FAILED: ")
    kubectl_calls = [call for call in machine.calls if call.startswith("kubectl ")]
    assert all(call.startswith("kubectl --context kind-toy ") for call in kubectl_calls)


def test_a_failed_listing_does_not_claim_that_the_pods_are_ready(machine: StandIns) -> None:
    done = machine.run("up.sh", FAIL="^helm .* upgrade| get pods ")
    assert done.returncode == 7
    assert "The pods could not be listed." in done.stderr
    assert "pods are ready" not in done.stderr
    assert "kind: FAILED: 6/8 " in done.stderr


def test_a_pod_is_shown_with_its_status_warnings_and_log(machine: StandIns) -> None:
    done = machine.run(SCRIPT, PODS=f"{READY}\n{UNREADY}", LOG="100% of * \\n &\nsecond line")
    assert done.returncode == 0, done.stderr
    assert done.stdout.splitlines() == [
        "",
        "Pod kvorum/kvorum-1 is not ready.",
        "  Status:",
        "    status of kvorum-1",
        "  Warning events:",
        "    warning for involvedObject.uid=uid-1",
        "  Last log lines:",
        "    100% of * \\n &",
        "    second line",
        "",
        "Warning events of other objects:",
        "    warning for involvedObject.kind!=Pod,involvedObject.kind!=Node",
    ]


def test_all_namespaces_are_covered(machine: StandIns) -> None:
    report = machine.run(SCRIPT, PODS=f"{STATIC}\n{UNSCHEDULED}").stdout
    assert " get pods --all-namespaces " in machine.calls[0]
    assert "Pod kube-system/etcd-x is not ready." in report
    assert "Pod monitoring/grafana-x is not ready." in report
    assert any(" --namespace kube-system logs etcd-x " in call for call in machine.calls)


def test_only_the_last_ten_events_are_shown(machine: StandIns) -> None:
    events = [f"FailedCreate-{number}" for number in range(30)]
    report = machine.run(SCRIPT, EVENTS="\n".join(events)).stdout
    assert [word for word in report.split() if word in events] == events[-10:]


def test_the_events_of_a_static_pod_are_found_by_its_kubelets_uid(machine: StandIns) -> None:
    assert "warning for involvedObject.uid=hash-e" in machine.run(SCRIPT, PODS=STATIC).stdout


@pytest.mark.parametrize(
    ("pod", "previous", "shown"),
    [(RESTARTED, "crashed", True), (RESTARTED, "starting", False), (UNREADY, "crashed", False)],
)
def test_the_log_before_a_restart_is_shown_if_it_differs(
    machine: StandIns, pod: str, previous: str, *, shown: bool
) -> None:
    report = machine.run(SCRIPT, PODS=pod, LOG="starting", PREVIOUS_LOG=previous).stdout
    assert (f"before the restart:\n    {previous}\n" in report) is shown


@pytest.mark.parametrize("failing", [" get pod ", " get events ", " logs "])
def test_a_failed_request_is_shown_and_the_report_continues(
    machine: StandIns, failing: str
) -> None:
    done = machine.run(SCRIPT, PODS=f"{RESTARTED}\n{UNREADY}", FAIL=failing)
    assert done.returncode == 0, done.stderr
    assert "    stand-in: refused" in done.stdout
    assert "Pod kvorum/kvorum-1 is not ready." in done.stdout


@pytest.mark.parametrize("pods", ["", READY])
def test_without_unready_pods_the_warnings_of_their_controllers_are_shown(
    machine: StandIns, pods: str
) -> None:
    report = machine.run(SCRIPT, PODS=pods).stdout
    assert "All existing pods are ready." in report
    assert "Warning events of other objects:" in report
    assert "is not ready" not in report
