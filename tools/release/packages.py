"""Build the two Python packages for an index, and upload them to PyPI."""

import shutil
import sys
import tempfile
from pathlib import Path

from tools.release.common import BIN, ROOT, ReleaseError, git, is_development, run
from tools.release.markdown import relink

PACKAGES = ("kvorum", "kvorum-client")
SOURCES = ("pyproject.toml", "setup.py", "README.md", "LICENSE", "service", "client")
READMES = ("README.md", "client/README.md")


def build_packages(destination: Path, source_url: str) -> None:
    """Build the sdists and wheels from a copy of the sources, made by :func:`copy_sources`."""
    with tempfile.TemporaryDirectory() as scratch:
        copy_sources(Path(scratch), source_url)
        commit = {"KVORUM_COMMIT": git("rev-parse", "HEAD")}
        run(sys.executable, "-m", "tools.build_packages", destination, scratch, env=commit)


def copy_sources(copy: Path, source_url: str) -> None:
    """Copy both projects, and replace their READMEs' relative links, which would break on PyPI."""
    listed = git("ls-files", "-z", "--cached", "--others", "--exclude-standard", *SOURCES)
    for name in listed.split("\0"):
        if (ROOT / name).is_file():  # A development build may have uncommitted deletions.
            (copy / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, copy / name)
    for name in READMES:
        text = (ROOT / name).read_text(encoding="utf-8")
        text = relink(text, name, root=ROOT, kept=(), source_url=source_url)
        (copy / name).write_text(text, encoding="utf-8")


def upload(dist: Path, package: str, version: str) -> None:
    """Upload one package's sdist and wheel with the identity of the running workflow.

    PyPI ignores a file that it already has, so a failed upload can be repeated.
    """
    if package not in PACKAGES:
        raise ReleaseError(f'PACKAGE="{package}" must be {" or ".join(PACKAGES)}')
    if is_development(version):
        raise ReleaseError(f"{version} is a development version; only releases are uploaded")
    # A pattern would also match kvorum-manual-VERSION.tar.gz.
    stem = f"{package.replace('-', '_')}-{version}"
    files = (dist / f"{stem}.tar.gz", dist / f"{stem}-py3-none-any.whl")
    # The signature of SHA256SUMS already covers these files.
    run(BIN / "uv", "publish", "--trusted-publishing=always", "--no-attestations", *files)
