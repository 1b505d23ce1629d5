"""The version of kvorum, and the commit of a development build.

The packages, the chart and the image all take their version from here. setup.py runs this file on
its own, so it must not import other kvorum modules.
"""

import os
import re
from pathlib import Path
from typing import Final

VERSION: Final = "0.18.0-dev"
"""``X.Y.Z`` or ``X.Y.Z-dev``, which pip, Helm and image registries all accept."""

_SOURCE: Final = Path(__file__).resolve().parents[1]


def full_version() -> str:
    """Return the version. A development build adds its commit: ``0.6.0-dev+g1a2b3c4d``."""
    if not VERSION.endswith("-dev"):
        return VERSION
    if _is_checkout():
        return VERSION + _suffix(_head())
    from importlib.metadata import distributions  # noqa: PLC0415 # slow, and releases need none

    for name in ("kvorum", "kvorum-client"):
        for installed in distributions(name=name):
            return VERSION + "".join(installed.version.partition("+")[1:])
    return VERSION


def build_options() -> dict[str, dict[str, str]]:
    """Return the setuptools options that add the commit to a development package's version.

    A build without a Git repository, such as the image's, passes the commit in KVORUM_COMMIT. An
    sdist needs neither, because setuptools saves the option in it.
    """
    suffix = _suffix(_head() if _is_checkout() else os.environ.get("KVORUM_COMMIT", ""))
    return {"egg_info": {"tag_build": suffix}} if suffix and VERSION.endswith("-dev") else {}


def _is_checkout() -> bool:
    return _SOURCE.name == "service" and (_SOURCE.parent / ".git").exists()


def _head() -> str:
    """Return the checkout's commit, or "" if Git is missing or cannot read the repository."""
    import subprocess  # noqa: PLC0415 # slow, and only a checkout needs it

    command = ("git", "-C", str(_SOURCE), "rev-parse", "HEAD")
    try:
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout  # noqa: S603 # fixed arguments
    except OSError:
        return ""


def _suffix(commit: str) -> str:
    return f"+g{commit[:8]}" if re.match(r"[0-9a-f]{8}", commit) else ""
