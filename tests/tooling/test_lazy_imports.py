"""``lazy import`` is used only where it is lazy, and where a late import does no harm."""

import ast
import tomllib
from pathlib import Path

import grimp
import pytest

ROOT = Path(__file__).parents[2]
SOURCE = ROOT / "service"
COMPILED = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["kvorum"]["compiled"]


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


def test_nothing_that_the_client_loads_has_one(graph: grimp.ImportGraph) -> None:
    modules = loaded_by(graph, *graph.find_descendants("kvorum.client"))
    assert "kvorum.util.saved_text" in modules
    assert not with_lazy_imports(modules), (
        "a child that forks during another thread's import hangs; import under import_lock"
    )


def test_nothing_that_a_node_loads_has_one(graph: grimp.ImportGraph) -> None:
    modules = loaded_by(graph, "kvorum.app.process", "kvorum.cli.node_setup")
    assert "kvorum.net.tls.certificates" in modules
    assert not with_lazy_imports(modules), "the first use of the name would stall the event loop"


def test_the_pytest_plugin_has_none() -> None:
    modules = {"kvorum.testing.pytest_plugin"}
    assert not with_lazy_imports(modules), "pytest reads every name of a plugin, which imports it"


def test_lazy_imports_are_found() -> None:
    assert with_lazy_imports({"kvorum.cli.main", "kvorum.errors"}) == ["kvorum.cli.main"]
