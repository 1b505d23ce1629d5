"""The commands of the guide "Configure a service" work, with real nginx and Node.js."""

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
from tests.support.examples import commands, fits, sections
from tests.support.net.nginx import nginx_program, temporary_paths
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port
from tests.support.wait import eventually

pytestmark = pytest.mark.deploy

BLOCKS = sections("docs/how-to/change-settings.md")
SERVER = """
const { NAME, PORT } = process.env;
require("node:http").createServer((_, response) => response.end(NAME)).listen(Number(PORT));
"""


def read(file: str) -> object:
    return Path(file).exists() and json.loads(Path(file).read_bytes())


class Reader:
    """A terminal in the current directory, whose programs end with the test."""

    def __init__(self, node: NodeProcess, stack: ExitStack) -> None:
        self._stack = stack
        self.kvorum = CommandLine(node.url)
        path = [Path.cwd() / "bin", Path(sys.executable).parent, os.environ["PATH"]]
        self.environ = {"PATH": ":".join(map(str, path)), **self.kvorum.environ}
        self._mirror_command = ""
        self._mirror: subprocess.Popen[bytes] | None = None

    def start(self, command: str, **variables: str) -> subprocess.Popen[bytes]:
        process = subprocess.Popen(["sh", "-c", f"exec {command}"], env=self.environ | variables)
        self._stack.enter_context(process)
        self._stack.callback(process.terminate)
        return process

    def follow(self, block: str) -> None:
        """Run a console block. `cat` writes a file, except for the mirror's, which it compares."""
        for command, expected in commands(block):
            line, _, target = command.partition(" > ")
            program, *words = shlex.split(line)
            if command == "cat shop.json":
                assert Path("shop.json").read_text("utf-8") == expected
            elif program == "cat":
                Path(words[0]).write_text(expected, "utf-8")
            elif program == "umask":
                continue  # It would outlast the test.
            elif program == "unset":
                for name in words:
                    del self.kvorum.environ[name]
            elif target:
                Path(target).write_bytes(self.kvorum(*words).raw)
            elif command.endswith(" &"):
                self._mirror_command = command.replace(" &", " 2> mirror.log")
                self.restart_mirror()
                assert fits(expected, Path("mirror.log").read_text("utf-8"))
            else:
                printed, code = self.kvorum.shown(*words)
                assert fits(expected, printed + (f"[{code}]" if code else "")), printed
                assert not code or expected.endswith(f"[{code}]\n"), printed

    def restart_mirror(self) -> None:
        """Start the guide's mirror in place of a running one, and wait until it is in force."""
        if self._mirror:
            self._mirror.terminate()
            self._mirror.wait()
        self._mirror = self.start(self._mirror_command)
        listed = partial(self.kvorum, "mirrors", "--token-file", "ops.token")
        row = f"…  {self._mirror.pid}  …  in force…"
        eventually("the mirror is in force", lambda: fits(row, listed().out))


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


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Reader]:
    """Yield a reader who acts as root on a secured node."""
    monkeypatch.chdir(tmp_path)
    Path("users").mkdir()
    Path("users/root").write_text("correct horse battery", "utf-8")
    with closing(NodeProcess(tmp_path)) as node, ExitStack() as stack:
        node.start(AUTH_SETUP_DIR=str(tmp_path / "users"))
        reader = Reader(node, stack)
        reader.kvorum.environ |= {"KVORUM_USER": "root", "KVORUM_PASSWORD_FILE": "users/root"}
        yield reader


def test_the_numbered_steps_and_a_required_key(root: Reader) -> None:
    steps = [blocks[-1] for heading, blocks in BLOCKS.items() if heading[0].isdigit()]
    for step in steps:
        root.follow(step)
    assert read("shop.json") == {"rate": 80, "checkout": False}
    check_the_other_imports(root.kvorum)
    add_a_required_key(root)


def deploy(cli: CommandLine, *options: str, code: int = 0, **settings: object) -> str:
    Path("settings.json").write_text(json.dumps({"rate": 80, "checkout": True} | settings))
    prefix = () if "--prefix" in options else ("--prefix", "shop/settings/")
    return cli("import", "settings.json", *prefix, "--flatten", *options, code=code).err


def check_the_other_imports(cli: CommandLine) -> None:
    ci = ("--token-file", "ci.token")
    assert "rejects this change" in deploy(cli, *ci, "--merge", "--dry-run", rate="many", code=1)
    offline = ("--merge", "--dry-run", "--schema", "schema.json")
    for reachable in (cli, CommandLine(f"http://localhost:{free_port()}")):
        deploy(reachable, *offline)
        assert "would be invalid" in deploy(reachable, *offline, rat=5, code=1)
    deploy(cli, *ci, "--replace", "--dry-run", "--exit-code", code=4)
    deploy(cli, *ci, "--replace", "--dry-run", "--exit-code", checkout=False)


def add_a_required_key(reader: Reader) -> None:
    add = partial(deploy, reader.kvorum, "--merge", "--token-file", "ci.token", currency="EUR")
    assert "currency does not match" in add(code=1)
    schema = json.loads(Path("schema.json").read_bytes())
    schema["properties"]["currency"] = {"type": "string"}
    Path("schema.json").write_text(json.dumps(schema))
    reader.restart_mirror()
    assert "in force on 1 of 1" in add()
    schema["required"].append("currency")
    Path("schema.json").write_text(json.dumps(schema))
    reader.restart_mirror()
    refused = reader.kvorum("del", "shop/settings/currency", "--token-file", "ops.token", code=1)
    assert "rejects this change" in refused.err


def test_a_change_reaches_only_the_canary(reader: Reader) -> None:
    deploy(reader.kvorum, "--merge")
    deploy(reader.kvorum, "--merge", "--prefix", "canary/", rate=500)
    for prefix, rate in {"canary/": 500, "shop/settings/": 80}.items():
        reader.kvorum("mirror", prefix, "shop.json", "--once")
        assert read("shop.json") == {"rate": rate, "checkout": True}


def test_the_units_write_the_file_and_reload_what_changed_during_a_restart(reader: Reader) -> None:
    units = re.sub(r"/etc/shop/|/var/lib/shop/|\\\n", "", "".join(BLOCKS["systemd"]))
    once, mirror = re.findall(
        r"^ExecStart\w*=(.*)", units.replace(" shop/settings/", " unit/"), re.MULTILINE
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
    drop_in, mirror = BLOCKS["systemd"]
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
    register, template, mirror = BLOCKS["nginx with registered upstreams"]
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
