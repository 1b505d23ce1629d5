"""Whether a project uses a fixture of the pytest plugin.

A run collects only some tests, and the application may write as soon as it is imported. So the
result comes from syntax trees, without running any of the project's code. A name is *requested* by
a parameter of a test or fixture, or by a string. The request is a use unless the project *supplies*
the name where pytest would look for it. Only plain ways of supplying are recognized: a needless
redirection is reported and can be turned off, while a missing one writes to the real cluster.
"""

import ast
import os
import re
import warnings
from collections.abc import Iterator
from fnmatch import fnmatch
from itertools import takewhile
from pathlib import Path
from stat import S_ISREG
from typing import Any

import pytest

_PLUGIN = "kvorum.testing.pytest_plugin"
_NAME = re.compile(r"\bkvorum_(?:(?:session_)?(?:url|client|cluster)|async_client)\b")
_HELPER = re.compile(r"^[\w.]*(staticmethod|classmethod|contextmanager|cache|wraps)\b")
"""Decorators of helper functions. Any other may make a fixture, as an alias of pytest's does."""
_TEST_CODE = re.compile(r"@[\w.]*fixture\b|\bdef test|\bimport pytest\b|\bfrom pytest\b")
_TEST_FILES = ("conftest.py", "test*.py", "*_test.py")
_PACKAGE_FOLDERS = ("node_modules", "site-packages", "dist-packages")


def requests_fixture(item: Any) -> bool:
    """Return whether a collected test gets a fixture of the plugin. Pytest has no API for this."""
    resolved = getattr(getattr(item, "_fixtureinfo", None), "name2fixturedefs", {})
    for name in filter(_NAME.fullmatch, resolved):
        for definition in reversed(resolved[name]):
            if getattr(definition.func, "__module__", None) == _PLUGIN:
                return True
            if name not in definition.argnames:  # This override does not use the previous one.
                break
    return False


class _Scope:
    """The names that a module, class or function requests and supplies."""

    def __init__(self, node: ast.AST, test_names: list[str]) -> None:
        self.requested: set[str] = set()
        self.supplied: set[str] = set()
        self.imported: set[tuple[str, str]] = set()  # a module's last name, and a name or "*"
        self._test_names = test_names
        self._classes: dict[str, set[str]] = {}  # what each supplies to its subclasses
        self._certain = set(ast.iter_child_nodes(node))  # not under an ``if`` or ``try``
        waiting = list(ast.iter_child_nodes(node))
        for child in waiting:
            if isinstance(child, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
                self._add_definition(child)
            else:
                self._add(child)
                waiting += ast.iter_child_nodes(child)

    def _add(self, node: ast.AST) -> None:
        match node:
            case ast.Constant(str(text)):
                self.requested.add(text)
            case ast.Call(ast.Attribute(attr="parametrize"), [names, *_], options):
                is_direct = all(option.arg != "indirect" for option in options)
                target = self.supplied if is_direct else self.requested
                target.update(_NAME.findall(ast.unparse(names)))
            case ast.ImportFrom(str(module), names) if node in self._certain:
                stem = module.rpartition(".")[2]
                self.imported |= {(stem, each.name) for each in names if not each.asname}
            case ast.Assign([ast.Name("pytest_plugins")], value):
                stems = re.findall(r"(\w+)'", ast.unparse(value))
                self.imported |= {(stem, "*") for stem in stems}

    def _add_definition(self, node: ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef) -> None:
        inner = _Scope(node, self._test_names)
        if isinstance(node, ast.ClassDef):
            inner.supplied.update(*(self._classes.get(ast.unparse(b), ()) for b in node.bases))
            self._classes[node.name] = inner.supplied
        else:
            fixture = _fixture_name(node)
            is_test = any(fnmatch(node.name, f"{each}*") for each in self._test_names)
            if is_test or not all(_HELPER.search(ast.unparse(d)) for d in node.decorator_list):
                inner.requested |= _parameters(node)
            if fixture and fixture not in _parameters(node) and node in self._certain:
                self.supplied.add(fixture)
            if node.name == "pytest_generate_tests":
                self.supplied |= inner.supplied
        self.requested |= inner.requested - inner.supplied


def _fixture_name(function: ast.FunctionDef | ast.AsyncFunctionDef) -> str | None:
    for decorator in map(ast.unparse, function.decorator_list):
        if decorator.partition("(")[0].endswith("fixture"):
            named = re.search(r"\bname='(\w+)'", decorator)
            return named[1] if named else function.name
    return None


def _parameters(function: ast.FunctionDef | ast.AsyncFunctionDef) -> set[str]:
    """Return the parameters that pytest fills: those without a default or a mock from ``patch``."""
    given, decorators = function.args, map(ast.unparse, function.decorator_list)
    mocks = sum(bool(re.fullmatch(r"[\w.]*patch\('[\w.]+'\)", each)) for each in decorators)
    required = given.args[: len(given.args) - len(given.defaults)]
    positional = [each.arg for each in required if each.arg != "self"][mocks:]
    named = zip(given.kwonlyargs, given.kw_defaults, strict=True)
    return {*positional, *(each.arg for each, default in named if default is None)}


class Project:
    """The Python files below pytest's root directory, and the plugins that are loaded."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._root = config.rootpath
        loaded = (plugin for _, plugin in config.pluginmanager.list_name_plugin())
        self._plugins = [Path(file) for each in loaded if (file := getattr(each, "__file__", ""))]
        own = Path(__file__).with_name("pytest_plugin.py")
        later = takewhile(lambda file: file != own, reversed(self._plugins))
        self._overriding = [file for file in later if file.name != "conftest.py"]
        self._files = dict.fromkeys([*_python_files(self._root), *self._plugins])
        self._files.pop(own, None)
        self._scopes: dict[Path, _Scope] = {}

    def find_use(self) -> str:
        """Return why the project uses or may use a fixture, or "" if it does not."""
        if any(map(_NAME.fullmatch, self._config.getini("usefixtures"))):
            return "the option usefixtures names a kvorum fixture"
        for file in self._files:
            try:
                if self._mentions_name(file) and (names := self._uses(file)):
                    return f"{file} requests {min(names)}"
            except (OSError, SyntaxError, ValueError, RecursionError, MemoryError) as error:
                return f"{file} may request a kvorum fixture, and cannot be checked: {error}"
        return ""

    def _mentions_name(self, file: Path) -> bool:
        """Return whether a file contains a name, and is for tests or looks like it."""
        try:
            source = file.read_bytes() if S_ISREG(file.stat().st_mode) else b""
        except OSError as error:
            if isinstance(error, FileNotFoundError) or not self._is_for_tests(file):
                return False
            raise
        text = source.replace(b"\0", b"").decode("latin-1")  # This finds names in UTF-16 too.
        if "kvorum_" not in text or not _NAME.search(text):
            return False
        return self._is_for_tests(file) or _TEST_CODE.search(text) is not None

    def _uses(self, file: Path) -> set[str]:
        names = set(filter(_NAME.fullmatch, self._scope(file).requested))
        conftests = filter(self._files.__contains__, (up / "conftest.py" for up in file.parents))
        visible = [file, *conftests, *self._overriding]
        return {name for name in names if not any(self._supplies(each, name) for each in visible)}

    def _supplies(self, file: Path, name: str) -> bool:
        """Return whether a file supplies a name, or imports it from a module that surely does."""
        scope = self._scope(file)
        for stem in {stem for stem, imported in scope.imported if imported in (name, "*")}:
            endings = (f"{os.sep}{stem}.py", f"{os.sep}{stem}{os.sep}__init__.py")
            modules = [each for each in self._files if str(each).endswith(endings)]
            if modules and all(name in self._scope(each).supplied for each in modules):
                return True
        return name in scope.supplied

    def _scope(self, file: Path) -> _Scope:
        if file not in self._scopes:
            with warnings.catch_warnings(action="ignore"):
                tree = ast.parse(file.read_bytes(), file.name)
            self._scopes[file] = _Scope(tree, ["test", *self._config.getini("python_functions")])
        return self._scopes[file]

    def _is_for_tests(self, file: Path) -> bool:
        patterns = (*_TEST_FILES, *self._config.getini("python_files"))
        if file in self._plugins or any(map(file.match, patterns)):
            return True
        return not {"test", "tests"}.isdisjoint(file.relative_to(self._root).parts)


def _python_files(root: Path) -> Iterator[Path]:
    """Yield the modules, except those of hidden directories, packages and virtual environments."""
    seen: set[str] = set()
    unreadable: list[OSError] = []
    for directory, folders, names in os.walk(root, onerror=unreadable.append, followlinks=True):
        real = os.path.realpath(directory)
        is_foreign = "pyvenv.cfg" in names or "conda-meta" in folders or root.is_relative_to(real)
        if real in seen or (is_foreign and seen):
            folders.clear()
            continue
        seen.add(real)
        folders[:] = sorted(n for n in folders if n[0] != "." and n not in _PACKAGE_FOLDERS)
        yield from (Path(directory, name) for name in sorted(names) if name.endswith(".py"))
    yield from (Path(error.filename, "__init__.py") for error in unreadable)  # fails to be read
