"""Build the files of a release, and verify them before they are published."""

import hashlib
import json
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import quote

from tools.release.chart import package_chart
from tools.release.common import ROOT, ReleaseError, git, is_development, run, say, tool
from tools.release.markdown import release_notes, relink
from tools.release.notes import GATE_REPORT, format_notes
from tools.release.packages import build_packages
from tools.release.site import build_site
from tools.release.tag import gate_report

CHECKSUMS = "SHA256SUMS"
SIGNATURE = f"{CHECKSUMS}.sigstore.json"
NOTES = "RELEASE_NOTES.md"


def check_source(version: str, tag: str) -> None:
    """Reject a tag that is not the version's, and a release with uncommitted changes."""
    if tag and tag != f"v{version}":
        raise ReleaseError(f"the tag is {tag}, but service/kvorum/version.py gives {version}")
    if git("status", "--porcelain"):
        if not is_development(version):
            raise ReleaseError(f"{version} must be built from a commit, but see `git status`")
        say(f"warning: {version} includes uncommitted changes")


def write_notes(
    destination: Path, version: str, source_url: str, *, registry: str, tag: str, is_on_pypi: bool
) -> None:
    """Write the release notes and, for a tagged release, the gate's report."""
    report = gate_report(tag) if tag else ""
    if report:
        (destination / GATE_REPORT).write_text(report, encoding="utf-8")
    changes = release_notes((ROOT / "CHANGELOG.md").read_text(encoding="utf-8"), version)
    changes = relink(changes, "CHANGELOG.md", root=ROOT, kept=(), source_url=source_url)
    notes = format_notes(
        version, changes, registry=registry, is_on_pypi=is_on_pypi, gate_report=report
    )
    (destination / NOTES).write_text(notes, encoding="utf-8")


def build_files(destination: Path, version: str, repository: str, source_url: str) -> None:
    """Build the manual, the packages, the chart and the SBOM."""
    say("building the manual")
    with tempfile.TemporaryDirectory() as scratch:
        name = f"kvorum-manual-{version}"
        build_site(Path(scratch) / name, version, source_url)
        shutil.make_archive(str(destination / name), "gztar", scratch, name)

    say("building the wheels, the sdists, the chart and the SBOM")
    build_packages(destination, source_url)
    package_chart(destination, version, repository, source_url)
    write_sbom(destination / f"kvorum-{version}.cdx.json", version)


def write_sbom(file: Path, version: str) -> None:
    """Write a CycloneDX SBOM of the locked Python packages and the console's bundled packages."""
    options = ("--pyproject", "pyproject.toml", "--output-reproducible", "--output-file", file)
    quiet = {"PYTHONWARNINGS": "ignore:The Component this BOM"}  # Its dependencies are added below.
    run(tool("cyclonedx-py"), "requirements", "requirements-runtime.lock", *options, env=quiet)
    sbom = json.loads(file.read_text(encoding="utf-8"))
    sbom["components"] += console_components()
    root = sbom["metadata"]["component"]
    root["version"] = version  # pyproject.toml does not contain it
    references = [component["bom-ref"] for component in sbom["components"]]
    sbom["dependencies"] = [{"ref": root["bom-ref"], "dependsOn": references}]
    file.write_text(json.dumps(sbom, indent=2) + "\n", encoding="utf-8")


def console_components() -> Iterator[dict[str, str]]:
    lock = json.loads((ROOT / "console/package-lock.json").read_text(encoding="utf-8"))
    for path, package in lock["packages"].items():
        if path and not package.get("dev"):
            name, version = path.rpartition("node_modules/")[2], package["version"]
            url = f"pkg:npm/{quote(name)}@{version}"
            yield {"type": "library", "bom-ref": url, "name": name, "version": version, "purl": url}


def checksums(directory: Path) -> str:
    """Return the SHA-256 of each file in the format of `sha256sum`."""
    lines = []
    for file in sorted(directory.iterdir()):
        if file.is_file() and file.name not in (CHECKSUMS, SIGNATURE):
            with file.open("rb") as contents:
                digest = hashlib.file_digest(contents, "sha256").hexdigest()
            lines.append(f"{digest}  {file.name}\n")
    return "".join(lines)


def verify(directory: Path, version: str) -> None:
    """Reject a directory that is not a complete and unchanged build of this version."""
    listed = directory / CHECKSUMS
    if not listed.exists() or not (directory / f"kvorum-{version}.tgz").exists():
        raise ReleaseError(f"{directory} has no complete build of {version}; run: make release")
    changed = set(listed.read_text().splitlines()) ^ set(checksums(directory).splitlines())
    if changed:
        names = ", ".join(sorted({line.partition("  ")[2] for line in changed}))
        raise ReleaseError(f"{CHECKSUMS} does not match {names}; run: make release")
