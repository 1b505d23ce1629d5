"""Package the Helm chart with the released image as its default, and with links that work."""

import json
import re
import shutil
import tarfile
import tempfile
from pathlib import Path

from tools.release.common import BIN, ROOT, ReleaseError, run
from tools.release.markdown import relink

CHART = "deploy/helm/kvorum"
_REGISTRY = re.compile(r"(localhost|[a-z0-9.-]+(?=:)|[a-z0-9-]+(\.[a-z0-9-]+)+)(:\d+)?(/[\w.-]+)*")


def parse_registry(text: str) -> str:
    """Return ``host[:port][/path]`` in lower case, which image names require."""
    registry = text.lower().removeprefix("oci://").rstrip("/")
    if not _REGISTRY.fullmatch(registry):
        raise ReleaseError(
            f'REGISTRY="{text}" must be a host and an optional path, such as registry.example/team'
        )
    return registry


def package_chart(destination: Path, version: str, repository: str, source_url: str) -> Path:
    """Package the chart so that it runs ``repository:version``, and return the file.

    ``source_url`` is the URL of the commit's files, or "" if they are not online.
    """
    with tempfile.TemporaryDirectory() as scratch:
        copy = shutil.copytree(ROOT / CHART, Path(scratch) / "kvorum")
        set_default(copy, "image.repository", repository)
        readme = (copy / "README.md").read_text(encoding="utf-8")
        readme = relink(readme, f"{CHART}/README.md", root=ROOT, kept=(), source_url=source_url)
        (copy / "README.md").write_text(readme, encoding="utf-8")
        if source_url:
            point_at_source(copy, source_url)
        versions = (f"--version={version}", f"--app-version={version}")
        run(BIN / "helm", "package", copy, *versions, "--destination", destination)
    return destination / f"kvorum-{version}.tgz"


def point_at_source(chart: Path, source_url: str) -> None:
    """Name the Git repository in a chart directory, and link its alerts and notes to the manual."""
    set_default(chart, "monitoring.rules.runbookBaseUrl", f"{source_url}/docs/runbooks")
    notes = chart / "templates/NOTES.txt"
    text = re.sub(r"(?<=[ (])docs/", f"{source_url}/docs/", notes.read_text(encoding="utf-8"))
    notes.write_text(text, encoding="utf-8")
    home = json.dumps(source_url.rsplit("/blob/", 1)[0])
    with (chart / "Chart.yaml").open("a", encoding="utf-8") as metadata:
        metadata.write(f"home: {home}\nsources: [{home}]\n")


def set_default(chart: Path, key: str, value: str) -> None:
    """Change the default of a dotted key in a chart directory's values, and in its README."""
    patterns = {
        "values.yaml": _value_pattern(key),
        "README.md": rf"(?m)(^\| `{re.escape(key)}` \| `)[^`]*",
    }
    for name, pattern in patterns.items():
        text = (chart / name).read_text(encoding="utf-8")
        text, count = re.subn(pattern, lambda found: found[1] + json.dumps(value), text)
        if count != 1:
            raise ReleaseError(f"the chart's {name} has {count} defaults for {key}, instead of one")
        (chart / name).write_text(text, encoding="utf-8")


def default_repository(package: Path) -> str:
    """Return the default of image.repository in a chart from :func:`package_chart`."""
    with tarfile.open(package) as archive:
        values = archive.extractfile("kvorum/values.yaml")
        assert values is not None, "it is a regular file"
        [(_, value)] = re.findall(_value_pattern("image.repository"), values.read().decode())
    return str(value).strip('"')


def _value_pattern(key: str) -> str:
    """Return a pattern for a dotted key in values.yaml. Its second group is the value."""
    levels = (f"{'  ' * depth}{name}:" for depth, name in enumerate(key.split(".")))
    return "(?m)(^" + r"\n(?: .*\n|\n)*?".join(levels) + " )(.*)"
