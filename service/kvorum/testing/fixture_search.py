"""Whether any test of a project requests a fixture of the pytest plugin.

Only pytest's collection can decide that, since a project may have fixtures or parameters of the
same names. But a run collects only the selected files, and imports the application, which may
write on import. So a child process collects all tests, with this module as a plugin that keeps
every client on the test node. A project whose tests never contain one of the names needs no child.
"""

# ruff: noqa: PLC0415
import os
import re
import subprocess
import sys
from collections.abc import Iterator, Sequence
from inspect import unwrap
from pathlib import Path
from types import CodeType
from typing import Any

import pytest

from kvorum.util import client_hooks

_PLUGIN = "kvorum.testing.pytest_plugin"
_NAME = re.compile(r"\bkvorum_(?:session_)?(?:url|client|async_client|cluster)\b")
_USUAL_FILES = ("conftest.py", "test*.py", "*_test.py")

_FOUND = 75
"""The child's exit code if a test requests a fixture. Pytest's own are below 10."""

_COLLECTION_TIMEOUT_S = 300


# --- Collected tests -------------------------------------------------------------------------


def requests_fixture(item: Any) -> bool:
    """Return whether a test requests a fixture of the plugin, itself or through other fixtures.

    Pytest has no public way to learn which definition a name resolves to.
    """
    resolved = getattr(getattr(item, "_fixtureinfo", None), "name2fixturedefs", {})
    fixtures = (each.func for definitions in resolved.values() for each in definitions)
    functions = (getattr(item, "function", None), *fixtures)
    codes = (getattr(unwrap(function), "__code__", None) for function in functions if function)
    late = (name for code in codes if code for name in _late_names(code))
    return any(
        _reaches_plugin(resolved.get(name) or _definitions(name, item))
        for name in filter(_NAME.fullmatch, (*getattr(item, "fixturenames", ()), *late))
    )


def _definitions(name: str, item: Any) -> Sequence[Any]:
    node = item if pytest.version_tuple[:2] >= (8, 1) else item.nodeid
    return item.session._fixturemanager.getfixturedefs(name, node) or ()  # noqa: SLF001


def _late_names(code: CodeType) -> Iterator[str]:
    """Yield the literals that a function can pass to ``request.getfixturevalue``."""
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _late_names(constant)
        elif isinstance(constant, str) and "getfixturevalue" in code.co_names:
            yield constant


def _reaches_plugin(definitions: Sequence[Any]) -> bool:
    """Follow the overrides of one name. Each uses the previous one only if it requests the name."""
    for definition in reversed(definitions):
        if getattr(definition.func, "__module__", None) == _PLUGIN:
            return True
        if definition.argname not in definition.argnames:
            break
    return False


# --- All tests of the project ----------------------------------------------------------------


def is_name_used(config: pytest.Config) -> bool:
    """Return whether the project's tests or plugins contain a fixture's name, in any role."""
    plugins = (
        Path(file)
        for plugin in config.pluginmanager.get_plugins()
        if (file := getattr(plugin, "__file__", None)) and plugin is not sys.modules[_PLUGIN]
    )
    tests = _test_files(config.rootpath, (*_USUAL_FILES, *config.getini("python_files")))
    return any(map(_NAME.search, config.getini("usefixtures"))) or any(
        _NAME.search(_text_of(file)) for files in (plugins, tests) for file in files
    )


def _test_files(root: Path, patterns: Sequence[str]) -> Iterator[Path]:
    """Yield the files that match a pattern, and all modules in directories of tests."""
    for directory, folders, names in os.walk(root):
        folders[:] = filter(_may_have_tests, folders)
        is_for_tests = not {"test", "tests"}.isdisjoint(Path(directory).relative_to(root).parts)
        for file in (Path(directory, name) for name in names if name.endswith(".py")):
            if is_for_tests or any(map(file.match, patterns)):
                yield file


def _may_have_tests(folder: str) -> bool:
    return not folder.startswith(".") and folder not in ("node_modules", "site-packages")


def _text_of(file: Path) -> str:
    try:
        return file.read_text(encoding="utf-8", errors="replace")
    except OSError:  # Pytest reports a file that it needs and cannot read.
        return ""


def is_requested_in_project(config: pytest.Config) -> bool | None:
    """Collect all tests in a child, and return whether one requests a fixture.

    Return None if none was found, but the collection failed. KVORUM_ENDPOINT must name a test node.
    """
    try:
        code = subprocess.run(  # noqa: S603  # this run's own pytest
            [sys.executable, "-P", "-m", "pytest", *_child_options(config), *_test_paths(config)],
            cwd=config.invocation_params.dir,
            env=os.environ | {"PYTHONPATH": os.pathsep.join(map(str, sys.path))},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            timeout=_COLLECTION_TIMEOUT_S,
            check=False,
        ).returncode
    except (OSError, subprocess.TimeoutExpired):
        return None
    is_decided = code in (_FOUND, pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED)
    return code == _FOUND if is_decided else None


def _child_options(config: pytest.Config) -> list[str]:
    """Return the options of this run that decide how tests are imported, but not which."""
    given = config.known_args_namespace
    return [
        *(f"-p{name}" for name in (__name__, *given.plugins)),
        *(f"--override-ini={setting}" for setting in given.override_ini or ()),
        *([f"-c{config.inipath}"] if config.inipath else []),
        f"--rootdir={config.rootpath}",
        f"--import-mode={given.importmode}",
        "--collect-only",
        "--maxfail=0",
        "--kvorum-redirect=off",
    ]


def _test_paths(config: pytest.Config) -> list[Path]:
    """Return what plain ``pytest`` collects, and the directories of other selected files."""
    root = config.rootpath
    patterns = (os.path.relpath(root / pattern, root) for pattern in config.getini("testpaths"))
    paths = [path for each in patterns for path in ([root] if each == "." else root.glob(each))]
    paths = paths or [root]
    for argument in config.known_args_namespace.file_or_dir:
        path = (config.invocation_params.dir / argument.partition("::")[0]).resolve()
        if path.exists() and path.is_relative_to(root) and not any(map(path.is_relative_to, paths)):
            paths.append(path if path.is_dir() else path.parent)
    return paths


# --- The hooks of the child ------------------------------------------------------------------


def pytest_addoption() -> None:
    """Redirect every client. Pytest calls this hook before it loads further plugins."""
    from msgspec.structs import replace

    endpoints = (os.environ["KVORUM_ENDPOINT"],)

    def redirect(client: Any, _is_from_env: bool) -> None:
        client.redirect(endpoints)
        client.is_for_tests = True
        client.limits = replace(client.limits, unreached_s=0)  # The node may not have started.

    client_hooks.on_created.append(redirect)


def pytest_itemcollected(item: pytest.Item) -> None:
    if requests_fixture(item):
        pytest.exit(f"{item.nodeid} requests a fixture", returncode=_FOUND)
