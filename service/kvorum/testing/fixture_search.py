"""Whether a project uses a fixture of the pytest plugin.

This decides ``kvorum_redirect = auto``. **These rules are frozen:** a project that they misjudge
sets ``on`` or ``off``.

A run collects only some tests, and the application may write as soon as it is imported. So the
result comes from syntax trees, without running any of the project's code. The search sees only the
loaded plugins and the files below pytest's root directory, and takes linear time.

- A name is *requested* by a parameter of a test or fixture, or by a string in a *lookup*:
  ``usefixtures``, an indirect ``parametrize``, ``getfixturevalue`` or a lazy fixture.
- Another string, such as an option's name, counts only if the project has a lookup whose names are
  not literals, since the string may be passed to it.
- A request is a use unless the project *supplies* the name where pytest would look for it, with its
  own fixture or ``parametrize``. Only plain ways of supplying are recognized.
- A test file counts as a use if it cannot be read, or mentions a name and cannot be parsed. A
  needless redirection is reported and can be turned off; a missing one writes to the real cluster.
"""

import ast
import os
import re
import warnings
from collections import defaultdict
from collections.abc import Iterator
from fnmatch import fnmatch
from functools import cache, cached_property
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
_LOOKUPS = ("usefixtures", "getfixturevalue", "lazy_fixture", "lf", "lfc", "fixture_ref")
_LOOKUP_CODE = re.compile(r"usefixtures|fixture(value|names|_ref)|lazy_?fixture|indirect\s*=")
"""Matches each file that has a lookup, so that no other needs to be parsed."""
_OPTION_CALLS = ("getoption", "getvalue", "getini", "addini")
"""Their first argument names an option, and never a fixture."""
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
        self.strings: set[str] = set()  # the names that are strings outside any lookup
        self.has_computed_lookup = False
        self.supplied: set[str] = set()
        self.imported: set[tuple[str, str]] = set()  # a module's last name, and a name or "*"
        self._test_names = test_names
        self._classes: dict[str, set[str]] = {}  # what each supplies to its subclasses
        self._certain = set(ast.iter_child_nodes(node))  # not under an ``if`` or ``try``
        self._explained: set[ast.AST] = set()  # nodes whose parent has shown their role
        waiting = list(ast.iter_child_nodes(node))
        for child in waiting:
            if isinstance(child, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
                self._add_definition(child)
            elif child not in self._explained:
                self._add(child)
                self.has_computed_lookup |= _refers_to_lookup(child)
                waiting += ast.iter_child_nodes(child)

    def _add(self, node: ast.AST) -> None:
        match node:
            case ast.Constant(str(text)) if _NAME.fullmatch(text):
                self.strings.add(text)
            case ast.Call():
                self._add_call(node)
            case ast.Compare(_, [ast.In() | ast.NotIn()], [ast.Attribute() as names]):
                self._explained.add(names)  # ``name in request.fixturenames`` requests nothing.
            case ast.ImportFrom(str(module), names) if node in self._certain:
                stem = module.rpartition(".")[2]
                self.imported |= {(stem, alias.name) for alias in names if not alias.asname}
            case ast.Assign([ast.Name("pytest_plugins")], value):
                stems = re.findall(r"(\w+)'", ast.unparse(value))
                self.imported |= {(stem, "*") for stem in stems}

    def _add_call(self, call: ast.Call) -> None:
        function = _last_name(call.func)
        if function in _LOOKUPS:
            self._explained.add(call.func)
            self._add_lookup([*call.args, *(option.value for option in call.keywords)])
        elif function == "parametrize" and any(map(_is_indirect, call.keywords)):
            named = [option.value for option in call.keywords if option.arg == "argnames"]
            self._add_lookup(call.args[:1] or named)
        elif function == "parametrize" and call.args:
            self.supplied.update(_NAME.findall(ast.unparse(call.args[0])))
        elif function in _OPTION_CALLS and call.args and _is_literal(call.args[0]):
            self._explained.add(call.args[0])

    def _add_lookup(self, names: list[ast.expr]) -> None:
        for name in names:
            if _is_literal(name):
                self.requested.update(_NAME.findall(ast.unparse(name)))
            else:
                self.has_computed_lookup = True

    def _add_definition(self, node: ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef) -> None:
        inner = _Scope(node, self._test_names)
        if isinstance(node, ast.ClassDef):
            inner.supplied.update(*(self._classes.get(ast.unparse(b), ()) for b in node.bases))
            self._classes[node.name] = inner.supplied
        else:
            fixture = _fixture_name(node)
            is_test = any(fnmatch(node.name, f"{prefix}*") for prefix in self._test_names)
            if is_test or not all(_HELPER.search(ast.unparse(d)) for d in node.decorator_list):
                inner.requested |= _parameters(node)
            if fixture and fixture not in _parameters(node) and node in self._certain:
                self.supplied.add(fixture)
            if node.name == "pytest_generate_tests":
                self.supplied |= inner.supplied
        self.requested |= inner.requested - inner.supplied
        self.strings |= inner.strings - inner.supplied
        self.has_computed_lookup |= inner.has_computed_lookup


def _last_name(node: ast.AST) -> str:
    """Return the name of a variable or an attribute, or "" for any other node."""
    match node:
        case ast.Name(name) | ast.Attribute(attr=name):
            return name
    return ""


def _refers_to_lookup(node: ast.AST) -> bool:
    """Return whether a node gives a lookup another name, or may add to a test's fixtures."""
    if isinstance(node, ast.alias):
        return node.name in _LOOKUPS and node.asname is not None
    return _last_name(node) in (*_LOOKUPS, "fixturenames")


def _is_indirect(option: ast.keyword) -> bool:
    return option.arg == "indirect" and ast.unparse(option.value) != "False"


def _is_literal(node: ast.expr) -> bool:
    if isinstance(node, ast.List | ast.Tuple):
        return all(map(_is_literal, node.elts))
    return isinstance(node, ast.Constant)


def _fixture_name(function: ast.FunctionDef | ast.AsyncFunctionDef) -> str | None:
    for decorator in map(ast.unparse, function.decorator_list):
        if decorator.partition("(")[0].endswith("fixture"):
            named = re.search(r"\bname='(\w+)'", decorator)
            return named[1] if named else function.name
    return None


def _parameters(function: ast.FunctionDef | ast.AsyncFunctionDef) -> set[str]:
    """Return the parameters that pytest fills: those without a default or a mock from ``patch``."""
    given, decorators = function.args, map(ast.unparse, function.decorator_list)
    mocks = sum(bool(re.fullmatch(r"[\w.]*patch\('[\w.]+'\)", source)) for source in decorators)
    required = given.args[: len(given.args) - len(given.defaults)]
    positional = [argument.arg for argument in required if argument.arg != "self"][mocks:]
    named = zip(given.kwonlyargs, given.kw_defaults, strict=True)
    return {*positional, *(argument.arg for argument, default in named if default is None)}


class Project:
    """The Python files below pytest's root directory, and the plugins that are loaded."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._root = config.rootpath
        loaded = (plugin for _, plugin in config.pluginmanager.list_name_plugin())
        plugins = [Path(file) for plugin in loaded if (file := getattr(plugin, "__file__", ""))]
        self._plugins = set(plugins)
        own = Path(__file__).with_name("pytest_plugin.py")
        later = takewhile(lambda file: file != own, reversed(plugins))
        self._overriding = [file for file in later if file.name != "conftest.py"]
        files = list(_python_files(self._root))
        self._below_root = set(files)
        self._files = dict.fromkeys([*files, *plugins])
        self._files.pop(own, None)
        self._modules: defaultdict[str, list[Path]] = defaultdict(list)  # by their last name
        for file in self._files:
            self._modules[file.parent.name if file.stem == "__init__" else file.stem].append(file)
        # Every test file asks the same questions about the same conftests and modules.
        self._scope = cache(self._parse)
        self._supplies = cache(self._file_supplies)
        self._exports = cache(self._modules_supply)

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

    def _text(self, file: Path) -> str:
        """Return a file's text for a search of names. Only a test file must be readable."""
        try:
            source = file.read_bytes() if S_ISREG(file.stat().st_mode) else b""
        except OSError as error:
            if isinstance(error, FileNotFoundError) or not self._is_for_tests(file):
                return ""
            raise
        return source.replace(b"\0", b"").decode("latin-1")  # This finds names in UTF-16 too.

    def _mentions_name(self, file: Path) -> bool:
        """Return whether a file contains a name, and is for tests or looks like it."""
        text = self._text(file)
        if "kvorum_" not in text or not _NAME.search(text):
            return False
        return self._is_for_tests(file) or _TEST_CODE.search(text) is not None

    def _uses(self, file: Path) -> set[str]:
        scope = self._scope(file)
        names = set(filter(_NAME.fullmatch, scope.requested))
        if scope.strings - names and self._has_computed_lookup:
            names |= scope.strings
        conftests = filter(self._files.__contains__, (up / "conftest.py" for up in file.parents))
        visible = [file, *conftests, *self._overriding]
        return {name for name in names if not any(self._supplies(path, name) for path in visible)}

    @cached_property
    def _has_computed_lookup(self) -> bool:
        """Whether the project may pass any string to a lookup."""
        for file in self._files:
            # Pytest's own plugins have such lookups too.
            is_own = file in self._below_root or file.name == "conftest.py"
            if not is_own and not self._mentions_name(file):
                continue
            if _LOOKUP_CODE.search(self._text(file)) and self._scope(file).has_computed_lookup:
                return True
        return False

    def _file_supplies(self, file: Path, name: str) -> bool:
        """Return whether a file supplies a name, or imports it from a module that surely does."""
        scope = self._scope(file)
        for stem, imported in scope.imported:
            if imported in (name, "*") and self._exports(stem, name):
                return True
        return name in scope.supplied

    def _modules_supply(self, stem: str, name: str) -> bool:
        """Return whether there are modules with this last name, and all of them supply a name."""
        modules = self._modules[stem]
        return bool(modules) and all(name in self._scope(module).supplied for module in modules)

    def _parse(self, file: Path) -> _Scope:
        with warnings.catch_warnings(action="ignore"):
            tree = ast.parse(file.read_bytes(), file.name)
        return _Scope(tree, ["test", *self._config.getini("python_functions")])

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
