"""The examples of the README run, and print what they show. Commands get three of five nodes."""

import os
import re
import sys
from base64 import b64decode, b64encode
from dataclasses import dataclass
from pathlib import Path

import httpx
import pytest

from kvorum.client import Client
from tests.support.examples import commands, fits, run_in_shell
from tests.support.nodes import NodeProcess, three_of_five
from tests.support.ports import free_port
from tests.support.wait import eventually

README = Path(__file__).resolve().parents[3] / "README.md"
TIME = re.compile(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d")


def code_blocks(language: str) -> list[str]:
    pattern = rf"^```{language}\n(.*?)^```$"
    return re.findall(pattern, README.read_text("utf-8"), re.MULTILINE | re.DOTALL)


def test_the_python_example_runs(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (code,) = code_blocks("python")
    (expected,) = re.findall(r"# → (.*)", code)
    node = NodeProcess(tmp_path)
    try:
        node.start()
        exec(code.replace("http://localhost:8081", node.url), {"__name__": "__main__"})
    finally:
        node.close()
    assert capsys.readouterr().out == f"{expected}\n"


@dataclass
class Settings:
    retries: int = 3


def test_a_setting_is_rejected_and_rolled_back(tmp_path: Path) -> None:
    (block,) = (block for block in code_blocks("console") if "rollback" in block)
    with three_of_five(tmp_path) as (node, *_), Client(node.url) as client:
        environ = {
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "KVORUM_ENDPOINT": node.url,
        }
        with client.mirror("reports/", type=Settings, application=("reports", "v1")):
            eventually(
                "the mirror has a record",
                lambda: node.request("GET", "/verdicts").json()["verdicts"],
            )
            while client.put("other", 0).revision < 40:
                pass
            for command, expected in commands(block):
                printed, code = run_in_shell(command, environ)
                assert code == 0, printed
                is_as_shown = fits(TIME.sub("<time>", expected), TIME.sub("<time>", printed))
                assert is_as_shown, f"$ {command}\n{printed}"


def etcdctl_get(address: str, key: str) -> str:
    """Return what `etcdctl get` prints, through the JSON gateway, since CI has no etcdctl."""
    request = {"key": b64encode(key.encode()).decode()}
    response = httpx.post(f"http://{address}/v3/kv/range", json=request, trust_env=False)
    (pair,) = response.json()["kvs"]
    return "".join(f"{b64decode(pair[field]).decode()}\n" for field in ("key", "value"))


@pytest.mark.deploy  # The examples run curl.
def test_the_console_examples_print_what_they_show(tmp_path: Path) -> None:
    """The nodes of `make cluster` serve the etcd API, which decides the first revision."""
    blocks = [block for block in code_blocks("console") if "rollback" not in block]
    assert len(blocks) == 4
    environ = {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    etcd_address = f"localhost:{free_port()}"
    examples, exports = "".join(blocks), ""
    with three_of_five(tmp_path, ETCD_ADDRESS=etcd_address) as nodes:
        for number, node in enumerate(nodes, 1):
            examples = examples.replace(f"localhost:808{number}", node.environ["REST_ADDRESS"])
        for command, expected in commands(examples):
            if command.startswith("export "):
                exports += f"{command}; "
            elif command.startswith("etcdctl get "):
                assert etcdctl_get(etcd_address, command.removeprefix("etcdctl get ")) == expected
            else:
                quiet = command.replace("curl ", "curl -sS ")  # no progress meter
                printed, code = run_in_shell(exports + quiet, environ)
                assert code == 0, printed
                assert fits(expected, printed), f"$ {command}\n{printed}"
