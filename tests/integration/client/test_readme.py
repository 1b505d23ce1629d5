"""The Python example of the README runs and prints what it says."""

import re
from pathlib import Path

import pytest

from tests.support.nodes import NodeProcess

README = Path(__file__).resolve().parents[3] / "README.md"


def test_the_python_example_runs(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (code,) = re.findall(
        r"^```python\n(.*?)^```$", README.read_text("utf-8"), re.MULTILINE | re.DOTALL
    )
    (expected,) = re.findall(r"# → (.*)", code)
    node = NodeProcess(tmp_path)
    try:
        node.start()
        exec(code.replace("http://localhost:8081", node.url), {"__name__": "__main__"})
    finally:
        node.close()
    assert capsys.readouterr().out == f"{expected}\n"
