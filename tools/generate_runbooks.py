"""Copy the runbooks into the console, which shows them without internet access.

Their links lead to most other pages of the manual, so the copy includes those. Some of them are
generated, which is why this generator runs last.

Usage: python -m tools.generate_runbooks [--check]
"""

import json
import sys

from tools.generated_files import ROOT, bring_up_to_date

PAGES = ("docs/**/*.md", "deploy/**/README.md", "SECURITY.md")
COPY = ROOT / "service" / "kvorum" / "rest" / "console_files" / "runbooks.json"


def console_pages() -> set[str]:
    """Return the paths of the repository's pages that the console contains."""
    return {page.relative_to(ROOT).as_posix() for pattern in PAGES for page in ROOT.glob(pattern)}


def runbooks_json() -> str:
    """Return a JSON object with the Markdown of each page, by its name in console/src/manual.ts."""
    texts = {}
    for path in sorted(console_pages()):
        name = path.removeprefix("docs/runbooks/") if "/" in path else f"./{path}"
        texts[name.removesuffix(".md")] = (ROOT / path).read_text(encoding="utf-8")
    return json.dumps(texts, ensure_ascii=False, indent=0) + "\n"


if __name__ == "__main__":
    sys.exit(bring_up_to_date({COPY: runbooks_json()}, sys.argv[1:]))
