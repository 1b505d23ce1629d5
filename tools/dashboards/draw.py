"""Conversion of panels to Grafana's model, with one function per visualization."""

from collections.abc import Iterator, Sequence

from grafana_foundation_sdk.builders import common as options
from grafana_foundation_sdk.builders import dashboard as builders
from grafana_foundation_sdk.builders import (
    heatmap,
    prometheus,
    stat,
    statetimeline,
    table,
    timeseries,
)
from grafana_foundation_sdk.models import common
from grafana_foundation_sdk.models import dashboard as models
from grafana_foundation_sdk.models import heatmap as heatmap_models
from grafana_foundation_sdk.models.prometheus import PromQueryFormat

from tools.dashboards.promql import expand_selectors
from tools.dashboards.spec import NEUTRAL, Kind, Panel, Query, Step

SOURCE = models.DataSourceRef(type_val="prometheus", uid="${datasource}")

type _Graphic = timeseries.Panel | stat.Panel | statetimeline.Panel | heatmap.Panel | table.Panel
_LINES = (Kind.GRAPH, Kind.STACK, Kind.BARS)
_GRID = common.GraphTresholdsStyleMode


def draw(panel: Panel) -> models.Panel:
    """Convert a panel to Grafana's model, without a grid position."""
    graphic = _graphic(panel)
    graphic.title(panel.title).description(panel.description).datasource(SOURCE)
    graphic.targets(
        [_query(panel.kind, query, chr(ord("A") + n)) for n, query in enumerate(panel.queries)]
    )
    graphic.unit(panel.unit)
    graphic.thresholds(_thresholds(panel.steps))
    if mappings := list(_mappings(panel)):
        graphic.mappings([*mappings])
    if panel.no_data_text:
        graphic.no_value(panel.no_data_text)
    if panel.decimals is not None:
        graphic.decimals(panel.decimals)
    if panel.maximum is not None:
        graphic.max(panel.maximum)
    return graphic.build()


def _graphic(panel: Panel) -> _Graphic:
    if panel.kind in _LINES:
        return _lines(panel)
    if panel.kind in (Kind.FIGURE, Kind.NAME):
        return _figure(panel)
    if panel.kind is Kind.STATES:
        return _states()
    if panel.kind is Kind.HEATMAP:
        return _heatmap(panel)
    return _table()


# --- queries ---------------------------------------------------------------------------------


def _query(kind: Kind, query: Query, name: str) -> prometheus.Dataquery:
    target = (
        prometheus.Dataquery().expr(expand_selectors(query.expr)).ref_id(name).datasource(SOURCE)
    )
    target = target.legend_format(query.legend or "__auto")
    if kind in (Kind.FIGURE, Kind.NAME):
        return target.instant()
    if kind is Kind.TABLE:
        return target.instant().format(PromQueryFormat.TABLE)
    target = target.range()
    return target.format(PromQueryFormat.HEATMAP) if kind is Kind.HEATMAP else target


# --- visualizations --------------------------------------------------------------------------


def _lines(panel: Panel) -> timeseries.Panel:
    graph = (
        timeseries.Panel()
        .line_width(1)
        .show_points(common.VisibilityMode.NEVER)
        .axis_soft_min(0)
        .legend(_legend(panel))
        .tooltip(_tooltip())
    )
    if panel.kind is Kind.BARS:
        return graph.draw_style(common.GraphDrawStyle.BARS).fill_opacity(80)
    if panel.kind is Kind.STACK:
        stacking = options.StackingConfig().mode(common.StackingMode.NORMAL).group("A")
        return graph.stacking(stacking).fill_opacity(40)
    style = options.GraphThresholdsStyleConfig().mode(_GRID.DASHED if panel.steps else _GRID.OFF)
    return graph.thresholds_style(style).fill_opacity(6)


def _legend(panel: Panel) -> options.VizLegendOptions:
    """Use a table legend if the panel is wide enough, and a list otherwise."""
    legend = options.VizLegendOptions().show_legend(True).placement(common.LegendPlacement.BOTTOM)
    if panel.width < 8:
        return legend.display_mode(common.LegendDisplayMode.LIST).calcs([])
    return legend.display_mode(common.LegendDisplayMode.TABLE).calcs(["lastNotNull", "max"])


def _tooltip() -> options.VizTooltipOptions:
    tooltip = options.VizTooltipOptions().mode(common.TooltipDisplayMode.MULTI)
    return tooltip.sort(common.SortOrder.DESCENDING)


def _figure(panel: Panel) -> stat.Panel:
    by_name = panel.kind is Kind.NAME
    return (
        stat.Panel()
        .color_mode(common.BigValueColorMode.VALUE)
        .graph_mode(common.BigValueGraphMode.NONE)
        .text_mode(common.BigValueTextMode.NAME if by_name else common.BigValueTextMode.AUTO)
        .reduce_options(options.ReduceDataOptions().calcs(["lastNotNull"]).values(False))
    )


def _states() -> statetimeline.Panel:
    """Build a timeline that names its states in the bars and in the legend.

    The value mappings supply the colours. Grafana's default colour mode has no legend, and the
    mode "thresholds" would replace the mapped names.
    """
    colour = builders.FieldColor().mode(models.FieldColorModeId.FIXED).fixed_color(NEUTRAL)
    legend = options.VizLegendOptions().show_legend(True)
    legend = legend.display_mode(common.LegendDisplayMode.LIST)
    return (
        statetimeline.Panel()
        .color_scheme(colour)
        .show_value(common.VisibilityMode.AUTO)
        .merge_values(True)
        .row_height(0.8)
        .fill_opacity(70)
        .line_width(0)
        .legend(legend.placement(common.LegendPlacement.BOTTOM).calcs([]))
        .tooltip(_tooltip())
    )


def _heatmap(panel: Panel) -> heatmap.Panel:
    colour = (
        heatmap.HeatmapColorOptions()
        .mode(heatmap_models.HeatmapColorMode.SCHEME)
        .scheme("Oranges")
        .scale(heatmap_models.HeatmapColorScale.EXPONENTIAL)
        .exponent(0.5)
        .steps(64)
    )
    return (
        heatmap.Panel()
        .calculate(False)
        .color(colour)
        .y_axis(heatmap.YAxisConfig().unit(panel.unit))
        .filter_values(heatmap.FilterValueRange().le(1e-9))
        .show_tooltip()
        .hide_legend()
    )


def _table() -> table.Panel:
    """Build a table that hides constant and uninformative columns."""
    hidden = dict.fromkeys(("Time", "Value", "__name__", "job", "namespace"), True)
    tidy = models.DataTransformerConfig(id_val="organize", options={"excludeByName": hidden})
    return table.Panel().show_header(True).with_transformation(tidy)


# --- colours ---------------------------------------------------------------------------------


def _thresholds(steps: Sequence[Step]) -> builders.ThresholdsConfig:
    bounds = [models.Threshold(value=step.value, color=step.colour) for step in steps]
    return (
        builders.ThresholdsConfig()
        .mode(models.ThresholdsMode.ABSOLUTE)
        .steps(bounds or [models.Threshold(value=None, color=NEUTRAL)])
    )


def _mappings(panel: Panel) -> Iterator[models.ValueMap | models.SpecialValueMap]:
    if panel.states:
        yield _mapping(panel.states)
    if panel.kind is Kind.FIGURE:
        # Without this mapping, an empty result has the base colour, which is usually green.
        empty = models.ValueMappingResult(
            text=panel.no_data_text or "no data",
            color=panel.no_data_colour,
            index=len(panel.states),
        )
        match = models.SpecialValueMatch.NULL_AND_NAN
        yield models.SpecialValueMap(models.DashboardSpecialValueMapOptions(match, empty))


def _mapping(states: dict[str, tuple[str, str]]) -> models.ValueMap:
    return models.ValueMap(
        options={
            value: models.ValueMappingResult(text=text, color=colour, index=number)
            for number, (value, (text, colour)) in enumerate(states.items())
        }
    )
