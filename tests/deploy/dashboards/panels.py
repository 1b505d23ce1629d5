"""Load the dashboard files and extract their Prometheus queries."""

import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from msgspec import Struct

ROOT = Path(__file__).resolve().parents[3]
DIRECTORY = ROOT / "deploy" / "helm" / "kvorum" / "dashboards"
FILES = sorted(DIRECTORY.glob("*.json"))

type Json = dict[str, Any]


class Target(Struct, frozen=True):
    """One query of one panel."""

    dashboard: str
    panel: str
    query: str
    expr: str
    is_instant: bool

    @property
    def name(self) -> str:
        return f"{self.dashboard}: {self.panel} {self.query}"

    def filled(self, values: Mapping[str, str]) -> str:
        """Return the query with Grafana's variables substituted."""
        expr = self.expr
        for variable, value in values.items():
            expr = expr.replace(f"${variable}", value)
        assert "$" not in expr, f"a variable is left in {expr}"
        return expr


def load(path: Path) -> Json:
    document: Json = json.loads(path.read_text(encoding="utf-8"))
    return document


def panels(document: Json) -> list[Json]:
    """Return the dashboard's panels, without row headings."""
    return [panel for panel in document["panels"] if panel["type"] != "row"]


def targets() -> Iterator[Target]:
    """Yield the queries of all panels."""
    for path in FILES:
        document = load(path)
        for panel in panels(document):
            for target in panel["targets"]:
                name = document["title"].removeprefix("kvorum / ")
                is_instant = bool(target.get("instant"))
                yield Target(name, panel["title"], target["refId"], target["expr"], is_instant)


def annotations() -> Iterator[Target]:
    """Yield the annotation queries of all dashboards."""
    for path in FILES:
        document = load(path)
        for mark in document["annotations"]["list"]:
            yield Target(document["title"], mark["name"], "", mark["expr"], is_instant=False)
