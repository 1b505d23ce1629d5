"""The text and colour of a stat panel, by Grafana's rules. Units are not applied."""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from tests.deploy.dashboards.panels import Json


class Shown(NamedTuple):
    text: str
    colour: str


def shown(panel: Json, series: Sequence[tuple[str, float]]) -> list[Shown]:
    """Return what a panel shows for the names and values of its series."""
    field = panel["fieldConfig"]["defaults"]
    by_name = panel["options"]["textMode"] == "name"
    displayed = [(name, _display(field, value)) for name, value in series or [("", None)]]
    return [each._replace(text=name) if by_name else each for name, each in displayed]


def _display(field: Json, value: float | None) -> Shown:
    """Apply the first mapping that matches, or else the thresholds."""
    for result in _mapped(field.get("mappings", []), value):
        return Shown(result["text"], result["color"])
    base, *steps = field["thresholds"]["steps"]
    if value is None:
        return Shown(field.get("noValue", "No data"), base["color"])
    reached = [base, *(step for step in steps if value >= step["value"])]
    return Shown(f"{value:g}", reached[-1]["color"])


def _mapped(mappings: Sequence[Json], value: float | None) -> Iterator[Mapping[str, str]]:
    for mapping in mappings:
        options = mapping["options"]
        if mapping["type"] == "special":
            if value is None and "null" in options["match"]:
                yield options["result"]
        elif value is not None and f"{value:g}" in options:
            yield options[f"{value:g}"]
