"""Tests share code only through modules that contain no tests."""

import ast
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
RUN_OTHER_TESTS = "tests.faults.mutants."
"""The mutants' kits run existing tests against each planted bug."""


@pytest.fixture(scope="module")
def imports() -> list[tuple[str, str]]:
    """Return each module of the tests and benchmarks with each name that it imports from tests."""
    found = []
    for file in (*ROOT.glob("tests/**/*.py"), *ROOT.glob("bench/**/*.py")):
        module = ".".join(file.relative_to(ROOT).with_suffix("").parts)
        for node in ast.parse(file.read_text(encoding="utf-8")).body:
            if isinstance(node, ast.ImportFrom) and node.module.startswith("tests"):
                found += [(module, f"{node.module}.{each.name}") for each in node.names]
    assert found
    return [pair for pair in found if not pair[0].startswith(RUN_OTHER_TESTS)]


def test_no_module_imports_a_test_module(imports):
    assert [(module, name) for module, name in imports if ".test_" in name] == []


def test_only_unit_tests_import_from_the_unit_tests(imports):
    unit = "tests.unit."
    outside = [(module, name) for module, name in imports if not module.startswith(unit)]
    assert [(module, name) for module, name in outside if name.startswith(unit)] == []
