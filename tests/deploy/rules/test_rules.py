"""The alert rules are valid, individually tested, silent when healthy, and have runbooks."""

import json
import re
from collections.abc import Mapping
from pathlib import Path

import pytest

from kvorum.schemas.health_issues import HealthIssue, IssueKind
from tests.deploy.chart.helm import one, render
from tests.deploy.rules.rule_file import (
    MADE_BY_PROMETHEUS,
    RULES,
    RUNBOOKS,
    Rule,
    existing_metrics,
    increases_in,
    metrics_of,
    promtool,
    read_yaml,
    rules,
    shown_from_the_start,
)
from tests.deploy.rules.silence import SCENARIOS
from tests.support.sampling import sampled

HERE = Path(__file__).parent
SHOWN_ONCE_THERE_IS_A_CERTIFICATE = {"kvorum_certificate_reload_failures_total"}
RULE_LIST = rules()
TEST_FILES = sorted(HERE.glob("*.test.yaml"))
HEALTHY_IN_CI = ("three busy nodes", "a cluster that is founded slowly", "an upgrade")


def test_rules_pass_promtool_lint() -> None:
    promtool("check", "rules", "--lint-fatal", RULES)


@pytest.mark.parametrize("path", TEST_FILES, ids=lambda path: path.name)
def test_alerts_fire_when_they_should_and_not_before(path: Path, tmp_path: Path) -> None:
    """Each case evaluates only the alerts that it checks, because no rule depends on another."""
    document, groups = read_yaml(path), read_yaml(RULES)["groups"]
    for number, case in enumerate(document["tests"]):
        checked = {check["alertname"] for check in case["alert_rule_test"]}
        assert checked <= {rule.alert for rule in RULE_LIST}
        needed = [
            group | {"rules": [rule for rule in group["rules"] if rule["alert"] in checked]}
            for group in groups
        ]
        (tmp_path / f"{number}.rules").write_text(json.dumps({"groups": needed}))
        alone = document | {"rule_files": [f"{number}.rules"], "tests": [case]}
        (tmp_path / f"{number}.test").write_text(json.dumps(alone))
    promtool("test", "rules", *sorted(tmp_path.glob("*.test")))


def test_every_alert_of_every_severity_is_tested() -> None:
    """An alert and severity that no promtool test expects is untested."""
    tested = {
        (check["alertname"], expected["exp_labels"]["severity"])
        for path in TEST_FILES
        for test in read_yaml(path)["tests"]
        for check in test["alert_rule_test"]
        for expected in check["exp_alerts"]
    }
    assert tested == {(rule.alert, rule.severity) for rule in RULE_LIST}


@pytest.mark.parametrize("name", sampled(SCENARIOS, HEALTHY_IN_CI, others=pytest.mark.long))
def test_nothing_fires_in_health(name: str, tmp_path: Path) -> None:
    scenario = SCENARIOS[name]
    test = {
        "interval": "15s",
        "input_series": [{"series": n, "values": v} for n, v in scenario.series.items()],
        "alert_rule_test": [
            {"alertname": alert, "eval_time": f"{minute}m", "exp_alerts": []}
            for alert in sorted({rule.alert for rule in RULE_LIST})
            for minute in scenario.minutes
        ],
    }
    document = {"rule_files": [str(RULES)], "evaluation_interval": "30s", "tests": [test]}
    path = tmp_path / "health.yaml"
    path.write_text(json.dumps(document), encoding="utf-8")
    promtool("test", "rules", path)


def test_releases_have_backups_of_different_ages(tmp_path: Path) -> None:
    """All rules share one Prometheus. Those of `a` also cover `c`, which has no rules."""
    for release, age in {"a": 26, "b": 170}.items():
        values = {"monitoring.rules.enabled": True, "monitoring.rules.backupMaxAgeHours": age}
        made = one(render(values, release=f"{release}-kvorum"), "PrometheusRule")["spec"]
        for group in made["groups"]:  # The other alerts would only cost time.
            group["rules"] = [each for each in group["rules"] if "backup" in json.dumps(each)]
        (tmp_path / release).write_text(json.dumps(made), encoding="utf-8")

    def late(hour: int, clusters: str, expected: str) -> Mapping[str, object]:
        name = "kvorum_backup_last_success_timestamp_seconds"
        series = [f'{name}{{namespace="data", job="{each}-kvorum"}}' for each in clusters]
        samples = [{"labels": f'{{job="{each}-kvorum"}}', "value": 1} for each in expected]
        alerts = 'count by (job) (ALERTS{alertname="KvorumBackupTooOld", alertstate="firing"})'
        return {
            "interval": "1h",
            "input_series": [{"series": each, "values": "0x200"} for each in series],
            "promql_expr_test": [{"expr": alerts, "eval_time": f"{hour}h", "exp_samples": samples}],
        }

    tests = [late(27, "abc", ""), late(28, "abc", "ac"), late(172, "ab", "ab")]
    document = {
        "rule_files": ["a", "b"],
        "evaluation_interval": "1h",  # Values recorded an hour ago are stale.
        "group_eval_order": ["kvorum-backups", "kvorum-store"],
        "tests": tests,
    }
    (tmp_path / "test").write_text(json.dumps(document), encoding="utf-8")
    promtool("test", "rules", tmp_path / "test")


def test_a_continuous_backup_that_has_never_reached_the_cluster_alerts(tmp_path: Path) -> None:
    """Release `a` has enabled it. Cluster `b` shares the Prometheus, and has no backups."""
    values = {
        "monitoring.rules.enabled": True,
        "backup.enabled": True,
        "backup.follow.enabled": True,
        "backup.persistence.enabled": True,
    }
    made = one(render(values, release="a-kvorum"), "PrometheusRule")["spec"]
    (tmp_path / "rules").write_text(json.dumps({"groups": made["groups"][-1:]}), encoding="utf-8")
    own = '{namespace="data", job="a-kvorum"}'
    series = {
        f"kvorum_revision{own}": "1x30",
        'kvorum_revision{namespace="data", job="b-kvorum"}': "1x30",
        f"kvorum_backup_restorable_timestamp_seconds{own}": "_x20 1200x10",
    }
    alerts = 'count by (job) (ALERTS{alertstate="firing"})'
    firing = [{"labels": '{job="a-kvorum"}', "value": 1}]
    test = {
        "interval": "1m",
        "input_series": [{"series": name, "values": each} for name, each in series.items()],
        "promql_expr_test": [
            {"expr": alerts, "eval_time": f"{minute}m", "exp_samples": samples}
            for minute, samples in ((9, []), (11, firing), (25, []))
        ],
    }
    document = {"rule_files": ["rules"], "tests": [test]}
    (tmp_path / "test").write_text(json.dumps(document), encoding="utf-8")
    promtool("test", "rules", tmp_path / "test")


def test_names_are_found_in_a_query() -> None:
    query = 'sum by (a) (rate(x_total{b="c{d}"}[5m])) / on (e) f:g > 2 unless h offset 1h or up'
    assert metrics_of(query) == {"x_total", "f:g", "h", "up"}


def test_every_metric_of_a_rule_exists() -> None:
    existing = existing_metrics() | MADE_BY_PROMETHEUS
    missing = {
        (rule.alert, name) for rule in RULE_LIST for name in metrics_of(rule.expr) - existing
    }
    assert not missing


def test_counters_used_in_alerts_are_exported_from_zero() -> None:
    """``increase`` misses the first burst if the series does not exist before it."""
    counted = {name for rule in RULE_LIST for name in increases_in(rule.expr)}
    assert {"kvorum_watches_ended_total", "kvorum_stalls_total"} <= counted
    assert not counted - shown_from_the_start() - SHOWN_ONCE_THERE_IS_A_CERTIFICATE


@pytest.mark.parametrize("rule", RULE_LIST, ids=lambda rule: f"{rule.alert}-{rule.severity}")
class TestEachRule:
    def test_has_a_severity(self, rule: Rule) -> None:
        assert rule.severity in {"critical", "warning"}

    def test_has_a_summary_description_and_runbook_url(self, rule: Rule) -> None:
        assert set(rule.annotations) == {"summary", "description", "runbook_url"}
        assert "$labels.job" in rule.annotations["summary"]
        assert rule.annotations["description"].endswith((".", "{{ end }}"))

    def test_keeps_clusters_apart(self, rule: Rule) -> None:
        """An aggregation without the namespace would mix clusters of the same name."""
        for labels in re.findall(r"\bby \(([^)]*)\)", rule.expr):
            assert labels.startswith("namespace, job"), labels

    def test_has_a_runbook_that_names_it(self, rule: Rule) -> None:
        page = RUNBOOKS / rule.runbook
        assert page.is_file(), f"{rule.alert} has no {page}"
        assert f"`{rule.alert}`" in page.read_text(encoding="utf-8").splitlines()[2]


def test_every_runbook_is_of_an_alert_or_a_finding_and_in_the_index() -> None:
    index = (RUNBOOKS / "README.md").read_text(encoding="utf-8")
    pages = {path.name for path in RUNBOOKS.glob("*.md")} - {"README.md"}
    alerts = {rule.runbook for rule in RULE_LIST}
    findings = {Path(HealthIssue(kind, "").runbook).name for kind in IssueKind}
    assert pages == alerts | findings | {"quarantine-reference.md"}
    assert all(f"]({page})" in index for page in pages)


@pytest.mark.parametrize(
    ("severity", "heading"), [("critical", "Alerts that wake a person"), ("warning", "Warnings")]
)
def test_the_index_lists_each_alert_under_its_severity(severity: str, heading: str) -> None:
    index = (RUNBOOKS / "README.md").read_text(encoding="utf-8")
    section = index.partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    listed = set(re.findall(r"\[(Kvorum\w+)\]\(([^)]+)\)", section))
    assert listed == {(rule.alert, rule.runbook) for rule in RULE_LIST if rule.severity == severity}
