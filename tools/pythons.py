"""Run `make test` on one version of Python, in a temporary clone with the uncommitted changes.

The interpreter comes from the PATH, or else from conda-forge. The checkout's `.venv` is not used.
"""

import argparse
import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path
from tempfile import TemporaryDirectory

ROOT = Path(__file__).resolve().parent.parent


def supported() -> list[str]:
    """Return the versions in the package's classifiers, oldest first."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    return re.findall(r"Python :: (3\.\d+)", " ".join(project["classifiers"]))


def installed(version: str) -> str | None:
    """Return the interpreter on the PATH. It is run, because pyenv has shims that only fail."""
    command = shutil.which(f"python{version}")
    if command is None:
        return None
    code = "import sys; print(sys.executable)"
    done = subprocess.run([command, "-c", code], capture_output=True, text=True, check=False)
    return done.stdout.strip() if done.returncode == 0 else None


def missing(version: str) -> str | None:
    """Return what this machine lacks to run a version, or None."""
    if installed(version) or shutil.which("micromamba"):
        return None
    return f"needs python{version} on the PATH, or micromamba to install it"


def install(version: str, prefix: Path) -> str:
    options = ["--quiet", "--yes", "--prefix", str(prefix), "--channel", "conda-forge"]
    subprocess.run(["micromamba", "create", *options, f"python={version}", "pip"], check=True)
    return str(prefix / "bin" / f"python{version}")


def run_tests(root: Path, version: str) -> int:
    """Return the exit code of `make test`."""
    with TemporaryDirectory(prefix="kvorum-") as scratch:
        python = installed(version) or install(version, Path(scratch, "python"))
        clone = Path(scratch, "clone")
        subprocess.run(["git", "clone", "--quiet", root, clone], check=True)
        changes = subprocess.check_output(["git", "diff", "--binary", "HEAD"], cwd=root)
        subprocess.run(["git", "apply", "--allow-empty"], input=changes, cwd=clone, check=True)
        command = ["make", f"PYTHON={python}", "test"]
        return subprocess.run(command, cwd=clone, check=False).returncode


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tools.pythons", description=__doc__)
    parser.add_argument("version", choices=supported())
    version = parser.parse_args().version
    if problem := missing(version):
        sys.exit(problem)
    return run_tests(ROOT, version)


if __name__ == "__main__":
    sys.exit(main())
