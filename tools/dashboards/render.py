"""Rendering of a dashboard as JSON with the Grafana Foundation SDK."""

import json
from collections.abc import Iterator, Sequence

from grafana_foundation_sdk.builders import dashboard as builders
from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.models import dashboard as models

from tools.dashboards.annotations import annotations
from tools.dashboards.draw import SOURCE, draw
from tools.dashboards.promql import expand_selectors
from tools.dashboards.spec import Dashboard, Row

WIDTH = 24
TAG = "kvorum"


def render(dashboard: Dashboard) -> str:
    """Return the dashboard's JSON text. The output is deterministic."""
    builder = (
        builders.Dashboard(f"kvorum / {dashboard.title}")
        .uid(f"kvorum-{dashboard.name}")
        .description(dashboard.description)
        .tags([TAG])
        .timezone("browser")
        .tooltip(models.DashboardCursorSync.CROSSHAIR)
        .time("now-1h", "now")
        .refresh("30s")
        .readonly()
        .link(_links())
    )
    for variable in _variables():
        builder = builder.with_variable(variable)
    model = builder.build()
    model.annotations = models.AnnotationContainer(list_val=annotations())
    model.panels = list(_layout(dashboard.rows))
    return json.dumps(model, cls=JSONEncoder, indent=2, ensure_ascii=False) + "\n"


def _links() -> builders.DashboardLink:
    return (
        builders.DashboardLink("kvorum")
        .type(models.DashboardLinkType.DASHBOARDS)
        .tags([TAG])
        .tooltip("Open another dashboard with the same cluster and time range")
        .include_vars(True)
        .keep_time(True)
    )


# --- variables -------------------------------------------------------------------------------


def _variables() -> Iterator[builders.DatasourceVariable | builders.QueryVariable]:
    """Build the variables. Each needs its own id, by which Grafana up to 11.2 stores them."""
    source = builders.DatasourceVariable("datasource").id("datasource")
    yield source.label("Prometheus").type("prometheus")
    # Only one can be selected, because releases in two namespaces can have the same job. Without
    # this label, the variable is empty, which matches the series that lack it.
    yield _variable(
        "namespace", "Namespace", "label_values(kvorum_build_info, namespace)", many=False
    )
    yield _variable(
        "job",
        "Cluster",
        'label_values(kvorum_build_info{namespace=~"$namespace"}, job)',
        many=False,
    )
    yield _variable(
        "node",
        "Node",
        f"label_values({expand_selectors('kvorum_build_info{@}')}, instance)",
        many=True,
    )


def _variable(name: str, label: str, query: str, *, many: bool) -> builders.QueryVariable:
    """Build a variable. ``many`` adds multi-select and All, which also matches a missing label."""
    variable = (
        builders.QueryVariable(name)
        .id(name)
        .label(label)
        .datasource(SOURCE)
        .query({"query": query, "refId": f"{name}-values"})
        .refresh(models.VariableRefresh.ON_TIME_RANGE_CHANGED)
        .sort(models.VariableSort.ALPHABETICAL_ASC)
        .multi(many)
    )
    if not many:
        return variable
    everything = models.VariableOption(selected=True, text=["All"], value=["$__all"])
    return variable.include_all(True).all_value(".*").current(everything)


# --- layout ----------------------------------------------------------------------------------


def _layout(rows: Sequence[Row]) -> Iterator[models.Panel | models.RowPanel]:
    """Lay out rows top to bottom and panels left to right. Each line must fill the width."""
    number = y = 0
    for row in rows:
        number += 1
        position = models.GridPos(x=0, y=y, w=WIDTH, h=1)
        yield models.RowPanel(title=row.title, id_val=number, grid_pos=position, panels=[])
        x, y = 0, y + 1
        for panel in row.panels:
            number += 1
            drawn = draw(panel)
            drawn.id_val = number
            drawn.grid_pos = models.GridPos(x=x, y=y, w=panel.width, h=panel.height)
            yield drawn
            x += panel.width
            if x == WIDTH:
                x, y = 0, y + panel.height
            assert x < WIDTH, f"{panel.title} overflows the line"
        assert x == 0, f"the last line of {row.title} is not filled"
