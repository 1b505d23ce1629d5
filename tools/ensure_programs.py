"""Install the programs other than Python that `make test-deploy` and `make console` need.

As root, Debian packages are installed with apt-get; other users get the command to run. Helm is not
in Debian, so it is extracted from conda-forge's package to `.venv/bin/helm`. The console's npm
packages go to `console/node_modules`. The oldest supported pip is downloaded for the set-up tests.

Run it after `make setup` as `python -m tools.ensure_programs`. It uses only the standard library.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Mapping
from pathlib import Path

from tools.pinned_programs import HELM, UnavailableError, fetch

ROOT = Path(__file__).resolve().parent.parent
VENV = ROOT / ".venv"
SYSTEM_DIRECTORIES = ("/usr/sbin", "/sbin")  # `ip` may be here, which is not always on the PATH.

# Maps each program to its Debian package.
PROGRAMS = {
    "chromedriver": "chromium-driver",
    "chromium": "chromium",
    "curl": "curl",
    "ip": "iproute2",
    "nginx": "nginx",
    "prometheus": "prometheus",
    "promtool": "prometheus",
    "shellcheck": "shellcheck",
    "systemd-analyze": "systemd",
    "tini": "tini",
    "zstd": "zstd",
}

CONSOLE = ROOT / "console"

OLDEST_PIP = "pip==25.3"
"""The oldest pip that runs on Python 3.15."""
OLDEST_PIP_SHA256 = "9655943313a94722b7774661c21049070f6bbb0a1516bf02f7c8d5d9201514cd"


class MissingError(Exception):
    """A required program is missing and cannot be installed. The message says what to do."""


def say(text: str) -> None:
    print(f"programs: {text}", file=sys.stderr, flush=True)


def is_installed(program: str) -> bool:
    """Return whether a program is on the PATH, or whether an absolute path exists."""
    if Path(program).is_absolute():
        return Path(program).exists()
    path = os.pathsep.join([os.environ.get("PATH", os.defpath), *SYSTEM_DIRECTORIES])
    return shutil.which(program, path=path) is not None


def missing_packages(wanted: Mapping[str, str]) -> list[str]:
    return sorted({package for program, package in wanted.items() if not is_installed(program)})


def ensure_packages(wanted: Mapping[str, str]) -> None:
    """Install the missing programs. ``wanted`` maps each program to its Debian package."""
    missing = missing_packages(wanted)
    if not missing:
        return
    if os.geteuid() != 0 or shutil.which("apt-get") is None:
        programs = sorted(name for name, package in wanted.items() if package in missing)
        raise MissingError(
            f"not on the PATH: {', '.join(programs)}. "
            f"On Debian or Ubuntu: sudo apt-get install {' '.join(missing)}"
        )
    say(f"installing {' '.join(missing)}")
    environ = {**os.environ, "DEBIAN_FRONTEND": "noninteractive"}
    apt = ["apt-get", "-qq", "-o", "DPkg::Lock::Timeout=300"]
    install = [*apt, "install", "-y", "--no-install-recommends", *missing]
    subprocess.run([*apt, "update"], check=True, env=environ)
    subprocess.run(install, check=True, env=environ)
    services = [package for package in missing if package in ("nginx", "prometheus")]
    if services and Path("/run/systemd/system").is_dir():
        # Tests start their own servers. The packaged services would keep ports 80 and 9090 open.
        subprocess.run(["systemctl", "disable", "--now", "--quiet", *services], check=True)


def ensure_helm() -> None:
    helm = VENV / "bin" / "helm"
    stamp = VENV / "kvorum-helm.sha256"
    if os.access(helm, os.X_OK) and stamp.is_file() and stamp.read_text().strip() == HELM.sha256:
        return
    try:
        fetch(HELM, helm.parent)
    except UnavailableError as error:
        link_system_helm(helm, str(error))
        return
    stamp.write_text(f"{HELM.sha256}\n")


def link_system_helm(helm: Path, reason: str) -> None:
    """Fall back to the helm on the PATH when the pinned one cannot be downloaded."""
    if os.access(helm, os.X_OK):
        return
    system_helm = shutil.which("helm")
    if system_helm is None:
        raise MissingError(
            f"{reason}. Install helm 3.14 or newer so that it is on the PATH "
            "(https://helm.sh/docs/intro/install)"
        )
    with tempfile.TemporaryDirectory(dir=helm.parent, prefix="helm-") as scratch:
        link = Path(scratch) / helm.name
        link.symlink_to(system_helm)
        link.replace(helm)  # It may be a dangling symlink, or another process's new one.


def ensure_oldest_pip() -> Path:
    """Download the oldest supported pip if necessary, and return the path of its wheel."""
    wheel = VENV / f"{OLDEST_PIP.replace('==', '-')}-py3-none-any.whl"
    if not wheel.exists():
        with tempfile.TemporaryDirectory(dir=VENV, prefix="pip-") as scratch:
            downloaded_wheel(Path(scratch), OLDEST_PIP, OLDEST_PIP_SHA256).replace(wheel)
    return wheel


def ensure_console_packages() -> None:
    lock = (CONSOLE / "package-lock.json").read_bytes()
    stamp = CONSOLE / "node_modules" / "kvorum-lock.json"
    if stamp.is_file() and stamp.read_bytes() == lock:
        return
    if not is_installed("npm"):
        raise MissingError(
            "npm is not on the PATH. Install Node.js 26 or newer: https://nodejs.org"
        )
    say("installing the console's npm packages (once, 50 MB)")
    try:
        subprocess.run(["npm", "ci", "--loglevel=error"], cwd=CONSOLE, check=True)
    except subprocess.CalledProcessError as error:
        raise MissingError("npm could not fetch the console's packages: see above") from error
    stamp.write_bytes(lock)


def pip() -> list[str]:
    """Return the pip command of the environment, or of this interpreter if it has none."""
    for python in (VENV / "bin" / "python", Path(sys.executable)):
        if not python.exists():
            continue
        probe = subprocess.run([python, "-c", "import pip"], capture_output=True, check=False)
        if probe.returncode == 0:
            return [str(python), "-m", "pip"]
    raise MissingError("pip is not installed. On Debian or Ubuntu: apt-get install python3-pip")


def downloaded_wheel(scratch: Path, wheel: str, sha256: str) -> Path:
    """Download the pinned requirement ``wheel`` into ``scratch`` and return the file's path.

    pip rejects a wheel that has a different checksum or is for another platform.
    """
    requirements = scratch / "requirements.txt"
    requirements.write_text(f"{wheel} --hash=sha256:{sha256}\n")
    options = ["--quiet", "--disable-pip-version-check", "--no-input", "--no-deps"]
    options += ["--only-binary=:all:", "--require-hashes"]
    options += ["--dest", str(scratch), "--requirement", str(requirements)]
    try:
        subprocess.run([*pip(), "download", *options], check=True)
    except subprocess.CalledProcessError as error:
        raise MissingError(f"{wheel} could not be fetched: see above") from error
    [file] = scratch.glob("*.whl")
    return file


def main() -> int:
    try:
        ensure_packages(PROGRAMS)
        ensure_helm()
        ensure_oldest_pip()
        ensure_console_packages()
    except MissingError as error:
        say(str(error))
        return 1
    except subprocess.CalledProcessError as error:
        say(f"failed: {error}")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
