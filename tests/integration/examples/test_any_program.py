"""The commands of the guide "Configure any program" work, with real nginx and Node.js."""

import json
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, closing, suppress
from functools import partial
from pathlib import Path

import httpx
import pytest

from tests.support.cli.command_line import CommandLine
from tests.support.examples import commands, fits
from tests.support.net.nginx import nginx_program, temporary_paths
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port
from tests.support.wait import eventually

pytestmark = pytest.mark.deploy

GUIDE = Path(__file__).resolve().parents[3] / "docs/how-to/configure-any-program.md"
SERVER = """
const { NAME, PORT } = process.env;
require("node:http").createServer((_, response) => response.end(NAME)).listen(Number(PORT));
"""


def blocks(heading: str) -> list[str]:
    section = GUIDE.read_text("utf-8").partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    return re.findall(r"^```\w+\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)


def read(file: str) -> object:
    return Path(file).exists() and json.loads(Path(file).read_bytes())


class Reader:
    """A terminal in the current directory, whose programs end with the test."""

    def __init__(self, node: NodeProcess, stack: ExitStack) -> None:
        self._node = node
        self._stack = stack
        self.kvorum = CommandLine(node.url)
        path = [Path.cwd() / "bin", Path(sys.executable).parent, os.environ["PATH"]]
        self.environ = {"PATH": ":".join(map(str, path)), **self.kvorum.environ}

    def start(self, command: str, **variables: str) -> subprocess.Popen[bytes]:
        process = subprocess.Popen(["sh", "-c", f"exec {command}"], env=self.environ | variables)
        self._stack.enter_context(process)
        self._stack.callback(process.terminate)
        return process

    def follow(self, block: str) -> None:
        """Run a console block. `cat` creates a file that does not exist."""
        for command, expected in commands(block):
            program, *words = shlex.split(command)
            if program == "cat" and not Path(words[0]).exists():
                Path(words[0]).write_text(expected, "utf-8")
            elif program == "cat":
                assert Path(words[0]).read_text("utf-8") == expected
            elif command.endswith(" &"):
                self.start(command.removesuffix(" &"))
                eventually("the mirror has started", partial(self._mirrors, *words[1:3]))
            else:
                printed, code = self.kvorum.shown(*words)
                assert fits(expected, printed + (f"[{code}]" if code else "")), printed
                assert not code or expected.endswith(f"[{code}]\n"), printed

    def _mirrors(self, prefix: str, file: str) -> bool:
        """Return whether a file exists, and its mirror checks writes."""
        listed = self._node.request("GET", f"/mirrors?prefix={prefix}").text
        return bool(read(file)) and '"checking"' in listed and '"inForce"' in listed


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    with closing(NodeProcess(tmp_path_factory.mktemp("node"))) as node:
        node.start()
        yield node


@pytest.fixture
def reader(node: NodeProcess, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Reader]:
    monkeypatch.chdir(tmp_path)
    with ExitStack() as stack:
        yield Reader(node, stack)


def test_a_json_file_and_a_second_prefix(reader: Reader) -> None:
    [first], [canary] = map(
        blocks, ("A JSON file with a schema", "Try a change on one instance first")
    )
    reader.follow(first)

    *to_canary, to_all = canary.split("$ ")
    reader.follow("$ ".join(to_canary))
    reader.kvorum("mirror", "canary/", "canary.json", "--schema", "schema.json", "--once")
    assert (read("canary.json"), read("shop.json")) == ({"rate": 500}, {"rate": 50})
    reader.follow(f"$ {to_all}")
    eventually("the others have the change", lambda: read("shop.json") == {"rate": 500})


def test_the_units_write_the_file_and_reload_what_changed_during_a_restart(reader: Reader) -> None:
    units = re.sub(r"/etc/shop/|/var/lib/shop/|\\\n", "", "".join(blocks("systemd")))
    once, mirror = re.findall(
        r"^ExecStart\w*=(.*)", units.replace(" shop/", " unit/"), re.MULTILINE
    )
    Path("schema.json").write_text("{}")
    install("sudo", 'echo "$*" > reloaded')
    assert reader.start(once).wait() == 1, "there are no settings yet"
    reader.kvorum("put", "unit/rate", "1")
    assert (reader.start(once).wait(), read("shop.json")) == (0, {"rate": 1})
    reader.kvorum("put", "unit/rate", "2")
    reader.start(mirror)
    eventually("the service is reloaded", Path("reloaded").exists)
    assert read("shop.json") == {"rate": 2}


def test_systemd_accepts_the_units(tmp_path: Path) -> None:
    drop_in, mirror = blocks("systemd")
    units = {"shop.service": f"{drop_in}ExecStart=true\n", "shop-settings.service": mirror}
    program = Path(sys.executable).with_name("kvorum")
    for name, text in units.items():
        (tmp_path / name).write_text(text.replace("=kvorum ", f"={program} "))
    command = ["systemd-analyze", "verify", "--recursive-errors=no", *tmp_path.iterdir()]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode, "shop" in done.stderr) == (0, False), done.stderr


def install(name: str, script: str) -> None:
    """Put a shell script on the reader's PATH."""
    Path("bin").mkdir(exist_ok=True)
    Path("bin", name).write_text(f"#!/bin/sh\n{script}\n")
    Path("bin", name).chmod(0o755)


def install_nginx(reader: Reader) -> None:
    """Start nginx without a site. The command `nginx` keeps all files in this directory."""
    here = Path.cwd()
    options = f"-e stderr -p {here} -c {here}/nginx.conf -g 'daemon off; pid nginx.pid;'"
    install("nginx", f'exec {nginx_program()} {options} "$@"')
    Path("nginx.conf").write_text("events {}\n")
    reader.start("nginx")
    eventually("nginx has started", Path("nginx.pid").exists)


def test_a_backend_leaves_nginx_without_a_failed_request(reader: Reader) -> None:
    register, template, mirror = blocks("nginx with registered upstreams")
    address = f"127.0.0.1:{free_port()}"
    # nginx would otherwise hide a failed request by repeating it on the other backend.
    local = f"http {{ access_log off; proxy_next_upstream off; {temporary_paths()}"
    template = template.replace("http {", local).replace("listen 80", f"listen {address}")
    Path("nginx.j2").write_text(template)
    Path("server.js").write_text(SERVER)
    install_nginx(reader)
    reader.start(mirror.replace("/etc/nginx/", ""))

    def start_backend(name: str) -> subprocess.Popen[bytes]:
        port = str(free_port())
        command = register.replace("10.0.0.7:3000", f"127.0.0.1:{port}").replace("/a ", f"/{name} ")
        return reader.start(command, NAME=name, PORT=port)

    def responses() -> set[str]:
        with httpx.Client(trust_env=False, timeout=60, headers={"Connection": "close"}) as client:
            return {client.get(f"http://{address}").raise_for_status().text for _ in range(2)}

    def has_both() -> bool:
        with suppress(httpx.HTTPError):
            return responses() == {"a", "b"}
        return False

    first, second = start_backend("a"), start_backend("b")
    eventually("nginx uses both backends", has_both)
    second.terminate()
    eventually("it has stopped", lambda: responses() and second.poll() is not None)
    assert responses() == {"a"}
    first.kill()  # This saves the wait for its drain.
