"""Compiled modules contain no constructs that mypyc 2.5 miscompiles."""

import ast
import tomllib
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
COMPILED = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["kvorum"]["compiled"]


def faults(source: str) -> Iterator[str]:
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.ClassDef) and any(ast.unparse(b) == "Struct" for b in node.bases):
            yield f"{node.name}: a Struct loses its options; put it into a module of its own"
        if isinstance(node, ast.Call) and is_super_with_stars(node):
            yield f"line {node.lineno}: a compiled base class takes * and ** for one argument"
        if isinstance(node, ast.Call) and takes_part_of_a_generator(node):
            yield f"line {node.lineno}: a generator expression is evaluated in full"
        if isinstance(node, ast.ExceptHandler) and is_raised_after_await(node):
            yield f"line {node.lineno}: a bare raise after an await crashes"


def is_super_with_stars(call: ast.Call) -> bool:
    stars = [one for one in call.args if isinstance(one, ast.Starred)]
    return ast.unparse(call.func).startswith("super().") and bool(
        stars or [one for one in call.keywords if one.arg is None]
    )


def takes_part_of_a_generator(call: ast.Call) -> bool:
    """mypyc keeps a generator expression lazy only as the argument of any, all or next."""
    is_partial = ast.unparse(call.func).rpartition(".")[2] in ("islice", "takewhile", "iter")
    return is_partial and any(isinstance(one, ast.GeneratorExp) for one in call.args)


def is_raised_after_await(handler: ast.ExceptHandler) -> bool:
    inside = [one for part in handler.body for one in ast.walk(part)]
    raises = [one.lineno for one in inside if isinstance(one, ast.Raise) and one.exc is None]
    awaits = [one.lineno for one in inside if isinstance(one, ast.Await)]
    return bool(raises and awaits) and max(raises) > min(awaits)


def source_of(module: str) -> str:
    return (ROOT / f"service/kvorum/{module}.py").read_text(encoding="utf-8")


def redeclared_attributes(sources: Mapping[str, str]) -> list[str]:
    """List the attributes that a class annotates although a base class in ``sources`` has them.

    mypyc reports such an attribute to the garbage collector twice. The collector then miscounts
    the references to its value, and never frees a cycle that contains it.
    """
    classes: dict[str, ast.ClassDef] = {}
    bases: dict[str, list[str]] = {}
    for module, source in sources.items():
        nodes = list(ast.walk(ast.parse(source)))
        imported = {
            alias.asname or alias.name: f"{node.module}.{alias.name}"
            for node in nodes
            if isinstance(node, ast.ImportFrom)
            for alias in node.names
        }
        for node in nodes:
            if isinstance(node, ast.ClassDef):
                names = [ast.unparse(base).partition("[")[0] for base in node.bases]
                classes[f"{module}.{node.name}"] = node
                bases[f"{module}.{node.name}"] = [imported.get(n, f"{module}.{n}") for n in names]

    def inherited(name: str) -> Iterator[str]:
        for base in classes.keys() & bases[name]:
            yield from annotated_attributes(classes[base]) | assigned_attributes(classes[base])
            yield from inherited(base)

    return [
        f"{name}.{attribute}"
        for name, node in classes.items()
        for attribute in sorted(annotated_attributes(node).intersection(inherited(name)))
    ]


def annotated_attributes(owner: ast.ClassDef) -> set[str]:
    in_body = [node for node in owner.body if isinstance(node, ast.AnnAssign)]
    anywhere = [node.target for node in ast.walk(owner) if isinstance(node, ast.AnnAssign)]
    names = {ast.unparse(n.target) for n in in_body if "ClassVar" not in ast.unparse(n.annotation)}
    return names | attributes_of_self(anywhere)


def assigned_attributes(owner: ast.ClassDef) -> set[str]:
    stores = [n for n in ast.walk(owner) if isinstance(getattr(n, "ctx", None), ast.Store)]
    return attributes_of_self(stores)


def attributes_of_self(targets: Iterable[ast.AST]) -> set[str]:
    attributes = [target for target in targets if isinstance(target, ast.Attribute)]
    return {each.attr for each in attributes if ast.unparse(each.value) == "self"}


def test_no_subclass_redeclares_an_attribute() -> None:
    sources = {"kvorum." + module.replace("/", "."): source_of(module) for module in COMPILED}
    assert not redeclared_attributes(sources), "remove the annotation, or make the base generic"


def test_redeclared_attributes_are_found() -> None:
    base = """
class Base:
    declared: object

    def __init__(self):
        self.assigned, self.other = 1, 2
"""
    derived = """
from base import Base as Parent

class Middle(Parent[int]):
    declared: int
    own: int

class Leaf(Middle):
    def __init__(self):
        self.assigned: int = 3
        self.other = 4
"""
    found = redeclared_attributes({"base": base, "derived": derived})
    assert found == ["derived.Middle.declared", "derived.Leaf.assigned"]


@pytest.mark.parametrize("module", COMPILED)
def test_the_module_has_no_construct_that_mypyc_miscompiles(module: str) -> None:
    found = list(faults(source_of(module)))
    if module == "app/http_protocol":  # its base class is uvicorn's, which is not compiled
        found = [fault for fault in found if "base class" not in fault]
    assert not found


def test_faults_are_found() -> None:
    source = """
class A(Struct):
    pass

class B(C):
    def __init__(self, *parts):
        super().__init__(*parts)

    async def close(self):
        try:
            await self.write()
        except OSError:
            await self.abort()
            raise

page = islice((row for row in rows if row), 10)
"""
    assert len(list(faults(source))) == 4
