"""Generate cross-platform lock files with hashes from pyproject.toml.

``requirements.lock`` has every extra and the group ``dev``, for developers and CI.
``requirements-runtime.lock`` has the runtime dependencies at the same versions, for the image.
``requirements-release.lock`` has the tools for a release. None names an index or a local path, so
they work with any package index.
"""

import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
PINNED = re.compile(r"^[\w.-]+==", re.MULTILINE)
OVERRIDES = "tools/lock-overrides.txt"
COMPILE = ("-m", "uv", "pip", "compile")
COMMON_OPTIONS = (
    "--quiet",
    "--universal",
    "--python-version",
    "3.15",
    "--generate-hashes",
    "--no-config",
    "--no-header",
    "--no-annotate",
    "--no-emit-index-url",
    "--no-emit-find-links",
)
LOCKS = {
    "requirements.lock": (
        "What development needs",
        ("pyproject.toml", "--upgrade", "--all-extras", "--group=dev", f"--overrides={OVERRIDES}"),
    ),
    "requirements-runtime.lock": (
        "What a node needs",
        ("pyproject.toml", "--extra=s3", "--extra=age", "--constraint=requirements.lock"),
    ),
    "requirements-release.lock": ("The release tools", ("--upgrade", "--group=release")),
}


def resolve(name: str, title: str, options: tuple[str, ...]) -> bool:
    """Write one lock file. Return False without writing if it would contain a URL."""
    command = [sys.executable, *COMPILE, *COMMON_OPTIONS, *options]
    done = subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True)
    urls = [line for line in done.stdout.splitlines() if "://" in line]
    if urls:
        print(
            f"{name} was not written, because it would contain URLs:",
            *urls,
            sep="\n  ",
            file=sys.stderr,
        )
        return False
    header = f"# {title}, pinned with hashes, for every platform: regenerate with `make lock`.\n"
    (ROOT / name).write_text(header + done.stdout)
    print(f"{name}: {len(PINNED.findall(done.stdout))} packages")
    return True


def main() -> int:
    for name, (title, options) in LOCKS.items():
        if not resolve(name, title, options):
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
