"""Copy the runbooks into the console, which shows them without internet access.

Usage: python -m tools.generate_runbooks [--check]
"""

import json
import sys

from tools.generated_files import ROOT, bring_up_to_date

RUNBOOKS = ROOT / "docs" / "runbooks"
COPY = ROOT / "service" / "kvorum" / "rest" / "console_files" / "runbooks.json"


def runbooks_json() -> str:
    """Return a JSON object with the Markdown of each runbook, by file name without extension."""
    pages = sorted(RUNBOOKS.glob("*.md"))
    texts = {page.stem: page.read_text(encoding="utf-8") for page in pages if page.stem != "README"}
    return json.dumps(texts, ensure_ascii=False, indent=0) + "\n"


if __name__ == "__main__":
    sys.exit(bring_up_to_date({COPY: runbooks_json()}, sys.argv[1:]))
