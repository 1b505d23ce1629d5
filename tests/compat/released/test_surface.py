"""No name, parameter or field of a released commit has been removed or narrowed."""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest
import yaml

from kvorum.rest.api import openapi_document
from tests.compat.released.kept import COMMITS, read, unpack_documents
from tests.compat.released.surface.names import lost_commands, lost_metrics, lost_names
from tests.compat.released.surface.record import look_up, surface
from tests.compat.released.surface.routes import lost_routes
from tests.compat.released.surface.schemas import Comparison
from tests.deploy.chart.helm import CHART

Surface = Mapping[str, Any]


@pytest.fixture(scope="module", params=COMMITS, ids=lambda commit: commit.name)
def commit(request: pytest.FixtureRequest) -> Path:
    found: Path = request.param
    return found


@pytest.fixture(scope="module")
def then(commit: Path) -> Surface:
    found: Surface = read(commit / "surface.json.xz")
    return found


@pytest.fixture(scope="module")
def now() -> Surface:
    found: Surface = json.loads(json.dumps(surface()))
    return found


@pytest.fixture(scope="module")
def documents(commit: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Unpack the interface documents of the release."""
    return unpack_documents(commit, tmp_path_factory.mktemp("documents"))


def test_no_python_name_or_parameter_is_removed(then: Surface) -> None:
    assert not list(lost_names(then["python"], look_up(then["python"])))


def test_only_stable_names_are_recorded(now: Surface) -> None:
    stable = {
        "kvorum.client.Client.put",
        "kvorum.client.AsyncLease.lost",
        "kvorum.client.settings.KvorumSettingsSource",
        "kvorum.client.txn.key",
        "kvorum.testing.cluster.LocalCluster.kill_leader",
        "kvorum.testing.pytest_plugin.kvorum_client",
    }
    frozen = {
        "kvorum.client.Client.router",
        "kvorum.client.sync.lease.Lease",
        "kvorum.client.txn.wire_operation",
        "kvorum.testing.simulation.run_seed",
    }
    assert (stable | frozen) & now["python"].keys() == stable
    removed = {"kvorum.client.Client.gone", "kvorum.client.Tick.gone", "kvorum.gone.Client"}
    assert look_up(stable | frozen | removed).keys() == stable | frozen


def test_no_command_or_option_is_removed(then: Surface, now: Surface) -> None:
    assert not list(lost_commands(then["commands"], now["commands"]))


def test_no_variable_loses_its_range_or_default(then: Surface, now: Surface) -> None:
    comparison = Comparison(then["variables"], now["variables"])
    lost = comparison.no_longer_taken(then["variables"], now["variables"], "variable")
    assert not set(lost) - RAISED_LIMITS


RAISED_LIMITS = {"variable.KEY_BYTES_MAX had the default 1024, not 4096"}
"""Changed defaults that accept every request that the old ones did."""


def test_no_metric_or_label_is_removed(then: Surface, now: Surface) -> None:
    assert not list(lost_metrics(then["metrics"], now["metrics"]))


def test_no_route_is_removed_or_narrowed(documents: Path) -> None:
    released = json.loads((documents / "api" / "swagger.json").read_text())
    assert not list(lost_routes(released, openapi_document()))


def test_no_chart_value_is_removed_or_narrowed(documents: Path) -> None:
    chart = documents / "deploy" / "helm" / "kvorum"
    released, today = (
        json.loads((each / "values.schema.json").read_text()) for each in (chart, CHART)
    )
    lost = Comparison(released, today).no_longer_taken(released, today, "values")
    assert not [one for one in lost if one not in _given() and not one.startswith(NEVER_WORKED)]


NEVER_WORKED = ("values.image.repository: pattern",)
"""Values that never worked and may be rejected, such as invalid image names."""


def _given() -> set[str]:
    """Return the "must be given" messages to ignore, because Helm fills in those defaults."""
    defaults = _flat(yaml.safe_load((CHART / "values.yaml").read_text()))
    there = [name.split(".") for name, value in defaults.items() if value is not None]
    paths = {".".join(names[:depth]) for names in there for depth in range(1, len(names) + 1)}
    return {f"values.{path} must be given" for path in paths}


def test_every_value_of_the_chart_has_its_default(documents: Path) -> None:
    chart = documents / "deploy" / "helm" / "kvorum"
    released, today = (
        _flat(yaml.safe_load((each / "values.yaml").read_text())) for each in (chart, CHART)
    )
    assert {name: today.get(name) for name in released} == released


def _flat(values: Any, path: str = "") -> dict[str, Any]:
    """Flatten values to dotted paths. Lists and empty objects are leaves."""
    if not isinstance(values, dict) or not values:
        return {path: values}
    return {
        name: value
        for key, part in values.items()
        for name, value in _flat(part, f"{path}.{key}" if path else key).items()
    }
