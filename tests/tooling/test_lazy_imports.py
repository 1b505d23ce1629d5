"""``lazy import`` is used only where it is lazy, and where a late import does no harm."""

import ast
import dis
import tomllib
from collections.abc import Iterator
from pathlib import Path
from types import CodeType

import grimp
import pytest

ROOT = Path(__file__).parents[2]
SOURCE = ROOT / "service"
COMPILED = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["kvorum"]["compiled"]
CLIENTS = {"kvorum.client.aio.client", "kvorum.client.sync.client"}
FORK_HANGS = "a child that forks during another thread's import hangs; import under import_lock"


def is_lazy(node: ast.AST) -> bool:
    if isinstance(node, ast.Import | ast.ImportFrom):
        return bool(node.is_lazy)
    return isinstance(node, ast.Name) and node.id == "__lazy_modules__"


def with_lazy_imports(modules: set[str]) -> list[str]:
    assert modules
    found = []
    for module in sorted(modules):
        path = SOURCE / module.replace(".", "/")
        file = path / "__init__.py" if (path / "__init__.py").exists() else path.with_suffix(".py")
        if any(map(is_lazy, ast.walk(ast.parse(file.read_bytes())))):
            found.append(module)
    return found


def evaluated_lazy_names(source: str) -> set[str]:
    """Return the lazily imported names that are used outside annotations."""
    imports = filter(is_lazy, ast.parse(source).body)
    names = {alias.asname or alias.name for node in imports for alias in node.names}
    return names & set(global_names(compile(source, "<source>", "exec")))


def global_names(code: CodeType) -> Iterator[str]:
    loads = ("LOAD_GLOBAL", "LOAD_NAME", "LOAD_FROM_DICT_OR_GLOBALS")
    yield from (step.argval for step in dis.get_instructions(code) if step.opname in loads)
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from global_names(constant)


@pytest.fixture(scope="module")
def graph() -> grimp.ImportGraph:
    return grimp.build_graph("kvorum", exclude_type_checking_imports=True, cache_dir=None)


def loaded_by(graph: grimp.ImportGraph, *roots: str) -> set[str]:
    """Return the roots, the modules that they can import, and the packages of all these."""
    modules: set[str] = set()
    waiting = set(roots)
    while waiting:
        modules.add(module := waiting.pop())
        package = module.rpartition(".")[0] or module
        waiting |= {package, *graph.find_modules_directly_imported_by(module)} - modules
    return modules


def test_compiled_modules_have_none() -> None:
    modules = {"kvorum." + name.replace("/", ".") for name in COMPILED}
    assert not with_lazy_imports(modules), "mypyc imports eagerly, without a warning"


def test_nothing_else_that_the_client_loads_has_one(graph: grimp.ImportGraph) -> None:
    modules = loaded_by(graph, *graph.find_descendants("kvorum.client"))
    assert "kvorum.util.saved_text" in modules
    assert not with_lazy_imports(modules - CLIENTS), FORK_HANGS


@pytest.mark.parametrize("module", sorted(CLIENTS))
def test_the_lazy_imports_of_a_client_class_serve_only_annotations(module: str) -> None:
    source = (SOURCE / f"{module.replace('.', '/')}.py").read_text(encoding="utf-8")
    assert not evaluated_lazy_names(source), FORK_HANGS


def test_evaluated_lazy_names_are_found() -> None:
    source = """
from __future__ import annotations
lazy from recipes import Annotation, Base, Imported, Used

class Client(Base):
    def lock(self, lease: Annotation) -> Imported:
        from recipes import Imported
        return Imported(lambda: Used())
"""
    assert evaluated_lazy_names(source) == {"Base", "Used"}


def test_nothing_that_a_node_loads_has_one(graph: grimp.ImportGraph) -> None:
    modules = loaded_by(graph, "kvorum.app.process", "kvorum.cli.node_setup")
    assert "kvorum.net.tls.certificates" in modules
    assert not with_lazy_imports(modules), "the first use of the name would stall the event loop"


def test_the_pytest_plugin_has_none() -> None:
    modules = {"kvorum.testing.pytest_plugin"}
    assert not with_lazy_imports(modules), "pytest reads every name of a plugin, which imports it"


def test_lazy_imports_are_found() -> None:
    assert with_lazy_imports({"kvorum.cli.main", "kvorum.errors"}) == ["kvorum.cli.main"]
