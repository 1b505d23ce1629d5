"""The manual's three-machine installation as local processes, and a root shell on each machine.

Settings come from deploy/systemd/node.env, and commands from the manual's pages. Only host names,
ports and system directories are rewritten, and `systemctl` controls the machine's process.
"""

import os
import re
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import textwrap
from contextlib import suppress
from pathlib import Path

from dotenv import dotenv_values

from kvorum.client import Client
from tests.support.processes.nodes import NodeGroup, NodeProcess
from tests.support.processes.ports import free_port
from tests.support.wait import eventually

ROOT = Path(__file__).resolve().parents[3]
NUMBERS = (1, 2, 3, 4)
"""The last machine is a spare."""
COMMAND_S = 90.0

_BLOCK = re.compile(r"^ *```sh\n(.*?)^ *```", re.DOTALL | re.MULTILINE)
_ANY_BLOCK = re.compile(r"^ *```.*?^ *```", re.DOTALL | re.MULTILINE)
_SYSTEM_DIRECTORY = re.compile(r"/(?:etc|var/(?:lib|log|backups))/kvorum")


class Page:
    """A page of the manual, or one of its sections."""

    def __init__(self, name: str, section: str = "") -> None:
        self.text = (ROOT / "docs" / f"{name}.md").read_text(encoding="utf-8")
        if section:
            _, level, rest = re.split(rf"^(#+) {section}\n", self.text, flags=re.MULTILINE)
            self.text = re.split(rf"^#{{2,{len(level)}}} ", rest, flags=re.MULTILINE)[0]

    @property
    def blocks(self) -> list[str]:
        return [textwrap.dedent(block) for block in _BLOCK.findall(self.text)]

    def command(self, containing: str) -> str:
        """Return the first shell block, or else inline command, that contains a text."""
        inline = re.findall(r"`([^`]+)`", _ANY_BLOCK.sub("", self.text))
        found = [each for each in (*self.blocks, *inline) if containing in each]
        assert found, f"the page has no command with {containing!r}"
        return found[0]


class Shell:
    """A working directory in which the manual's commands run."""

    def __init__(self, directory: Path, site: Site) -> None:
        self.directory = directory
        self._site = site

    def __call__(self, script: str, *, codes: tuple[int, ...] = (0,)) -> str:
        """Run a script and return its output. Each command must exit with one of ``codes``."""
        ours, theirs = socket.socketpair()
        prelude = f"""
            trap 'code=$?; [[ " {" ".join(map(str, codes))} " = *" $code "* ]] || exit $code' ERR
            systemctl() {{ echo "$@" >&{theirs.fileno()}; read -r -u {theirs.fileno()}; }}
        """
        path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        with ours, theirs, tempfile.TemporaryFile("w+") as output:
            process = subprocess.Popen(
                ["bash", "-c", prelude + self.localized(f"{self.set_up()}\n{script}")],
                cwd=self.directory,
                env={"PATH": path, "HOME": str(self.directory), "LANG": "C.UTF-8"},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                pass_fds=[theirs.fileno()],
                start_new_session=True,
            )
            theirs.close()
            try:
                self._serve_systemctl(ours)
                process.wait(COMMAND_S)
            finally:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                process.wait()
                output.seek(0)
                print(f"$ {script}\n{(printed := output.read())}")
        assert process.returncode in codes, (
            f"{script}\nexited with {process.returncode}:\n{printed}"
        )
        return printed

    def _serve_systemctl(self, connection: socket.socket) -> None:
        connection.settimeout(COMMAND_S)
        with connection.makefile() as calls:
            for call in calls:
                self.systemctl(*call.split())
                connection.sendall(b"\n")

    def systemctl(self, *words: str) -> None:
        raise AssertionError(f"no node runs here: systemctl {words}")

    def set_up(self) -> str:
        """Return the variables of the installation guide's last step."""
        block = Page("getting-started/install").command("export KVORUM_ENDPOINT")
        return "\n".join(line for line in block.splitlines() if line.startswith("export "))

    def localized(self, text: str) -> str:
        return self._site.localized(text)


class Machine(Shell):
    """A machine with a node, whose shell is set up as the runbooks say."""

    def __init__(self, number: int, node: NodeProcess, site: Site) -> None:
        super().__init__(node.directory, site)
        self.name = f"node{number}"
        self.node = node
        self.environ: dict[str, str] = {}  # for the node, beside its settings
        self.ports = {port: free_port() for port in ("8001", "8081", "2379")}
        self.host = f"127.0.0.1{number}"
        self.data = self.directory / "var/lib/kvorum"
        self.env_file = self.directory / "etc/kvorum/node.env"
        self.users = self.env_file.with_name("users")

    def set_up(self) -> str:
        return Page("runbooks/README", "Set up your shell").command("DATA_DIR")

    def localized(self, text: str) -> str:
        text = _SYSTEM_DIRECTORY.sub(lambda found: f"{self.directory}{found[0]}", text)
        for port, own in self.ports.items():
            text = re.sub(rf"(localhost|0\.0\.0\.0):{port}", rf"\1:{own}", text)
        return super().localized(text)

    def install(self, workstation: Path, settings: dict[str, str]) -> None:
        """Do steps 2 and 3 of the installation guide."""
        for name in ("/var/lib/kvorum", "/var/log/kvorum", "/var/backups/kvorum"):
            Path(self.localized(name)).mkdir(parents=True)
        self.env_file.parent.mkdir(parents=True)
        self.copy_certificate(workstation)
        shipped = (ROOT / "deploy/systemd/node.env").read_text(encoding="utf-8")
        self.env_file.write_text(self.localized(shipped))
        self.configure(SELF_ID=self.name, SELF_ADDRESS=self.localized(f"{self.name}:8001"))
        self.configure(**settings)
        self.node.tls = ssl.create_default_context(cafile=workstation / "certs/ca.crt")

    def copy_certificate(self, workstation: Path) -> None:
        (tls := self.env_file.with_name("tls")).mkdir(exist_ok=True)
        for name in ("tls.crt", "tls.key", "ca.crt"):
            shutil.copy(workstation / "certs" / name, tls)

    def configure(self, **changes: str) -> None:
        values = dotenv_values(self.env_file) | changes
        self.env_file.write_text("".join(f"{name}={value}\n" for name, value in values.items()))

    def start(self) -> None:
        settings = {name: value or "" for name, value in dotenv_values(self.env_file).items()}
        self.data.mkdir(exist_ok=True)  # StateDirectory= of the unit
        self.node.environ = settings | {"REST_ADDRESS": f"localhost:{self.ports['8081']}"}
        self.node.environ |= self.environ
        self.node.launch(REST_ADDRESS=settings["REST_ADDRESS"])

    def kill(self) -> None:
        self.node.stop(signal.SIGKILL)

    def systemctl(self, *words: str) -> None:
        verb = words[0]
        assert verb in {"start", "stop", "restart", "reload", "enable"}, words
        if verb == "reload":
            self.node.process.send_signal(signal.SIGHUP)
        if verb in {"stop", "restart"} and self.node.is_started:
            self.node.stop()
        if verb in {"start", "restart", "enable"}:
            self.start()


class Site(NodeGroup):
    """A workstation, three machines and a spare."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.machines = [Machine(number, self.add(number, {}), self) for number in NUMBERS]
        *self.founders, self.spare = self.machines
        self.workstation = Shell(directory, self)

    def localized(self, text: str) -> str:
        """Replace the machines' host names, where they are used as such, and their ports."""
        for machine in self.machines:
            for port, own in machine.ports.items():
                text = text.replace(f"{machine.name}:{port}", f"{machine.host}:{own}")
            text = re.sub(rf"(--host \S*){machine.name}", rf"\g<1>{machine.host}", text)
        return text

    def install(self, **settings: str) -> None:
        """Start the cluster, and store a key that :meth:`await_recovery` expects."""
        self.workstation(Page("getting-started/install").command("kvorum certs"))
        for machine in self.founders:
            machine.install(self.workstation.directory, settings)
            shutil.copytree(self.workstation.directory / "users", machine.users)
            machine.start()
        self.await_ready((1, 2, 3))
        with self.client() as client:
            client.put("kept", "through everything")
        for machine in self.founders:
            shutil.rmtree(machine.users)

    def client(self, *machines: Machine) -> Client:
        """Connect as root, as an application would."""
        files = self.workstation.directory
        return Client(
            [machine.node.url for machine in machines or self.running],
            ca_file=files / "certs/ca.crt",
            user="root",
            password=(files / "users/root").read_text().strip(),
        )

    def with_password(self, command: str, user: str) -> str:
        """Supply the password for which a curl command would prompt."""
        return command.replace(f"-u {user}", f"-u {user}:$(cat {self._directory}/users/{user})")

    @property
    def running(self) -> list[Machine]:
        return [machine for machine in self.machines if machine.node.is_started]

    def by_role(self) -> list[Machine]:
        """Return the running machines, the leader first."""
        with self.client() as client:
            leader = eventually("a leader is known", lambda: client.cluster.status()[0].leader_id)
        return sorted(self.running, key=lambda machine: machine.name != leader)

    def await_recovery(self, voters: int = 3) -> None:
        """Wait until all voters are healthy, and check that each has the data and takes writes."""
        assert len(self.running) == voters
        for machine in self.running:
            machine.node.await_ready()
            with self.client(machine) as client:
                assert client.value("kept") == "through everything"
                client.put("recovered", machine.name)
        healthy = f"{voters} of {voters} voters healthy"
        eventually(healthy, lambda: healthy in self.running[0]("kvorum status", codes=(0, 4, 5)))
