"""The marks for restarts and new leaders, which every dashboard shows.

Grafana evaluates an annotation's query only once in each step, which is about 15 minutes in a view
of a day. Each query therefore searches the whole step, and returns the time of a node's last event
in it, in milliseconds. The step is ``$__interval``. ``$__rate_interval`` does not follow it,
because Grafana 10 and 11 send no interval with an annotation's query.
"""

from grafana_foundation_sdk.models import dashboard as models

from tools.dashboards.draw import SOURCE
from tools.dashboards.promql import expand_selectors

START_UP_S = 600
"""The longest time from the start of a process to its first scrape that still gets a mark."""
RESOLUTION = "15s"
"""How often a step is searched for a new leader. This is the chart's scrape interval."""


class _Mark(models.AnnotationQuery):
    """An annotation with the fields of the Prometheus data source, which the SDK's model lacks."""

    def to_json(self) -> dict[str, object]:
        return super().to_json() | {
            "titleFormat": self.name,
            "textFormat": "{{instance}}",
            "useValueForTime": True,
        }


def annotations() -> list[models.AnnotationQuery]:
    marks = (("New leader", "purple", _new_leaders()), ("Restart", "orange", _restarts()))
    return [
        _Mark(
            name=name,
            datasource=SOURCE,
            enable=True,
            icon_color=colour,
            expr=expand_selectors(expr),
        )
        for name, colour, expr in marks
    ]


def _new_leaders() -> str:
    """Build the query for nodes that lead a term which they did not lead at their previous scrape.

    The comparison reaches an hour back, so that it spans a restart or missed scrapes.
    """
    led_term = "kvorum_term{@} * kvorum_is_leader{@}"
    earlier = f"[1h] offset {RESOLUTION}"
    led_before = (
        f"last_over_time(kvorum_term{{@}}{earlier})"
        f" * last_over_time(kvorum_is_leader{{@}}{earlier})"
    )
    elected = f"timestamp(kvorum_is_leader{{@}}) and ({led_term} > 0) != ({led_before})"
    return f"1000 * max by (instance) (max_over_time(({elected})[$__interval:{RESOLUTION}]))"


def _restarts() -> str:
    """Build the query for processes that started recently, and were first scraped in this step."""
    start = "max by (instance) (max_over_time(process_start_time_seconds{@}%s))"
    latest = start % "[$__interval]"
    known = start % f"[{START_UP_S}s] offset $__interval"
    recent = f"{latest} > time() - $__interval_ms / 1000 - {START_UP_S}"
    return f"1000 * ({recent} unless {latest} <= {known})"
