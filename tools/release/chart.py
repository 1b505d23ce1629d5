"""Package the Helm chart with the released image as its default."""

import re
import shutil
import tempfile
from pathlib import Path

from tools.release.common import BIN, ReleaseError, run

_REGISTRY = re.compile(r"(localhost|[a-z0-9.-]+(?=:)|[a-z0-9-]+(\.[a-z0-9-]+)+)(:\d+)?(/[\w.-]+)*")


def parse_registry(text: str) -> str:
    """Return ``host[:port][/path]`` in lower case, which image names require."""
    registry = text.lower().removeprefix("oci://").rstrip("/")
    if not _REGISTRY.fullmatch(registry):
        raise ReleaseError(
            f'REGISTRY="{text}" must be a host and an optional path, such as registry.example/team'
        )
    return registry


def with_repository(text: str, pattern: str, repository: str) -> str:
    """Replace what follows the only match of ``pattern``, up to a backtick or the line's end."""
    changed, count = re.subn(rf"(?m)({pattern})[^`\n]*", rf"\g<1>{repository}", text)
    if count != 1:
        raise ReleaseError(f"the chart has {count} defaults for image.repository, instead of one")
    return changed


def package_chart(chart: Path, destination: Path, version: str, repository: str) -> Path:
    """Package a chart directory so that it runs ``repository:version``, and return the file."""
    defaults = {
        "values.yaml": r"^image:\n(?: .*\n)*?  repository: ",
        "README.md": r"^\| `image\.repository` \| `",
    }
    with tempfile.TemporaryDirectory() as scratch:
        copy = shutil.copytree(chart, Path(scratch) / "kvorum")
        for name, pattern in defaults.items():
            text = with_repository((copy / name).read_text(encoding="utf-8"), pattern, repository)
            (copy / name).write_text(text, encoding="utf-8")
        versions = (f"--version={version}", f"--app-version={version}")
        run(BIN / "helm", "package", copy, *versions, "--destination", destination)
    return destination / f"kvorum-{version}.tgz"
