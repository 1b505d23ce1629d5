"""Compiled modules contain no constructs that mypyc 2.4 miscompiles."""

import ast
import tomllib
from collections.abc import Iterator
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
        if isinstance(node, ast.ExceptHandler) and is_raised_after_await(node):
            yield f"line {node.lineno}: a bare raise after an await crashes"


def is_super_with_stars(call: ast.Call) -> bool:
    stars = [one for one in call.args if isinstance(one, ast.Starred)]
    return ast.unparse(call.func).startswith("super().") and bool(
        stars or [one for one in call.keywords if one.arg is None]
    )


def is_raised_after_await(handler: ast.ExceptHandler) -> bool:
    inside = [one for part in handler.body for one in ast.walk(part)]
    raises = [one.lineno for one in inside if isinstance(one, ast.Raise) and one.exc is None]
    awaits = [one.lineno for one in inside if isinstance(one, ast.Await)]
    return bool(raises and awaits) and max(raises) > min(awaits)


@pytest.mark.parametrize("module", COMPILED)
def test_it_compiles_to_what_it_says(module: str) -> None:
    found = list(faults((ROOT / f"service/kvorum/{module}.py").read_text(encoding="utf-8")))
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
"""
    assert len(list(faults(source))) == 3
