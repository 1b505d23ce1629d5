"""Copy the manual into the package, so that the console shows runbooks without internet access.

The runbooks link to most other pages, so the copy includes all of them. It is not committed:
setup.py writes it for each build, and tools/bootstrap.py keeps it current in a checkout. Both run
this file by its path, so it may import only the standard library.
"""

import json
import os
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
PAGES = ("docs/**/*.md", "deploy/**/README.md", "SECURITY.md")
COPY = ROOT / "service" / "kvorum" / "rest" / "console_files" / "runbooks.json"


def console_pages() -> set[str]:
    """Return the paths of the repository's pages that the console contains."""
    pages = set()
    for pattern in PAGES:
        found = {page.relative_to(ROOT).as_posix() for page in ROOT.glob(pattern)}
        if not found:
            raise FileNotFoundError(f"the console needs {pattern}, but {ROOT} has no such file")
        pages |= found
    return pages


def runbooks_json() -> str:
    """Return a JSON object with the Markdown of each page, by its name in console/src/manual.ts."""
    texts = {}
    for path in sorted(console_pages()):
        name = path.removeprefix("docs/runbooks/") if "/" in path else f"./{path}"
        texts[name.removesuffix(".md")] = (ROOT / path).read_text(encoding="utf-8")
    return json.dumps(texts, ensure_ascii=False, indent=0) + "\n"


def update_copy() -> None:
    """Replace the copy if it is outdated. Nodes may be serving it, and others may be writing it."""
    content = runbooks_json().encode()
    if COPY.exists() and COPY.read_bytes() == content:
        return
    partial = COPY.with_name(f".{COPY.name}.{os.getpid()}")
    try:
        partial.write_bytes(content)
        partial.replace(COPY)
    finally:
        partial.unlink(missing_ok=True)


if __name__ == "__main__":
    update_copy()
