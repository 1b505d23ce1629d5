"""The types in public signatures can be imported, and type checkers catch wrong uses of them."""

import re
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import pytest

import kvorum.client
from tools.generate_python_docs import DOCUMENT

USAGE = Path(__file__).with_name("typed_usage.py")
FROM_ELSEWHERE = {
    *("Any", "Callable", "Iterable", "Iterator", "Mapping", "Path", "Self", "Sequence", "Unpack"),
    *("None", "True", "False", "BaseTransport", "TracerProvider", "TypeForm"),
}


def test_every_type_in_the_reference_is_exported() -> None:
    page = DOCUMENT.read_text()
    stubs = "".join(re.findall(r"^```python\n(.*?)^```", page, re.MULTILINE | re.DOTALL))
    properties = re.findall(r"^- `(.*?)`", page, re.MULTILINE)
    signatures = " ".join([re.sub(r'""".*"""', "", stubs), *properties])
    assert set(re.findall(r"\b[A-Z][a-z]\w+", signatures)) - FROM_ELSEWHERE <= {
        *kvorum.client.__all__
    }


@pytest.mark.parametrize("name", [n for n in kvorum.client.__all__ if n.startswith("Async")])
def test_each_client_has_its_own_types(name: str) -> None:
    asynchronous, blocking = getattr(kvorum.client, name), getattr(kvorum.client, name[5:])
    assert asynchronous is not blocking
    if isinstance(blocking, type):
        assert asynchronous.__module__ == blocking.__module__.replace(".sync.", ".aio.")


def test_all_exported_names_exist() -> None:
    assert all(hasattr(kvorum.client, name) for name in kvorum.client.__all__)


HINTS = """
import inspect, sys, typing
sys.modules["opentelemetry"] = None  # It is optional.
import kvorum.client

for name in kvorum.client.__all__:
    if not inspect.isclass(kind := getattr(kvorum.client, name)):
        continue
    typing.get_type_hints(kind)
    for name, member in inspect.getmembers_static(kind):
        for wrapped in ("fget", "func", "__func__"):
            member = getattr(member, wrapped, member)
        if inspect.isfunction(member) and (name.endswith("__") or not name.startswith("_")):
            for signature in (member, *typing.get_overloads(member)):
                typing.get_type_hints(signature)
            print(member.__qualname__)
"""


def test_the_type_hints_of_every_public_method_can_be_evaluated() -> None:
    command = [sys.executable, "-c", HINTS]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    expected = {"Client.__init__", "Client.from_env", "AsyncClient.leases", "Mirror.current"}
    assert expected <= set(done.stdout.split())


def mypy() -> list[str]:
    return [sys.executable, "-m", "mypy", "--follow-imports=silent"]


def pyright() -> list[str]:
    """Return the command of the bundled program. Its Python wrapper would look for updates."""
    program = Path(find_spec("pyright").origin).with_name("dist") / "index.js"
    return ["node", str(program), "--pythonpath", sys.executable]


@pytest.mark.deploy
@pytest.mark.parametrize("checker", [mypy, pytest.param(pyright, marks=pytest.mark.long)])
def test_type_checkers_reject_exactly_the_wrong_uses(checker: object) -> None:
    lines = enumerate(USAGE.read_text().splitlines(), 1)
    wrong = {number for number, line in lines if line.endswith("# rejected")}
    done = subprocess.run([*checker(), USAGE], capture_output=True, text=True, check=False)
    reported = re.findall(r"typed_usage\.py:(\d+):(?:\d+ -)? error", done.stdout)
    assert set(map(int, reported)) == wrong, done.stdout + done.stderr
