"""The rule that an import contract cannot express: who may touch the Raft core."""

import ast
from pathlib import Path

import kvorum

SOURCE = Path(kvorum.__file__).parent
ALLOWED = ("raft/", "node/consensus/")


def uses_of_the_core(source: str) -> list[int]:
    return [
        node.lineno
        for node in ast.walk(ast.parse(source))
        if isinstance(node, ast.Attribute) and node.attr in ("core", "_core")
    ]


def test_only_consensus_reaches_the_core() -> None:
    """Other code reads ``context.raft``, which is read-only, and acts through the driver."""
    sources = {path.relative_to(SOURCE).as_posix(): path for path in SOURCE.rglob("*.py")}
    assert uses_of_the_core(sources["node/consensus/driver.py"].read_text())
    found = [
        name
        for name, path in sources.items()
        if not name.startswith(ALLOWED) and "core" in (text := path.read_text())
        for _ in uses_of_the_core(text)
    ]
    assert not found
