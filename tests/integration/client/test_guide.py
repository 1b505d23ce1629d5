"""The commands and code in some documentation pages work as described, in order."""

import os
import re
import shlex
import ssl
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, redirect_stdout
from io import StringIO
from pathlib import Path
from threading import Thread
from typing import Any

import pytest

from kvorum.client import Client
from kvorum.client.errors import Full
from tests.support.cli.command_line import CommandLine
from tests.support.examples import COMMAND_S, commands, fits, run_in_shell
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port
from tests.support.wait import eventually

DOCS = Path(__file__).resolve().parents[3] / "docs"
RECIPES = DOCS.parent / "examples/recipes.md"

_BLOCK = re.compile(r"^```(console|python)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
_PRINTED = re.compile(r"# → (.*)$", re.MULTILINE)
_NEEDS_A_SHELL = re.compile(r"[|$<>]| -- ")


def run(command: str, environ: dict[str, str]) -> str:
    """Run a command and return its combined output, followed by its exit code if not 0."""
    if command.startswith("kvorum ") and not _NEEDS_A_SHELL.search(command):
        printed, code = CommandLine(environ["KVORUM_ENDPOINT"]).shown(*shlex.split(command)[1:])
    else:
        printed, code = run_in_shell(command, environ)
    return printed.rstrip("\n") + (f"\n[{code}]" if code else "") + "\n"


def is_given(command: str) -> bool:
    """Return whether the command shows a file that the reader is expected to provide."""
    return command.startswith("cat ") and not Path(command.removeprefix("cat ")).exists()


@contextmanager
def dev_node(directory: Path) -> Iterator[NodeProcess]:
    """Run a node with the etcd API, as in `kvorum dev`."""
    with closing(NodeProcess(directory)) as node:
        node.start(ETCD_ADDRESS=f"localhost:{free_port()}")
        yield node


@pytest.mark.parametrize(
    "page",
    [
        "reference/cli.md",
        "reference/python.md",
        "reference/python-behaviour.md",
        "../examples/recipes.md",
    ],
)
def test_the_examples_of_the_guide_run(
    page: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    namespace: dict[str, object] = {"__name__": "__main__"}

    def close_client() -> None:
        client = namespace.get("client")
        if isinstance(client, Client):
            client.close()

    with dev_node(tmp_path) as node, ExitStack() as stack:
        stack.callback(close_client)
        address = node.environ["REST_ADDRESS"]
        monkeypatch.setenv("KVORUM_ENDPOINT", node.url)
        environ = {
            **os.environ,
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "NO_COLOR": "1",
        }
        for kind, block in _BLOCK.findall((DOCS / page).read_text(encoding="utf-8")):
            if kind == "console":
                for command, expected in commands(block):
                    if is_given(command):
                        Path(command.removeprefix("cat ")).write_text(expected, encoding="utf-8")
                    printed = run(command.replace("localhost:8081", address), environ)
                    assert fits(expected, printed), f"$ {command}\n{printed}"
                continue
            output = StringIO()
            code = block.replace("localhost:8081", address)
            with redirect_stdout(output):
                exec(compile(code, page, "exec"), namespace)
            assert output.getvalue().splitlines() == _PRINTED.findall(block), block


@pytest.mark.long
def test_an_application_connects_as_documented(tmp_path: Path) -> None:
    """Run all blocks in one shell. A node on a free port replaces `kvorum dev`."""
    secured = tmp_path / "secured"
    node = NodeProcess(tmp_path)
    page = (DOCS / "how-to/connect-an-application.md").read_text(encoding="utf-8")
    page = page.partition("\n## On Kubernetes")[0]
    page = page.replace("localhost:8081", node.environ["REST_ADDRESS"])
    script, program = f"set -e; cd {shlex.quote(str(tmp_path))}\n", ""
    for kind, block in re.findall(r"^```(\w+)\n(.*?)^```$", page, re.MULTILINE | re.DOTALL):
        if kind == "python":
            program += block
            script += f"python - <<'END'\n{program}END\n"
        else:
            script += block * (2 if "Idempotency-Key" in block else 1)
    environ = {
        **os.environ,
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "XDG_CONFIG_HOME": str(tmp_path),
    }
    printed, code = run_in_shell(f"kvorum certs {secured} --host localhost", environ)
    assert code == 0, printed
    (secured / "users").mkdir()
    (secured / "users/root").write_text("correct horse battery\n")
    node.tls = ssl.create_default_context(cafile=secured / "ca.crt")
    try:
        node.start(
            TLS_CERT_FILE=str(secured / "tls.crt"),
            TLS_KEY_FILE=str(secured / "tls.key"),
            AUTH_SETUP_DIR=str(secured / "users"),
        )
        printed, code = run_in_shell(script, environ)
    finally:
        node.close()
    assert code == 0, printed
    assert '"value":"hello"' in printed
    first, retried = re.findall(r'"7c9e6679f4254d0e","success":true,[^}]*"revision":(\d+)', printed)
    assert first == retried


@pytest.fixture
def recipes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Iterator[tuple[NodeProcess, dict[str, Any]]]:
    """Start a node, run the recipes' Python blocks, and yield the node and their namespace."""
    node = NodeProcess(tmp_path)
    try:
        node.start()
        address = node.environ["REST_ADDRESS"]
        monkeypatch.setenv("KVORUM_ENDPOINT", node.url)
        namespace: dict[str, Any] = {"__name__": "__main__"}
        for kind, block in _BLOCK.findall(RECIPES.read_text(encoding="utf-8")):
            if kind == "python":
                exec(block.replace("localhost:8081", address), namespace)
        with Client(f"http://{address}") as client:
            namespace["client"] = client
            yield node, namespace
    finally:
        node.close()


def test_jobs_that_fail_do_not_stop_the_others(
    recipes: tuple[NodeProcess, dict[str, Any]], caplog: pytest.LogCaptureFixture
) -> None:
    _, guide = recipes
    client = guide["client"]
    client.put("jobs/1", None)
    client.put("jobs/2", {"not": "a number"})
    client.put("jobs/3", "x" * 1_000_000)  # twice that is too large
    client.put("jobs/4", 21)
    Thread(target=guide["keep_working"], daemon=True).start()
    eventually("the last job is done", lambda: client.value("done/jobs/4", None) == 42)
    # The guide has started a worker of its own, which may still hold an earlier job.
    failures = {f"jobs/{number} failed" for number in (1, 2, 3)}
    eventually("the failures are logged", lambda: failures <= set(caplog.messages))
    assert [item.key for item in client.range(prefix="jobs/")] == ["jobs/1", "jobs/2", "jobs/3"]
    assert client.get("done/jobs/4").lease  # It expires eventually.


def test_the_cache_serves_while_the_store_is_full(
    recipes: tuple[NodeProcess, dict[str, Any]],
) -> None:
    node, guide = recipes
    node.stop()
    node.start(QUOTA_BYTES="1")
    with pytest.raises(Full):
        guide["client"].put("a", 1)
    assert guide["cached"]("cache/other", 60) == {"total": 42}


def test_one_process_computes_what_the_cache_lacks(
    recipes: tuple[NodeProcess, dict[str, Any]],
) -> None:
    _, guide = recipes
    client, name, computed = guide["client"], "cache/slow", []

    def compute() -> int:
        eventually("the others wait", lambda: len(client.locks.show(name).queue) == 2)
        computed.append(name)
        return 42

    guide["compute"] = compute
    with ThreadPoolExecutor(3) as processes:
        assert list(processes.map(guide["cached"], [name] * 3, [60] * 3)) == [42] * 3
    assert computed == [name]


def test_the_job_of_the_day_waits_for_the_cluster(tmp_path: Path) -> None:
    script = dict(commands(RECIPES.read_text(encoding="utf-8")))["cat nightly.sh"]
    quickly = 'sleep() { :; }\nkvorum() { command kvorum --timeout 100ms "$@"; }\n'
    node = NodeProcess(tmp_path)
    environ = {
        **os.environ,
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "KVORUM_ENDPOINT": f"http://{node.environ['REST_ADDRESS']}",
    }
    with subprocess.Popen(
        ["sh", "-c", quickly + script],
        env=environ,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    ) as process:
        try:
            assert process.stderr is not None
            assert "gave up" in process.stderr.readline()
            node.start()
            printed, _ = process.communicate(timeout=COMMAND_S)
        finally:
            process.kill()
            node.close()
    assert fits("put runs/nightly/… at revision …\nthe job of …", printed)


def test_the_comparison_notices_what_differs() -> None:
    assert fits("a … c\n", "a b c\n")
    assert not fits("a … c\n", "a b d\n")
    assert not fits("a", "a\n[1]")
