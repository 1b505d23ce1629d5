"""A copy of the alert rules with compressed time, so that minutes become seconds.

Every ``for`` and every window is divided by ``PACE``, but ``for`` stays long enough for an election
and its scrapes. Thresholds are unchanged. Counts within a window are therefore harder to reach than
in real time, while ratios are unaffected.

Latency rules use the median. The 99th percentile of so short a window is its slowest sample, so one
stall of the host in each window would fire an alert. ``tests/deploy/rules`` tests the real rules.
"""

import re
from pathlib import Path
from typing import Any

import yaml

PACE = 30
FOR_S_MIN = 4
WINDOW_S_MIN = 10
_UNITS = {"s": 1, "m": 60, "h": 3600, "d": 86_400}
_P99 = "histogram_quantile(0.99,"
_MEDIAN = "histogram_quantile(0.5,"
_SPAN = re.compile(r"(?<=\[)(\d+)([smhd])(?=\])|(?<=offset )(\d+)([smhd])\b")


def scaled(source: Path, target: Path) -> Path:
    """Write the scaled rules to ``target``, and return it."""
    document: dict[str, Any] = yaml.safe_load(source.read_text(encoding="utf-8"))
    for group in document["groups"]:
        for rule in group["rules"]:
            rule["expr"] = _SPAN.sub(_quicker, rule["expr"]).replace(_P99, _MEDIAN)
            if "for" in rule:
                rule["for"] = f"{max(FOR_S_MIN, seconds(rule['for']) // PACE)}s"
    target.write_text(yaml.safe_dump(document, sort_keys=False), encoding="utf-8")
    return target


def seconds(duration: str) -> int:
    """Convert a duration such as ``90s``, ``5m``, ``1h`` or ``1d`` to seconds."""
    return int(duration[:-1]) * _UNITS[duration[-1]]


def _quicker(span: re.Match[str]) -> str:
    return f"{max(WINDOW_S_MIN, seconds(span[0]) // PACE)}s"
