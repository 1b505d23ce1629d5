"""An input above its limit is rejected before it is read whole, in a process with little memory."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.cli.command_line import TIMEOUT_S

MEMORY_KIB = 400 << 10
CPU_S = 20


def rejection(line: str, directory: Path) -> str:
    """Run a shell line that fails before its first request, and return its error."""
    script = (
        f"ulimit -v {MEMORY_KIB}; ulimit -t {CPU_S}; "
        f'kvorum() {{ "{sys.executable}" -m kvorum.cli.main --endpoint unix:none "$@"; }}; {line}'
    )
    ran = subprocess.run(
        ["sh", "-c", script], cwd=directory, capture_output=True, timeout=TIMEOUT_S, check=False
    )
    error = ran.stderr.decode()
    assert (ran.returncode in (1, 2), "Traceback" in error) == (True, False), error
    return error


@pytest.mark.parametrize(
    ("line", "limit"),
    [
        ("kvorum put a --file big", "8.0 MiB"),
        ("cat big | kvorum put a - --string", "8.0 MiB"),
        ("kvorum cas a 1 --file big", "8.0 MiB"),
        ("kvorum txn big", "16.0 MiB"),
        ("kvorum txn < /dev/zero", "16.0 MiB"),
        ("echo put a --file big | kvorum txn", "16.0 MiB"),
        ("yes 'put a --file part' | head -n 500 | kvorum txn", "16 MiB"),
        ("yes get a | head -n 2000000 | kvorum txn", "1,536 statements"),
        ("kvorum auth apply big", "1.0 MiB"),
        ("kvorum auth apply - < /dev/zero", "1.0 MiB"),
        ("kvorum user add ann < big", "1.0 MiB"),
        ("kvorum get a --token-file big", "1.0 MiB"),
    ],
)
def test_a_large_input(tmp_path: Path, line: str, limit: str) -> None:
    for name, size_bytes in (("big", 4 << 30), ("part", 4 << 20)):
        with (tmp_path / name).open("wb") as file:
            file.truncate(size_bytes)
    assert f"the limit of {limit}" in rejection(line, tmp_path)


def doubling(template: str) -> str:
    lines = (f"a{at}: &a{at} {template.format(f'*a{at - 1}')}" for at in range(1, 60))
    return "\n".join(["a0: &a0 {a: b}", *lines])


@pytest.mark.parametrize(
    ("command", "text", "reason"),
    [
        pytest.param("auth apply", doubling("[{0}, {0}]"), "aliases expand to", id="aliases"),
        pytest.param("auth apply", doubling("{{<<: [{0}, {0}]}}"), "unknown field", id="merges"),
        pytest.param("auth apply", "a: &a [*a]", "or recursive", id="cycle"),
        pytest.param("auth apply", "a:\n" + "- " * 100_000, "nested too deeply", id="deep YAML"),
        pytest.param(
            "txn", '{"then": [{"put": {"value": ' + "[" * 10**6, "invalid", id="deep JSON"
        ),
        pytest.param("txn", "put a " + "[" * 10**6, "invalid", id="deep value"),
    ],
)
def test_a_small_input_that_grows(tmp_path: Path, command: str, text: str, reason: str) -> None:
    (tmp_path / "input").write_text(text)
    assert reason in rejection(f"kvorum {command} input", tmp_path)
