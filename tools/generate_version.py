"""Copy the version in service/kvorum/version.py to the chart, and open or close the changelog.

Usage: python -m tools.generate_version [--check]
"""

import re
import sys
from datetime import UTC, date, datetime
from pathlib import Path

from kvorum.version import VERSION
from tools.generated_files import ROOT, bring_up_to_date

CHART = ROOT / "deploy/helm/kvorum/Chart.yaml"
CHANGELOG = ROOT / "CHANGELOG.md"
UNRELEASED = "## [Unreleased]"


def chart_of(text: str, version: str) -> str:
    text = re.sub(r"(?m)^version: .*$", f"version: {version}", text)
    return re.sub(r"(?m)^appVersion: .*$", f'appVersion: "{version}"', text)


def changelog_of(text: str, version: str, today: date) -> str:
    """Give a development version an unreleased section, and a release that section with a date."""
    if not version.endswith("-dev"):
        heading = f"## [{version}]"
        return text if heading in text else text.replace(UNRELEASED, f"{heading} - {today}", 1)
    return text if UNRELEASED in text else text.replace("\n## [", f"\n{UNRELEASED}\n\n## [", 1)


def render() -> dict[Path, str]:
    today = datetime.now(UTC).date()
    return {
        CHART: chart_of(CHART.read_text(encoding="utf-8"), VERSION),
        CHANGELOG: changelog_of(CHANGELOG.read_text(encoding="utf-8"), VERSION, today),
    }


if __name__ == "__main__":
    if not re.fullmatch(r"\d+\.\d+\.\d+(-dev)?", VERSION):
        sys.exit(f"the version must be X.Y.Z or X.Y.Z-dev, not {VERSION}")
    sys.exit(bring_up_to_date(render(), sys.argv[1:]))
