"""Build the manual as a static site with search, using Zensical.

The pages keep their paths in the repository, so the links between them stay as they are. The
navigation is that of docs/README.md.
"""

import json
import posixpath
import re
import shutil
import tempfile
from pathlib import Path

from tools.release.common import ROOT, run, tool
from tools.release.markdown import indent_lists, relink, unescape_pipes

CONTENTS = "docs/README.md"
RUNBOOKS = "docs/runbooks/README.md"
PATTERNS = ("*.md", "docs/**/*", "deploy/**/README.md", "service/**/README.md", "api/swagger.yaml")
SETTINGS = """\
site_name: kvorum {version}
nav: {navigation}
theme:
  font: false # Fonts would be loaded from a third party.
  features: [content.code.copy, navigation.footer, navigation.indexes, navigation.tabs]
  palette:
    - {{media: "(prefers-color-scheme: light)", scheme: default}}
    - {{media: "(prefers-color-scheme: dark)", scheme: slate}}
validation: {{invalid_links: true, invalid_link_anchors: true}}
markdown_extensions:
  - tables
  - sane_lists
  - pymdownx.highlight
  - pymdownx.superfences:
      custom_fences:
        - {{name: mermaid, class: mermaid, format: !!python/name:pymdownx.superfences.fence_code_format ""}}
  - toc:
      permalink: true
      # The same anchors as on GitHub.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {{kwds: {{case: lower}}}}
"""  # noqa: E501 # YAML tags cannot be wrapped


def navigation() -> list[object]:
    """Return one tab for each section of the table of contents, and one for the runbooks."""
    tabs: list[object] = [{"Home": ["README.md", {"Contents": CONTENTS}]}]
    for section in (ROOT / CONTENTS).read_text(encoding="utf-8").split("\n## ")[1:]:
        links = re.findall(r"\[([^\]]+)\]\(([^)#]+\.md)\)", section)
        pages = [(title, posixpath.normpath(f"docs/{path}")) for title, path in links]
        entries = [{title: page} for title, page in pages if not page.startswith("docs/runbooks/")]
        tabs.append({section.partition("\n")[0]: entries})
    runbooks = sorted(str(page.relative_to(ROOT)) for page in ROOT.glob("docs/runbooks/[a-z]*.md"))
    return [*tabs, {"Runbooks": [RUNBOOKS, *runbooks]}, {"Changelog": "CHANGELOG.md"}]


def site_files() -> set[str]:
    """Return the paths of the repository's files that the site contains."""
    found = (file for pattern in PATTERNS for file in ROOT.glob(pattern) if file.is_file())
    return {str(file.relative_to(ROOT)) for file in found}


def build_site(destination: Path, version: str, source_url: str) -> None:
    """Build the site in ``destination``. Raises ReleaseError if a link or anchor is broken."""
    names = site_files()
    with tempfile.TemporaryDirectory() as scratch:
        project = Path(scratch)
        for name in names:
            copy = project / "docs" / name
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, copy)
            if copy.suffix == ".md":
                text = copy.read_text(encoding="utf-8")
                text = relink(text, name, root=ROOT, kept=names, source_url=source_url)
                copy.write_text(indent_lists(unescape_pipes(text)), encoding="utf-8")
        settings = project / "mkdocs.yml"
        settings.write_text(SETTINGS.format(version=version, navigation=json.dumps(navigation())))
        run(tool("zensical"), "build", "--strict", "--config-file", settings)
        if destination.exists():
            shutil.rmtree(destination)
        shutil.copytree(project / "site", destination)
