"""Generate the chart's Grafana dashboards. With --check, only report outdated files.

Usage: python -m tools.generate_dashboards [--check]
"""

import sys
from pathlib import Path

from tools.dashboards.api import API
from tools.dashboards.overview import OVERVIEW
from tools.dashboards.raft import RAFT
from tools.dashboards.render import render
from tools.dashboards.storage import STORAGE
from tools.generated_files import ROOT, bring_up_to_date

DIRECTORY = ROOT / "deploy" / "helm" / "kvorum" / "dashboards"
DASHBOARDS = (OVERVIEW, RAFT, STORAGE, API)


def rendered() -> dict[Path, str]:
    return {
        DIRECTORY / f"kvorum-{dashboard.name}.json": render(dashboard) for dashboard in DASHBOARDS
    }


if __name__ == "__main__":
    sys.exit(bring_up_to_date(rendered(), sys.argv[1:]))
