"""What a step requires of the machine."""

import os
import shutil
from collections.abc import Callable

from tools.release.common import BIN
from tools.release.image import ENGINES, find_engine

type Requirement = Callable[[], str | None]
"""Returns what the machine lacks, or None if the requirement is met."""


def root_user() -> str | None:
    return None if os.geteuid() == 0 else "needs root"


def programs(*names: str) -> Requirement:
    """Require programs on the PATH or in ``.venv``."""

    def check() -> str | None:
        path = os.pathsep.join([os.environ.get("PATH", os.defpath), str(BIN)])
        missing = [name for name in names if shutil.which(name, path=path) is None]
        return f"not on the PATH: {', '.join(missing)}" if missing else None

    return check


def podman() -> str | None:
    return _engine_problem("podman")


def release_engine() -> str | None:
    """Require an engine, because `make release` would otherwise succeed without the image."""
    chosen = os.environ.get("ENGINE")
    return _engine_problem(chosen) if chosen else _engine_problem(*ENGINES)


def kind_engine() -> str | None:
    """Require the engine that deploy/kind/up.sh selects."""
    default = "docker" if shutil.which("docker") else "podman"
    return _engine_problem(os.environ.get("ENGINE") or default)


def _engine_problem(*candidates: str) -> str | None:
    if find_engine(candidates):
        return None
    return f"no container engine responds (tried {', '.join(candidates)})"
