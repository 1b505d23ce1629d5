"""Decide which Python names are public: those that the manual documents.

The compatibility page lists the modules. A class with an entry on the Python API page has exactly
the members that this entry shows. Other names must appear as code in the client's guides.
"""

import inspect
import pkgutil
import re
from functools import cache

from tools.generate_python_docs import CLASSES, DOCUMENT
from tools.generated_files import ROOT

_COMPATIBILITY = ROOT / "docs" / "reference" / "compatibility.md"
_GUIDES = (
    ROOT / "docs" / "reference" / "python.md",
    ROOT / "docs" / "reference" / "python-behaviour.md",
    ROOT / "docs" / "how-to" / "connect-an-application.md",
    ROOT / "docs" / "how-to" / "run-an-application.md",
    ROOT / "docs" / "how-to" / "test-an-application.md",
    ROOT / "examples" / "servers.md",
    ROOT / "examples" / "testing.md",
)


@cache
def public_modules() -> dict[str, set[str]]:
    """Return the modules in the compatibility page's table, each with the names in its row."""
    page = _COMPATIBILITY.read_text(encoding="utf-8")
    rows = re.findall(r"^\| (`kvorum\..*?) \|(.*)", page, re.MULTILINE)
    return {
        module: _words_in_code(names)
        for modules, names in rows
        for module in re.findall(r"`([\w.]+)`", modules)
    }


def is_public(name: str) -> bool:
    """Return whether the dotted name is a public module, or is documented and belongs to one."""
    if name in public_modules():
        return True
    owner, _, member = name.rpartition(".")
    if owner in public_modules():
        return _is_documented(owner, member)
    if not owner or not is_public(owner):
        return False
    kind = pkgutil.resolve_name(owner)
    return inspect.isclass(kind) and (member.startswith("__") or member in _members(kind))


def _is_documented(module: str, name: str) -> bool:
    if listed := public_modules()[module]:
        return name in listed
    name = name.removeprefix("Async")
    is_on_api_page = name in _code_on_api_page() or name in _entries()
    return name in _code_in_guides() or (module.startswith("kvorum.client") and is_on_api_page)


def _members(kind: type) -> set[str]:
    """Return the words that document the members of a class."""
    entries = _entries()
    names = [base.__name__.removeprefix("Async") for base in kind.__mro__]
    if names[0] not in entries:
        return _code_in_guides()
    return {member for name in names for member in entries.get(name, ())}


@cache
def _entries() -> dict[str, set[str]]:
    """Return the members that the Python API page shows for each class."""
    page = DOCUMENT.read_text(encoding="utf-8")
    entries = {}
    for name, attributes in re.findall(r"^- \*\*`(\w+).*?(?:<br>(.*))?$", page, re.MULTILINE):
        entries[name] = set(re.findall(r"`(\w+)", attributes))
    sections = dict(re.findall(r"^## `?(.*?)`?\n(.*?)(?=^## |\Z)", page, re.MULTILINE | re.DOTALL))
    titles = {kind.__name__: title for title, kind in CLASSES.items()}
    for name, title in (titles | {"Subjects": "Transaction builders"}).items():
        entries[name] = set(re.findall(r"(?:def |`)(\w+)", sections[title]))
    return entries


@cache
def _code_on_api_page() -> set[str]:
    return _words_in_code(DOCUMENT.read_text(encoding="utf-8"))


@cache
def _code_in_guides() -> set[str]:
    return _words_in_code("\n".join(page.read_text(encoding="utf-8") for page in _GUIDES))


def _words_in_code(markdown: str) -> set[str]:
    """Return the words in code blocks and spans, without those of docstrings and comments."""
    code = "\n".join(re.findall(r"```.*?```|`[^`]+`", markdown, re.DOTALL))
    return set(re.findall(r"\w+", re.sub(r'""".*"""|# .*', "", code)))
