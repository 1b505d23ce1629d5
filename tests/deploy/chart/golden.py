"""Golden files of the rendered chart, which reviewers read and a test compares.

After an intended change, run `python -m tests.deploy.chart.golden` from the repository root and
review the diff as an operator would.
"""

import re
from pathlib import Path

from kvorum.version import VERSION
from tests.deploy.chart.helm import template
from tests.deploy.chart.matrix import FILES

DIRECTORY = Path(__file__).parent / "golden"

FOREIGN = {"monitoring.rules.enabled": False, "monitoring.dashboards.enabled": False}
"""Values that omit rules and dashboards, which are separate files with their own tests."""


def golden() -> dict[str, str]:
    """Render the golden files by name, without the version or blank lines that vary with Helm."""
    texts = {
        "default.yaml": template(),
        "full.yaml": template(FOREIGN, files=[FILES["full"]]),
        "volume-backup.yaml": template(files=[FILES["volume-backup"]]),
        "single.yaml": template(files=[FILES["single"]]),
    }
    return {
        name: re.sub(r"\n+(---\n|\Z)", r"\n\1", without_version(text))
        for name, text in texts.items()
    }


def without_version(text: str) -> str:
    """Mask the version, and the checksum of the pods' template, which includes it."""
    [checksum] = re.findall(r'(?m)^  pods: "([0-9a-f]{16})"$', text)
    return text.replace(VERSION, "VERSION").replace(checksum, "CHECKSUM")


def main() -> None:
    DIRECTORY.mkdir(exist_ok=True)
    for name, text in golden().items():
        (DIRECTORY / name).write_text(text, encoding="utf-8")
        print(f"wrote {(DIRECTORY / name).relative_to(Path.cwd())}")


if __name__ == "__main__":
    main()
