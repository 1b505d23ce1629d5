"""The dashboards are valid for Grafana, well laid out, and have valid queries."""

import json
import re
from itertools import combinations, pairwise
from pathlib import Path

import pytest
import yaml
from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.cog.plugins import register_default_plugins
from grafana_foundation_sdk.models.dashboard import Dashboard

from tests.deploy.dashboards.panels import FILES, ROOT, annotations, load, panels, targets
from tests.deploy.dashboards.rare import RARE, Rare
from tests.deploy.rules.rule_file import MADE_BY_PROMETHEUS, existing_metrics, metrics_of, promtool
from tools.generate_dashboards import DASHBOARDS

WIDTH = 24
VALUES = {
    "__rate_interval": "4m",
    "__interval_ms": "60000",
    "__interval": "1m",
    "namespace": ".*",
    "job": "kvorum",
    "node": ".*",
}
UNITS = {"short", "s", "bytes", "Bps", "percentunit", "reqps", "ops"}


def test_there_are_four_dashboards_with_distinct_uids() -> None:
    assert [path.name for path in FILES] == [
        f"kvorum-{name}.json" for name in ("api", "overview", "raft", "storage")
    ]
    assert len({load(path)["uid"] for path in FILES}) == len(DASHBOARDS) == len(FILES)


def test_every_metric_of_a_panel_exists() -> None:
    existing = existing_metrics() | MADE_BY_PROMETHEUS
    asked = [(one.name, one.filled(VALUES)) for one in [*targets(), *annotations()]]
    assert not {(query, name) for query, expr in asked for name in metrics_of(expr) - existing}


def test_every_query_parses(tmp_path: Path) -> None:
    queries = sorted({one.filled(VALUES) for one in [*targets(), *annotations()]})
    rules = [{"record": f"query:{n}", "expr": expr} for n, expr in enumerate(queries)]
    path = tmp_path / "queries.yaml"
    path.write_text(yaml.safe_dump({"groups": [{"name": "queries", "rules": rules}]}))
    assert f"{len(queries)} rules found" in promtool("check", "rules", path)


def test_the_overview_shows_programs_that_use_etcds_api_alone(tmp_path: Path) -> None:
    calls = 'kvorum_grpc_requests_total{job="kvorum", instance="n1", method="etcdserverpb.KV/'
    took = calls.replace("requests_total", "request_duration_seconds_bucket") + 'Txn", le="'
    series = {
        f'{calls}Txn", code="OK"}}': "0+90x9",
        f'{calls}Txn", code="UNAVAILABLE"}}': "0+30x9",
        f'{calls}Range", code="OK"}}': "0+180x9",
        'kvorum_etcd_calls_total{job="kvorum", error="none"}': "0+270x9",
        'kvorum_etcd_calls_total{job="kvorum", error="UNAVAILABLE"}': "0+30x9",
        f'{took}0.004"}}': "0+90x9",
        f'{took}+Inf"}}': "0+90x9",
    }
    for query, expected in {
        "Error rate A": 0.1,
        "Writes and reads A": 2,
        "Writes and reads B": 3,
        "Latency A": 0.002,
    }.items():
        show(Rare(f"Overview: {query}", "", series, {"{}": expected}), tmp_path)


@pytest.mark.parametrize(
    "route",
    ['"PUT", route="/key/{key}"', '"POST", route="/increment/{key}"', '"DELETE", route="/keys"'],
)
def test_the_overview_counts_every_kind_of_write(route: str, tmp_path: Path) -> None:
    series = {f'kvorum_http_requests_total{{job="kvorum", method={route}}}': "0+60x9"}
    show(Rare("Overview: Writes and reads A", "", series, {"{}": 1}), tmp_path)


@pytest.mark.parametrize(
    ("query", "histogram"),
    [
        ("Raft: Commands in a batch A", "kvorum_proposal_batch_commands"),
        ("Storage: Entries in a sync A", "kvorum_wal_batch_entries"),
    ],
)
def test_a_batch_of_one_is_shown_as_one(query: str, histogram: str, tmp_path: Path) -> None:
    series = {f'{histogram}_bucket{{job="kvorum", le="{le}"}}': "0+60x9" for le in ("1", "+Inf")}
    show(Rare(query, "", series, {"{}": 1}), tmp_path)


@pytest.mark.parametrize("rare", RARE, ids=lambda rare: rare.query)
def test_queries_for_rare_events_return_data_once_they_occur(rare: Rare, tmp_path: Path) -> None:
    show(rare, tmp_path)


def show(rare: Rare, tmp_path: Path) -> None:
    """Check with promtool that the panel's query returns the expected samples."""
    (query,) = {one.filled(VALUES) for one in targets() if one.name == rare.query}
    samples = [{"labels": labels, "value": value} for labels, value in rare.expected.items()]
    test = {
        "interval": "1m",
        "input_series": [{"series": n, "values": values} for n, values in rare.series.items()],
        "promql_expr_test": [{"expr": query, "eval_time": "5m", "exp_samples": samples}],
    }
    path = tmp_path / "query.yaml"
    path.write_text(yaml.safe_dump({"tests": [test]}), encoding="utf-8")
    promtool("test", "rules", path)


def test_timelines_name_their_states() -> None:
    """Grafana has no legend in its default colour mode, and ignores mappings in "thresholds"."""
    found = [one for path in FILES for one in panels(load(path)) if one["type"] == "state-timeline"]
    assert [panel["title"] for panel in found] == ["Roles", "Roles"]
    for panel in found:
        field, options = panel["fieldConfig"]["defaults"], panel["options"]
        assert field["color"]["mode"] == "fixed"
        assert (options["legend"]["showLegend"], options["showValue"]) == (True, "auto")
        assert field["mappings"][0]["options"]["1"]["text"] == "leader"


def test_rates_are_as_wide_as_grafana_says() -> None:
    """A fixed window would be empty with a longer scrape interval."""
    windows = {w for one in targets() for w in re.findall(r"\[([^\]]*)\]", one.expr)}
    assert windows == {"$__rate_interval"}


def test_every_metric_has_a_panel_or_is_listed_as_unused() -> None:
    """A metric without a panel is either unnecessary or missing from the dashboards."""
    asked = {name for one in targets() for name in metrics_of(one.expr)}
    families = {re.sub("_(bucket|sum|count)$", "", name) for name in asked}
    ours = {name for name in existing_metrics() if name.startswith("kvorum_")}
    assert {re.sub("_(bucket|sum|count)$", "", name) for name in ours} - families <= UNUSED


UNUSED = {
    "kvorum_memory_limit_bytes",  # These two exist only under a cgroup limit, and have an alert.
    "kvorum_memory_used_bytes",
    "kvorum_last_repair_timestamp_seconds",  # An alert watches it.
    "kvorum_certificate_lifetime_seconds",  # Used by the certificate expiry alert.
    "kvorum_settings_rejections",  # An alert watches it.
    "kvorum_placement_info",  # An alert watches it.
    "kvorum_retention_is_short",  # The panels show the budget and the length of the history.
    "kvorum_retention_start_revision",
    "kvorum_first_index",  # The log's size in memory is more useful.
    "kvorum_peer_sent_messages_total",  # Bytes are more useful.
    "kvorum_peer_received_messages_total",
    "kvorum_peer_received_bytes_total",  # Mirrors the bytes that peers send.
    "kvorum_peer_connections_total",  # attempts are shown
    "kvorum_certificate_reload_failures_total",  # an alert watches it
    "kvorum_is_read_replica",  # Alerts use it to count voters.
    "kvorum_users_mode",  # it changes once or twice in a cluster's life
    "kvorum_is_disk_stalled",  # Has an alert. The log panels show the missing syncs.
    "kvorum_is_committing_early",  # Follows from the number of voters and the sync panel.
    "kvorum_election_timeout_seconds",  # follows from the sync and round trip panels
    "kvorum_request_timeout_seconds",  # follows from the commit panel
    "kvorum_store_is_full",  # Has an alert. The quota panel shows the trend.
}


@pytest.mark.parametrize("path", FILES, ids=lambda path: path.stem)
class TestEachDashboard:
    def test_is_read_by_grafanas_own_model_without_loss(self, path: Path) -> None:
        register_default_plugins()
        document = load(path)
        for panel in document["panels"]:
            if panel["type"] == "heatmap":  # the library adds it on reading
                panel["fieldConfig"]["defaults"]["custom"] = {}
        for mark in document["annotations"]["list"]:  # Only the data source knows these fields.
            del mark["titleFormat"], mark["textFormat"], mark["useValueForTime"]
        model = Dashboard.from_json(load(path))
        assert json.loads(json.dumps(model, cls=JSONEncoder)) == document

    def test_panels_fill_the_grid_and_do_not_overlap(self, path: Path) -> None:
        places = [panel["gridPos"] for panel in load(path)["panels"]]
        for one, other in combinations(places, 2):
            apart = (
                one["x"] + one["w"] <= other["x"]
                or other["x"] + other["w"] <= one["x"]
                or one["y"] + one["h"] <= other["y"]
                or other["y"] + other["h"] <= one["y"]
            )
            assert apart, (one, other)
        area = sum(place["w"] * place["h"] for place in places)
        assert area == WIDTH * max(place["y"] + place["h"] for place in places)

    def test_panels_are_sorted_by_position(self, path: Path) -> None:
        places = [panel["gridPos"] for panel in load(path)["panels"]]
        assert all((a["y"], a["x"]) < (b["y"], b["x"]) for a, b in pairwise(places))

    def test_panels_have_ids_and_names_of_their_own(self, path: Path) -> None:
        all_panels = load(path)["panels"]
        assert len({panel["id"] for panel in all_panels}) == len(all_panels)
        assert len({panel["title"] for panel in all_panels}) == len(all_panels)

    def test_every_panel_has_a_description_and_a_unit(self, path: Path) -> None:
        for panel in panels(load(path)):
            assert len(panel["description"]) > 40, panel["title"]
            assert panel["description"].endswith((".", "md")), panel["title"]
            assert panel["fieldConfig"]["defaults"]["unit"] in UNITS

    def test_every_panel_asks_the_chosen_source_for_the_chosen_cluster(self, path: Path) -> None:
        for panel in panels(load(path)):
            assert panel["datasource"]["uid"] == "${datasource}"
            for target in panel["targets"]:
                for name in re.findall(r"\b(kvorum_\w+|process_\w+|ALERTS)\b(?=.)", target["expr"]):
                    chosen = f'{name}{{namespace=~"$namespace", job="$job"'
                    assert chosen in target["expr"], (panel["title"], name)

    def test_series_are_named(self, path: Path) -> None:
        for panel in panels(load(path)):
            several = len(panel["targets"]) > 1
            for target in panel["targets"]:
                assert not several or target["legendFormat"] != "__auto", panel["title"]
                for label in re.findall(r"\{\{(\w+)\}\}", target["legendFormat"]):
                    assert label in target["expr"] or label in ("instance", "peer"), panel["title"]

    def test_dashboards_share_links_and_variables(self, path: Path) -> None:
        document = load(path)
        (link,) = document["links"]
        assert (link["type"], link["tags"]) == ("dashboards", ["kvorum"])
        assert link["includeVars"]
        assert link["keepTime"]
        assert document["tags"] == ["kvorum"]
        assert document["graphTooltip"] == 1, "a shared crosshair"
        names = [variable["name"] for variable in document["templating"]["list"]]
        assert names == ["datasource", "namespace", "job", "node"]
        assert [variable["id"] for variable in document["templating"]["list"]] == names

    def test_runbooks_that_are_named_exist(self, path: Path) -> None:
        for panel in panels(load(path)):
            for page in re.findall(r"docs/runbooks/[\w-]+\.md", panel["description"]):
                assert (ROOT / page).is_file(), page
