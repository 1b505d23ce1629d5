"""The README and the tutorial work from top to bottom, and print what they show.

Nothing runs except the cluster and the programs that the page starts. The nodes use free ports. The
tutorial runs on the smallest cluster that the README allows, three of five nodes.
"""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from base64 import b64decode, b64encode
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from tests.support.cli.command_line import CommandLine
from tests.support.examples import COMMAND_S, commands, fits, run_in_shell
from tests.support.processes.nodes import ProcessCluster, three_of_five
from tests.support.processes.ports import free_port
from tests.support.wait import eventually

pytestmark = pytest.mark.deploy  # The examples run curl.

ROOT = Path(__file__).resolve().parents[3]

_BLOCK = re.compile(r"([^\n]*)\n\n```(\w+)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
_FILE_NAME = re.compile(r"Save this as `(.+)`:$")
_NEEDS_A_SHELL = re.compile(r"[|$<>]| -- ")
_TESTED_ELSEWHERE = ("make cluster", "make test", "make kind", "kubectl ", "kvorum dev ")


class Reader:
    """A reader's second terminal, with its variables and its background job."""

    def __init__(self, cluster: ProcessCluster, etcd_address: str) -> None:
        self._cluster = cluster
        self._etcd_address = etcd_address
        self._environ = {
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "PYTHONUNBUFFERED": "1",  # as on a terminal
            "KVORUM_ENDPOINT": cluster[1].url,  # the default, on a free port
        }
        self.job: subprocess.Popen[bytes] | None = None

    def follow(self, text: str) -> None:
        for number in (1, 2, 3):
            address = self._cluster[number].environ["REST_ADDRESS"]
            text = text.replace(f"localhost:808{number}", address)
        blocks = _BLOCK.findall(text)
        assert len(blocks) == text.count("```") / 2, "a block was missed"
        for introduction, language, block in blocks:
            if language == "python":
                (name,) = _FILE_NAME.findall(introduction)
                Path(name).write_text(block, encoding="utf-8")
            elif language == "sh":
                for command in block.splitlines():
                    if not command.startswith(_TESTED_ELSEWHERE):
                        assert self._run(command) == "", command
            else:
                for command, expected in commands(block):
                    printed = self._run(command)
                    assert fits(expected, printed), f"$ {command}\n{printed}"

    def _run(self, command: str) -> str:
        """Run a command and return its combined output, followed by its exit code if not 0."""
        printed, code = "", 0
        if command.startswith("export "):
            name, _, value = command.removeprefix("export ").partition("=")
            self._environ[name] = value
        elif command.endswith(" &"):
            printed = self._start_job(command.removesuffix(" &"))
        elif command == "kill $!":
            self.stop_job()
        elif command == "kill -9 PID":
            self._crash_leader()
        elif command.startswith("etcdctl get ") and not shutil.which("etcdctl"):
            printed = self._etcdctl_get(command.removeprefix("etcdctl get "))
        elif command.startswith("kvorum ") and not _NEEDS_A_SHELL.search(command):
            in_process = CommandLine(self._environ["KVORUM_ENDPOINT"])  # saves the start-up time
            printed, code = in_process.shown(*shlex.split(command)[1:])
        else:
            quiet = command.replace("curl ", "curl -sS ")  # no progress meter
            environ = {**self._environ, "ETCDCTL_ENDPOINTS": self._etcd_address}
            printed, code = run_in_shell(quiet, environ)
        return printed.rstrip("\n") + (f"\n[{code}]" if code else "")

    def _start_job(self, command: str) -> str:
        """Start the application, and return what it has printed when the cluster knows of it."""
        output = Path("job.out")
        with output.open("wb") as file:
            job = self.job = subprocess.Popen(
                shlex.split(command), env=self._environ, stdout=file, stderr=file
            )

        def has_started() -> bool:
            assert job.poll() is None, f"{command} has exited"
            groups = self._cluster[1].request("GET", "/mirrors").json()["groups"]
            is_in_force = any(group["counts"].get("inForce") for group in groups)
            return is_in_force and output.read_text().endswith("\n")

        eventually(f"{command} has started", has_started, within_s=COMMAND_S)
        return output.read_text()

    def stop_job(self) -> None:
        assert self.job is not None, "no program is running"
        self.job.terminate()
        self.job.wait(COMMAND_S)
        self.job = None

    def start_all_nodes(self) -> None:
        self._cluster[4].start()
        self._cluster[5].start()

        def are_listed() -> bool:
            return not self._cluster[1].request("GET", "/mirrors").json()["silentMembers"]

        eventually("all members list their instances", are_listed)

    def _crash_leader(self) -> None:
        """Start a fourth node first, since three of five have no node to spare."""
        self._cluster[4].start()
        self._cluster.kill(self._cluster.leader())

    def _etcdctl_get(self, key: str) -> str:
        """Return what `etcdctl get` prints, through the JSON gateway, since CI has no etcdctl."""
        request = {"key": b64encode(key.encode()).decode()}
        url = f"http://{self._etcd_address}/v3/kv/range"
        (pair,) = httpx.post(url, json=request, trust_env=False).json()["kvs"]
        return "".join(f"{b64decode(pair[field]).decode()}\n" for field in ("key", "value"))


@pytest.fixture
def reader(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Reader]:
    """`make cluster` and `kvorum dev` serve the etcd API, which decides the first revision."""
    monkeypatch.chdir(tmp_path)
    etcd_address = f"localhost:{free_port()}"
    with three_of_five(tmp_path, ETCD_ADDRESS=etcd_address) as cluster:
        reader = Reader(cluster, etcd_address)
        yield reader
        if reader.job:
            reader.stop_job()


def test_a_reader_can_follow_the_readme(reader: Reader) -> None:
    reader.start_all_nodes()  # as `make cluster` does
    Path("examples").symlink_to(ROOT / "examples")
    reader.follow((ROOT / "README.md").read_text(encoding="utf-8"))
    assert json.loads(Path("shop.json").read_bytes()) == {"rate": 60}


def test_a_reader_can_follow_the_tutorial(reader: Reader) -> None:
    reader.follow((ROOT / "docs/getting-started/tutorial.md").read_text(encoding="utf-8"))
    assert reader.job is None, "the page leaves a program running"
