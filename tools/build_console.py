"""Build ``console/`` into the files that a node serves under ``/console/``.

The output is committed, so that releases and running nodes do not need Node.js. Run
``tools/ensure_programs.py`` first to install the npm packages.
"""

import argparse
import gzip
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tools import console_manual
from tools.generated_files import ROOT

SOURCE = ROOT / "console"
PROGRAMS = SOURCE / "node_modules" / ".bin"
BUILT = ROOT / "service" / "kvorum" / "rest" / "console_files"
COPIED = ("index.html", "icon.svg")
BUNDLED = ("preact", "@preact/signals", "@preact/signals-core")
LICENCES = "LICENSES.txt"

SIZE_MAX = 80_000
"""The limit on the total gzipped size of the files that a browser loads at startup, in bytes."""


def build(target: Path) -> None:
    """Build the console reproducibly. Raises ``CalledProcessError`` if tsc or esbuild fails."""
    esbuild = [str(PROGRAMS / "esbuild"), "--bundle", "--minify", "--log-level=warning"]
    script = [
        "src/main.tsx",
        "--format=iife",
        "--target=es2022",
        "--jsx=automatic",
        "--jsx-import-source=preact",
        f"--outfile={target / 'console.js'}",
    ]
    style = ["src/console.css", f"--outfile={target / 'console.css'}"]
    subprocess.run([PROGRAMS / "tsc"], cwd=SOURCE, check=True)
    subprocess.run([*esbuild, *script], cwd=SOURCE, check=True)
    subprocess.run([*esbuild, *style], cwd=SOURCE, check=True)
    for name in COPIED:
        shutil.copyfile(SOURCE / "src" / name, target / name)
    (target / LICENCES).write_text(licences(), encoding="utf-8")


def licences() -> str:
    """Return the licence texts that the packages bundled in ``console.js`` require."""
    parts = ["console.js contains these packages:\n"]
    for name in BUNDLED:
        text = (SOURCE / "node_modules" / name / "LICENSE").read_text(encoding="utf-8")
        parts.append(f"--- {name} ---\n\n{text.strip()}\n")
    return "\n".join(parts)


def size(directory: Path) -> int:
    files = (path for path in directory.iterdir() if path.name != LICENCES)
    return sum(len(gzip.compress(path.read_bytes(), mtime=0)) for path in files)


def contents(directory: Path) -> dict[str, bytes]:
    files = (path for path in directory.iterdir() if path != console_manual.COPY)
    return {path.name: path.read_bytes() for path in files}


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(description="Build the console.")
    parser.add_argument("--check", action="store_true", help="write nothing, fail on drift")
    is_check = parser.parse_args(arguments).check
    with tempfile.TemporaryDirectory(prefix="console-") as scratch:
        built = Path(scratch)
        try:
            build(built)
        except subprocess.CalledProcessError as error:
            print(f"cannot build the console: {Path(error.cmd[0]).name} failed", file=sys.stderr)
            return 1
        if (total := size(built)) > SIZE_MAX:
            print(f"the console is {total} bytes gzipped; the limit is {SIZE_MAX}", file=sys.stderr)
            return 1
        if is_check:
            if BUILT.is_dir() and contents(BUILT) == contents(built):
                return 0
            print("the built console is out of date; run: make console", file=sys.stderr)
            return 1
        shutil.rmtree(BUILT, ignore_errors=True)
        BUILT.mkdir()
        for path in built.iterdir():
            shutil.copyfile(path, BUILT / path.name)
    console_manual.update_copy()
    print(f"wrote {BUILT.relative_to(ROOT)}: {total / 1000:.1f} kB gzipped")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
