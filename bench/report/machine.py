"""Descriptions of a benchmark's environment: the machine, versions and commit."""

import os
import platform
import subprocess
from importlib.util import find_spec
from pathlib import Path

from bench.report.results import Machine
from kvorum.version import VERSION
from tools.ensure_programs import ROOT


def describe_machine() -> Machine:
    cpu = Path("/proc/cpuinfo").read_text()
    model = next(line for line in cpu.splitlines() if line.startswith("model name"))
    pages = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    return Machine(
        processor=model.partition(": ")[2],
        cores=os.cpu_count() or 1,
        memory_gib=pages / 2**30,
        system=f"{platform.system()} {platform.release()}",
        python=platform.python_version(),
    )


def versions(etcd: Path) -> dict[str, str]:
    """Return the versions of kvorum and etcd."""
    printed = subprocess.run([etcd, "--version"], check=True, capture_output=True, text=True).stdout
    spec = find_spec("kvorum.mvcc.apply")
    form = "compiled" if spec and str(spec.origin).endswith(".so") else "pure Python"
    return {"kvorum": f"{VERSION} ({form})", "etcd": printed.split()[2]}


def read_commit() -> str:
    """Return the short commit hash, with ``+`` if the tree is modified, or ``unknown``."""
    git = ["git", "-C", str(ROOT)]
    commit = subprocess.run(
        [*git, "rev-parse", "--short", "HEAD"], check=False, capture_output=True, text=True
    )
    if commit.returncode:
        return "unknown"
    changed = subprocess.run(
        [*git, "status", "--porcelain", "--untracked-files=no"],
        check=False,
        capture_output=True,
        text=True,
    )
    return commit.stdout.strip() + ("+" if changed.stdout.strip() else "")
