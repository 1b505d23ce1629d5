"""The data model of a dashboard, independent of Grafana."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import Enum

GREEN = "green"
YELLOW = "yellow"
ORANGE = "orange"
RED = "red"
BLUE = "blue"
NEUTRAL = "text"


class Kind(Enum):
    """How a panel is drawn."""

    GRAPH = "a line for each series"
    STACK = "stacked areas that add up to a total"
    BARS = "the count in each step"
    FIGURE = "the latest value, large"
    NAME = "the label value of the current series"
    STATES = "a state timeline for each series"
    HEATMAP = "a histogram's buckets over time"
    TABLE = "the latest values with all their labels"


@dataclass(frozen=True)
class Query:
    """A PromQL query. In ``legend``, Grafana replaces ``{{label}}`` with the label's value."""

    expr: str
    legend: str = ""


def by(labels: str, expr: str) -> list[Query]:
    """Build a query whose series are named by the values of ``labels``."""
    return [Query(expr, " ".join(f"{{{{{label}}}}}" for label in labels.split(", ")))]


@dataclass(frozen=True)
class Step:
    """A threshold: values from ``value`` upwards have this colour. None is the base colour."""

    value: float | None
    colour: str


@dataclass(frozen=True)
class Panel:
    """A panel. ``description`` says what is normal and what to do otherwise.

    ``width`` is in 24ths of the dashboard, and ``height`` in units of 30 pixels.
    """

    title: str
    description: str
    queries: Sequence[Query]
    kind: Kind = Kind.GRAPH
    unit: str = "short"
    width: int = 8
    height: int = 8
    steps: Sequence[Step] = ()
    states: dict[str, tuple[str, str]] = field(default_factory=dict)  # value → text, colour
    no_data_text: str = ""
    no_data_colour: str = RED  # Only a FIGURE uses it.
    decimals: int | None = None
    maximum: float | None = None


@dataclass(frozen=True)
class Row:
    title: str
    panels: Sequence[Panel]


@dataclass(frozen=True)
class Dashboard:
    """A dashboard. ``name`` is the suffix of its file name and its uid."""

    name: str
    title: str
    description: str
    rows: Sequence[Row]


def above(*bounds: tuple[float, str], base: str = GREEN) -> tuple[Step, ...]:
    """Build thresholds: ``base`` below the first bound, then the colour of each bound."""
    return (Step(None, base), *(Step(value, colour) for value, colour in bounds))
