"""The last release's names, types, parameters and fields remain, except for the listed breaks."""

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

import pytest
import yaml
from msgspec import Struct

from kvorum.cli.errors import classify
from kvorum.client import errors
from kvorum.rest.app import openapi_document
from tests.compat.released.breaks import BREAKS, UNNOTICEABLE
from tests.compat.released.kept import LAST_RELEASE, read, unpack_documents, unpack_manual
from tests.compat.released.surface.names import lost_commands, lost_metrics, lost_names
from tests.compat.released.surface.python_types import changed_types, types_of
from tests.compat.released.surface.record import look_up, resolve, surface
from tests.compat.released.surface.routes import lost_routes
from tests.compat.released.surface.schemas import Comparison
from tests.deploy.chart.helm import CHART

LISTED = (*(start for each in BREAKS for start in each.surface), *UNNOTICEABLE)


@pytest.fixture(scope="module")
def now() -> Any:
    return json.loads(json.dumps(surface()))


@pytest.fixture(scope="module")
def differences(now: Any, tmp_path_factory: pytest.TempPathFactory) -> set[str]:
    """Describe everything that was removed or narrowed since the last release."""
    then, types = (read(LAST_RELEASE / f"{name}.json.xz") for name in ("surface", "types"))
    documents = unpack_documents(tmp_path_factory.mktemp("documents"))
    routes = json.loads((documents / "api" / "swagger.json").read_text())
    _forget_unused_constructors(then["python"], unpack_manual(tmp_path_factory.mktemp("manual")))
    variables = then["variables"], now["variables"]
    return {
        *lost_names(then["python"], look_up(then["python"])),
        *changed_types(types, types_of(types, resolve)),
        *lost_commands(then["commands"], now["commands"]),
        *Comparison(*variables).no_longer_taken(*variables, "variable"),
        *lost_metrics(then["metrics"], now["metrics"]),
        *lost_routes(routes, openapi_document()),
        *_lost_values(documents / "deploy" / "helm" / "kvorum"),
    }


def test_each_difference_is_a_listed_break(differences: set[str]) -> None:
    unlisted = sorted(text for text in differences if not text.startswith(LISTED))
    assert not unlisted, "\n".join(unlisted)


def test_each_listed_difference_exists(differences: set[str]) -> None:
    assert not [start for start in LISTED if not any(d.startswith(start) for d in differences)]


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


def test_every_client_error_keeps_its_kind() -> None:
    """The CLI's JSON `kind` is the name of the class, in lower case with hyphens."""
    for name, described in read(LAST_RELEASE / "types.json.xz").items():
        module, _, own = name.rpartition(".")
        if module == errors.__name__ and "exception" in described["kinds"]:
            kind, _ = classify(getattr(errors, own)("why"))
            assert kind == "-".join(re.findall("[A-Z][a-z]*", own)).lower()


def test_only_documented_names_are_recorded(now: Any) -> None:
    documented = {
        "kvorum.client.Client.put",
        "kvorum.client.AsyncLease.lost",
        "kvorum.client.Lock.name",
        "kvorum.client.settings.KvorumSettingsSource",
        "kvorum.client.txn.key",
        "kvorum.testing.cluster.LocalCluster.kill_leader",
        "kvorum.testing.pytest_plugin.kvorum_client",
    }
    internal = {"kvorum.client.sync.lease.Lease", "kvorum.errors.LeaseNotFound"}
    assert (documented | internal) & now["python"].keys() == documented
    removed = {"kvorum.client.Client.gone", "kvorum.client.Tick.gone", "kvorum.gone.Client"}
    assert look_up(documented | internal | removed).keys() == documented | internal


def _forget_unused_constructors(names: dict[str, Any], manual: Path) -> None:
    """Drop the parameters of each class that the manual never calls, such as ``Lock``."""
    text = "".join(page.read_text(encoding="utf-8") for page in manual.rglob("*.md"))
    called = set(re.findall(r"(?<!class )\b(\w+)\(", text))
    for name, described in names.items():
        if "bases" in described and name.rpartition(".")[2].removeprefix("Async") not in called:
            del described["parameters"]


def _lost_values(chart: Path) -> Iterator[str]:
    """Yield each value of a released chart that was removed, narrowed or given a new default."""
    schemas = [json.loads((each / "values.schema.json").read_text()) for each in (chart, CHART)]
    lost = Comparison(*schemas).no_longer_taken(*schemas, "values")
    yield from (text for text in lost if text not in _given())
    released, today = (
        _flat(yaml.safe_load((each / "values.yaml").read_text())) for each in (chart, CHART)
    )
    for name, default in released.items():
        if today.get(name) != default:
            yield f"values.{name} had the default {default!r}, not {today.get(name)!r}"


@cache
def _given() -> set[str]:
    """Return the "must be given" messages to ignore, because Helm fills in those defaults."""
    defaults = _flat(yaml.safe_load((CHART / "values.yaml").read_text()))
    there = [name.split(".") for name, value in defaults.items() if value is not None]
    paths = {".".join(names[:depth]) for names in there for depth in range(1, len(names) + 1)}
    return {f"values.{path} must be given" for path in paths}


def _flat(values: Any, path: str = "") -> dict[str, Any]:
    """Flatten values to dotted paths. Lists and empty objects are leaves."""
    if not isinstance(values, dict) or not values:
        return {path: values}
    return {
        name: value
        for key, part in values.items()
        for name, value in _flat(part, f"{path}.{key}" if path else key).items()
    }
