"""PromQL builders. ``{@}`` selects the current cluster, and ``{@node}`` the selected nodes.

``{@, status="500"}`` adds a matcher. Rates use ``$__rate_interval``, which Grafana keeps wide
enough for the scrape interval.
"""

from collections.abc import Mapping

CLUSTER = 'namespace=~"$namespace", job="$job"'
NODE = f'{CLUSTER}, instance=~"$node"'

WINDOW = "$__rate_interval"
RESPONSES = "kvorum_http_responses_total"
ETCD_CALLS = "kvorum_etcd_calls_total"
"""The request counters of both APIs whose failures start at 0. They exclude probes and scrapes."""
REST_FAILED = 'status=~"499|5.."'
"""Server errors, and requests that the client gave up on. In an outage, those are its timeouts."""
ETCD_FAILED = 'error!="none"'


def expand_selectors(expr: str) -> str:
    """Expand the ``{@}`` and ``{@node}`` placeholders in ``expr``."""
    return expr.replace("{@node", "{" + NODE).replace("{@", "{" + CLUSTER)


def _by(labels: str) -> str:
    return f" by ({labels})" if labels else ""


def _selector(where: str, scope: str) -> str:
    return f"{{@{scope}, {where}}}" if where else f"{{@{scope}}}"


def rate(counter: str, by: str = "", where: str = "", *, scope: str = "node") -> str:
    """Build the per-second rate of a counter, summed by the labels ``by``."""
    return rates(by, {counter: where}, scope=scope)


def rates(by: str, counters: Mapping[str, str], *, scope: str = "") -> str:
    """Build the combined rate of several counters, some of which may have no series."""
    terms = (f"rate({name}{_selector(where, scope)}[{WINDOW}])" for name, where in counters.items())
    return f"sum{_by(by)} ({' or '.join(terms)})"


def increase(counter: str, by: str = "", where: str = "") -> str:
    """Build the increase of a counter in each step of the graph."""
    return f"sum{_by(by)} (increase({counter}{_selector(where, 'node')}[{WINDOW}]))"


def quantile(
    q: float, histogram: str, by: str = "", where: str = "", *, scope: str = "node"
) -> str:
    return quantiles(q, by, {histogram: where}, scope=scope)


def quantiles(q: float, by: str, histograms: Mapping[str, str], *, scope: str = "") -> str:
    """Build a quantile over several histograms that have the same buckets."""
    labels = f"{by}, le" if by else "le"
    buckets = {f"{name}_bucket": where for name, where in histograms.items()}
    return f"histogram_quantile({q}, {rates(labels, buckets, scope=scope)})"


def count_quantile(q: float, histogram: str) -> str:
    """Build a quantile of whole numbers. Interpolation would place a count of 1 between 0 and 1."""
    return f"ceil({quantile(q, histogram)})"


def occurring(expr: str) -> str:
    """Hide the series that are 0, which would fill the legend."""
    return f"{expr} > 0"


def ratio(part: str, whole: str) -> str:
    """Build the ratio of ``part`` to ``whole``. It has no value while ``whole`` is 0."""
    return f"({part}) / ({whole} > 0)"


def or_while_scraped(expr: str, value: int) -> str:
    """Replace an empty result with ``value``, unless no node is scraped and nothing is known."""
    return f"{expr} or group(kvorum_build_info{{@}}) * {value}"


def or_named(expr: str, label: str, text: str) -> str:
    """Replace an empty result with a 0 whose ``label`` is ``text``.

    A panel that shows a label is blank without a series, whatever its text for no data.
    """
    return f'{expr} or on () label_replace(vector(0), "{label}", "{text}", "", "")'
