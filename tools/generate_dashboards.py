"""Generate the chart's Grafana dashboards, and the list of routes in its alert rules.

With --check, only report outdated files.

Usage: python -m tools.generate_dashboards [--check]
"""

import sys
from pathlib import Path

from tools.dashboards.api import API
from tools.dashboards.overview import OVERVIEW
from tools.dashboards.raft import RAFT
from tools.dashboards.render import render
from tools.dashboards.routes import with_current_routes
from tools.dashboards.storage import STORAGE
from tools.generated_files import ROOT, bring_up_to_date

DIRECTORY = ROOT / "deploy" / "helm" / "kvorum" / "dashboards"
RULES = DIRECTORY.parent / "rules" / "kvorum.rules.yaml"
DASHBOARDS = (OVERVIEW, RAFT, STORAGE, API)


def rendered() -> dict[Path, str]:
    return {
        DIRECTORY / f"kvorum-{dashboard.name}.json": render(dashboard) for dashboard in DASHBOARDS
    }


if __name__ == "__main__":
    rules = with_current_routes(RULES.read_text(encoding="utf-8"))
    sys.exit(bring_up_to_date(rendered() | {RULES: rules}, sys.argv[1:]))
