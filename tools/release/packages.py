"""Build the two Python packages for an index, and upload them to PyPI."""

import json
import shutil
import sys
import tempfile
from pathlib import Path

from tools.release.common import BIN, ROOT, ReleaseError, git, is_development, run
from tools.release.markdown import relink

PACKAGES = ("kvorum", "kvorum-client")
PROJECTS = ("pyproject.toml", "client/pyproject.toml")
SOURCES = ("pyproject.toml", "setup.py", "README.md", "LICENSE", "service", "client")
MANUAL = ("tools/console_manual.py", "SECURITY.md", "deploy", "docs")
"""What setup.py needs to write the console's copy of the manual."""
INSTALL_SERVER = """\
## Install

```sh
pip install kvorum
kvorum dev 3    # starts three nodes on this machine; Ctrl-C stops them
```

An application needs only the client: `pip install kvorum-client`.
The `make` commands and the scripts below need a checkout of the repository.
"""
INSTALL_CLIENT = """\
## Install

```sh
pip install kvorum-client
```

## Usage
"""
READMES = {"README.md": INSTALL_SERVER, "client/README.md": INSTALL_CLIENT}
"""The page of each package on PyPI, and the text that is added after its first paragraph."""


def build_packages(destination: Path, source_url: str) -> None:
    """Build the sdists and wheels from a copy of the sources, made by :func:`copy_sources`."""
    with tempfile.TemporaryDirectory() as scratch:
        copy_sources(Path(scratch), source_url)
        commit = {"KVORUM_COMMIT": git("rev-parse", "HEAD")}
        run(sys.executable, "-m", "tools.build_packages", destination, scratch, env=commit)


def copy_sources(copy: Path, source_url: str) -> None:
    """Copy both projects, and add their URLs.

    Their READMEs get instructions for pip, and lose their relative links.
    """
    listed = git("ls-files", "-z", "--cached", "--others", "--exclude-standard", *SOURCES, *MANUAL)
    for name in listed.split("\0"):
        if (ROOT / name).is_file():  # A development build may have uncommitted deletions.
            (copy / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, copy / name)
    for name, instructions in READMES.items():
        title, summary, rest = (ROOT / name).read_text(encoding="utf-8").split("\n\n", 2)
        text = f"{title}\n\n{summary}\n\n{instructions}\n{rest}"
        text = relink(text, name, root=ROOT, kept=(), source_url=source_url)
        (copy / name).write_text(text, encoding="utf-8")
    if source_url:
        for name in PROJECTS:
            with (copy / name).open("a", encoding="utf-8") as project:
                project.write(project_urls(source_url))


def project_urls(source_url: str) -> str:
    """Return the TOML table of the links that an index shows beside a package."""
    repository = source_url.rsplit("/blob/", 1)[0]
    urls = {
        "Source": repository,
        "Documentation": f"{source_url}/docs/README.md",
        "Changelog": f"{source_url}/CHANGELOG.md",
        "Issues": f"{repository}/issues",
    }
    lines = (f"{label} = {json.dumps(url)}\n" for label, url in urls.items())
    return f"\n[project.urls]\n{''.join(lines)}"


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
