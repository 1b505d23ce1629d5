"""Shared code of the generators, which write files or verify them with ``--check``."""

import argparse
import os
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent


def outdated(texts: Mapping[Path, str]) -> list[Path]:
    """Return the paths of the files that are missing or have different contents."""
    return [
        path
        for path, text in texts.items()
        if not path.is_file() or path.read_text(encoding="utf-8") != text
    ]


def bring_up_to_date(texts: Mapping[Path, str], arguments: Sequence[str]) -> int:
    """Write the outdated files, or report them with ``--check``. Return the exit code."""
    parser = argparse.ArgumentParser(description="Update generated files.")
    parser.add_argument("--check", action="store_true", help="write nothing, fail on drift")
    is_check = parser.parse_args(arguments).check
    stale = outdated(texts)
    for path in stale:
        name = os.path.relpath(path)
        if is_check:
            print(f"{name} is out of date; run: make generate", file=sys.stderr)
        else:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(texts[path], encoding="utf-8")
            print(f"wrote {name}")
    return 1 if stale and is_check else 0
