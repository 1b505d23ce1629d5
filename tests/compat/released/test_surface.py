"""No name, type, parameter or field of a released commit has been removed or narrowed."""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

import pytest
import yaml
from msgspec import Struct

from kvorum.cli.errors import classify
from kvorum.client import errors
from kvorum.rest.api import openapi_document
from tests.compat.released.kept import COMMITS, V_0_8, read, unpack_documents
from tests.compat.released.surface.names import lost_commands, lost_metrics, lost_names
from tests.compat.released.surface.python_types import changed_types, types_of
from tests.compat.released.surface.record import look_up, offered_names, resolve, surface
from tests.compat.released.surface.routes import lost_routes
from tests.compat.released.surface.schemas import Comparison
from tests.deploy.chart.helm import CHART
from tools.generate_frozen_names import released_names
from tools.public_names import is_public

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


def test_no_class_changes_its_kind_and_no_function_its_return_type(commit: Path) -> None:
    released = read(commit / "types.json.xz")
    changes = changed_types(released, types_of(released, resolve))
    assert not [change for change in changes if not change.endswith(SAME_VALUES)]


SAME_VALUES = (
    ".lost gave Event, not Lost",  # a subclass
    ".open gave Opened, not OpenStream",  # renamed, and never exported
    ".guard gave Guard, not Authenticator",  # likewise
    "RangeItems.revision gave int | None, not int | Any",  # still None before the first page
)
"""Changed annotations that a running program cannot notice."""


def test_changed_types_are_noticed() -> None:
    @dataclass(frozen=True)
    class Before:
        def count(self) -> int | None: ...
        def find(self) -> int: ...
        def close(self) -> None: ...

    class After(Struct, frozen=True):
        def count(self) -> int: ...
        def find(self) -> int | None: ...
        async def close(self) -> None: ...

    def described(kind: type) -> dict[str, Any]:
        things = {"m.C": kind} | {f"m.C.{n}": getattr(kind, n) for n in ("count", "find", "close")}
        return types_of(things, things.get)

    assert list(changed_types(described(Before), described(After))) == [
        "m.C is no dataclass any more",
        "m.C.find gave int, not int | None",
        "m.C.close is no function any more",
    ]


def test_every_client_error_keeps_the_kind_that_its_name_gave_it() -> None:
    """Up to 0.8, the CLI derived the JSON `kind` from the name of the class."""
    for name, described in read(V_0_8 / "types.json.xz").items():
        module, _, own = name.rpartition(".")
        if module == errors.__name__ and "exception" in described["kinds"]:
            kind, _ = classify(getattr(errors, own)("why"))
            assert kind == "-".join(re.findall("[A-Z][a-z]*", own)).lower()


def test_a_new_name_is_documented_or_starts_with_an_underscore() -> None:
    undocumented = {name for name in offered_names() - released_names() if not is_public(name)}
    assert not {name for name in undocumented if not name.endswith(FROM_KVORUM_ERRORS)}


FROM_KVORUM_ERRORS = (".is_lease_limit", ".is_told")
"""Frozen attributes that the client's errors inherit."""


def test_only_stable_names_are_recorded(now: Surface) -> None:
    stable = {
        "kvorum.client.Client.put",
        "kvorum.client.AsyncLease.lost",
        "kvorum.client.Lock.name",
        "kvorum.client.settings.KvorumSettingsSource",
        "kvorum.client.txn.key",
        "kvorum.testing.cluster.LocalCluster.kill_leader",
        "kvorum.testing.pytest_plugin.kvorum_client",
    }
    frozen = {
        "kvorum.client.Client.router",
        "kvorum.client.Lost.validity",
        "kvorum.client.Put.fields",
        "kvorum.client.sync.lease.Lease",
        "kvorum.errors.LeaseNotFound",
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


RAISED_LIMITS = {
    "variable.KEY_BYTES_MAX had the default 1024, not 4096",
    "variable.HISTORY_AGE_S_MAX had the default 3600, not 31622400",
}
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


@cache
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
