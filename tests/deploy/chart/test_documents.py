"""The values, schema, README and versions agree, and dashboards and rules are shipped intact."""

import gzip
import json
from collections.abc import Iterator, Mapping
from typing import Any

import pytest
import yaml

from tests.deploy.chart.helm import CHART, Manifest, one, render, template
from tests.deploy.chart.matrix import FILES
from tools.generate_chart_docs import documented

VALUES: dict[str, Any] = yaml.safe_load((CHART / "values.yaml").read_text(encoding="utf-8"))
SCHEMA: dict[str, Any] = json.loads((CHART / "values.schema.json").read_text(encoding="utf-8"))
CARRIED_OVER = ("allowOfflineSecrets", "foundingReplicas", "restore")
"""The last release's defaults that the schema accepts, because `--reuse-values` keeps them."""


def _leaves(values: Mapping[str, Any], path: tuple[str, ...] = ()) -> Iterator[tuple[str, ...]]:
    for key, value in values.items():
        if isinstance(value, Mapping) and value:
            yield from _leaves(value, (*path, key))
        else:
            yield (*path, key)


def test_every_value_is_documented() -> None:
    reported = {value.path for value in documented((CHART / "values.yaml").read_text("utf-8"))}
    untold = [
        ".".join(leaf)
        for leaf in _leaves(VALUES)
        if not any(leaf[:length] in reported for length in range(1, len(leaf) + 1))
    ]
    assert not untold


def _known(schema: Mapping[str, Any], path: tuple[str, ...]) -> bool:
    """Return whether the schema declares, or freely allows, every key along ``path``."""
    if "$ref" in schema:
        schema = SCHEMA["definitions"][schema["$ref"].rpartition("/")[2]]
    if not path or not schema.get("properties"):
        return True
    return path[0] in schema["properties"] and _known(schema["properties"][path[0]], path[1:])


def test_every_value_is_in_the_schema() -> None:
    assert all(_known(SCHEMA, leaf) for leaf in _leaves(VALUES))


def test_every_property_of_the_schema_is_a_value() -> None:
    def properties(schema: Mapping[str, Any], path: tuple[str, ...]) -> Iterator[tuple[str, ...]]:
        for name, below in schema.get("properties", {}).items():
            yield from (
                properties(below, (*path, name)) if "properties" in below else [(*path, name)]
            )

    free = {"global", "enabled", "config", "resources", "affinity", "probes"}
    free |= {"updateStrategy", "dnsConfig", *CARRIED_OVER}
    known = {leaf[:length] for leaf in _leaves(VALUES) for length in range(1, len(leaf) + 1)}
    assert [
        leaf for leaf in properties(SCHEMA, ()) if leaf[0] not in free and leaf not in known
    ] == []


def test_the_schema_is_strict_everywhere() -> None:
    """Objects must reject unknown properties, or a misspelt value would silently do nothing."""

    def loose(schema: Any, path: str) -> Iterator[str]:
        if isinstance(schema, Mapping):
            if schema.get("properties") and schema.get("additionalProperties", True):
                yield path
            for name, below in schema.items():
                # A condition says nothing of the other properties.
                if name not in ("if", *CARRIED_OVER):
                    yield from loose(below, f"{path}/{name}")

    assert list(loose(SCHEMA, "")) == []


def test_ci_values_are_in_no_package() -> None:
    ignored = (CHART / ".helmignore").read_text(encoding="utf-8").splitlines()

    assert "ci/" in ignored


def test_prometheus_gets_the_rules_as_they_are(full: list[Manifest]) -> None:
    """Alerts contain Prometheus templates, which Helm must not render."""
    text = (CHART / "rules" / "kvorum.rules.yaml").read_text(encoding="utf-8")
    text = text.replace("docs/runbooks/", "https://runbooks.example/kvorum/")
    others = "unless on (namespace, job) kvorum:backup_max_age:hours != 26"
    rules = yaml.safe_load(text.replace("26 * 3600", f"26 * 3600 {others}"))
    made = one(full, "PrometheusRule")["spec"]

    assert made["groups"][:-1] == rules["groups"]
    assert "{{ $labels" in json.dumps(made)
    alerts = [rule for group in made["groups"] for rule in group["rules"] if "alert" in rule]
    urls = {alert["annotations"]["runbook_url"] for alert in alerts}
    assert all(url.startswith("https://runbooks.example/kvorum/") for url in urls)


def test_backups_may_be_as_old_as_their_schedule_makes_them() -> None:
    """No other rule changes. Without the value, the default applies."""
    enabled: dict[str, object] = {"monitoring.rules.enabled": True}
    plain, weekly, unset = (
        one(render(enabled | {"monitoring.rules.backupMaxAgeHours": age}), "PrometheusRule")["spec"]
        for age in (26, 170, None)
    )
    changed = [
        (old, new)
        for group, other in zip(plain["groups"], weekly["groups"], strict=True)
        for old, new in zip(group["rules"], other["rules"], strict=True)
        if old != new
    ]
    (old, new), (_, recorded) = changed
    assert new["alert"] == "KvorumBackupTooOld"
    assert new["expr"] == old["expr"].replace("26", "170") != old["expr"]
    assert recorded["expr"] == "vector(170)"
    assert "at most 170 hours old" in new["annotations"]["description"]
    assert unset == plain


def test_grafana_gets_every_dashboard(full: list[Manifest]) -> None:
    maps = [each for each in full if "grafana_dashboard" in each["metadata"]["labels"]]
    found = {name: text for each in maps for name, text in each["data"].items()}

    assert found
    assert {name: json.loads(text) for name, text in found.items()} == {
        file.name: json.loads(file.read_text(encoding="utf-8"))
        for file in CHART.glob("dashboards/*.json")
    }
    for each in maps:
        assert each["metadata"]["labels"]["grafana_dashboard"] == "1"
        assert each["metadata"]["annotations"]["grafana_folder"] == "kvorum"


@pytest.mark.parametrize("file", ["full"])
def test_a_release_fits_into_a_secret(file: str) -> None:
    """Helm stores the compressed chart and manifests in one Secret of at most 1 MiB."""
    files = [path.read_bytes() for path in CHART.rglob("*") if path.is_file()]
    release = b"".join([*files, template(files=[FILES[file]]).encode()])

    assert len(gzip.compress(release)) * 4 // 3 < 500_000
