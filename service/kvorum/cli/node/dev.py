"""The `kvorum dev` command, which runs a local cluster as child processes.

It finds or generates one env file per node, checks that the ports are free, and starts each node
with its own log file. A supervisor reports leader changes and exits, and stops all nodes on Ctrl-C.
"""

import asyncio
import errno
import os
import secrets
import shutil
import signal
import sys
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple, Unpack

from msgspec.structs import replace

from kvorum.cli.credentials import first_line
from kvorum.cli.output import counted
from kvorum.cli.parsers.node import DevArguments
from kvorum.cli.session import reports_errors
from kvorum.cli.stdio import Console, Exit
from kvorum.client import AsyncClient
from kvorum.client.aio.runtime import wait_for
from kvorum.client.environment import ClientOptions
from kvorum.client.model import NodeStatus
from kvorum.errors import ConfigurationError, StartError
from kvorum.net.listen import bind
from kvorum.settings import Settings, load_settings
from kvorum.util.addresses import ADMIN_SOCKET, rest_url, socket_path, split_address
from kvorum.util.directory_lock import locked_directory
from kvorum.util.shell import shell_line
lazy from kvorum.cli.auth.certs import LOCAL, make_node

# --- Node configuration ----------------------------------------------------------------------


class NodePlan(NamedTuple):
    """How to start one node. Relative paths in its settings are resolved against ``directory``."""

    settings: Settings
    env_file: Path
    command: tuple[str, ...]
    directory: Path
    added_etcd_address: str = ""
    """The ETCD_ADDRESS that `kvorum dev` chose, because the node's settings have none."""
    forms_with_majority: bool = False
    """Whether WAIT_FOR_ALL_NODES is turned off, because `kvorum dev` starts only a majority."""

    @property
    def added_environ(self) -> dict[str, str]:
        added = {"ETCD_ADDRESS": self.added_etcd_address} if self.added_etcd_address else {}
        return added | ({"WAIT_FOR_ALL_NODES": "false"} if self.forms_with_majority else {})

    @property
    def etcd_address(self) -> str:
        return self.settings.etcd_address or self.added_etcd_address

    @property
    def name(self) -> str:
        return self.settings.self_id

    @property
    def url(self) -> str:
        """The URL of the node's REST API."""
        return rest_url(self.settings.rest_address, by_tls=self.settings.tls_mode == "required")

    @property
    def ca_file(self) -> Path | None:
        """The CA file that `kvorum certs` wrote next to the node's certificate, if any."""
        certificate = self.settings.tls_cert_file
        beside = certificate and certificate.with_name("ca.crt")
        return beside if beside and beside.is_file() else None

    @property
    def password_file(self) -> Path | None:
        """The file with root's password, if the cluster was created with --users."""
        users = self.settings.auth_setup_dir
        return users / "root" if users and (users / "root").is_file() else None

    @property
    def socket_file(self) -> Path:
        return self.directory / self.settings.data_dir / ADMIN_SOCKET

    @property
    def log_file(self) -> Path:
        data_dir = self.directory / self.settings.data_dir
        return data_dir.with_name(f"{data_dir.name}.log")

    @property
    def restart_command(self) -> str:
        """The shell command that starts this node manually, from any directory."""
        # A shell takes NAME=VALUE for an assignment only if the name is not quoted.
        variables = [f"{name}={shell_line([value])}" for name, value in self.added_environ.items()]
        serve = ("kvorum", "serve", "--env-file", str(self.env_file))
        return " ".join([*variables, shell_line(self.command if len(self.command) == 1 else serve)])


def find_env_files(directory: Path) -> list[Path]:
    """Return the files 1.env, 2.env, ... of a directory in numeric order."""
    found = [path for path in directory.glob("*.env") if path.stem.isdecimal()]
    if not found:
        raise ConfigurationError(
            f"no env files (1.env, 2.env, ...) in {directory}. Create a cluster with `kvorum dev "
            "3`, pass --env-file FILE, or change to the directory that has them"
        )
    return sorted(found, key=lambda path: int(path.stem))


def plan_nodes(env_files: Sequence[Path], environ: Mapping[str, str]) -> list[NodePlan]:
    """Load each node's settings. Raise ConfigurationError if they are invalid or conflict."""
    paths = [path.absolute() for path in env_files]
    nodes = [_plan(path, load_settings(path, environ)) for path in paths]
    for variable in ("SELF_ID", "SELF_ADDRESS", "REST_ADDRESS", "ETCD_ADDRESS"):
        counts = Counter(getattr(node.settings, variable.lower()) for node in nodes)
        if repeated := sorted(value for value, count in counts.items() if value and count > 1):
            raise ConfigurationError(
                f"{variable} {', '.join(repeated)} is used by more than one node, but must be "
                "unique (an environment variable overrides every env file)"
            )
    return [node._replace(forms_with_majority=_must_not_wait(node, nodes)) for node in nodes]


def _must_not_wait(node: NodePlan, nodes: Sequence[NodePlan]) -> bool:
    """Return whether only a majority is started, and the user has not set WAIT_FOR_ALL_NODES."""
    settings = node.settings
    started = sum(other.settings.self_address in settings.members for other in nodes)
    is_chosen = "wait_for_all_nodes" in settings.model_fields_set
    return not is_chosen and len(settings.members) / 2 < started < len(settings.members)


def _plan(env_file: Path, settings: Settings) -> NodePlan:
    script = env_file.with_name(f"run{env_file.stem}.sh")
    here = (sys.executable, "-m", "kvorum.cli.main", "serve", "--env-file", str(env_file))
    command = (str(script),) if script.is_file() else here
    return NodePlan(settings, env_file, command, env_file.parent)


_FIRST_ADDED_ETCD_PORT = 23791
"""Not 2379, so that the same commands work beside a real etcd, and never write to it."""


def with_etcd_api(
    nodes: Sequence[NodePlan],
    is_taken: Callable[[str], bool],
    report: Callable[[str], None] = lambda _: None,
) -> list[NodePlan]:
    """Give a free etcd port to each node that does not set ETCD_ADDRESS, not even to ""."""
    configured = {split_address(address)[1] for node in nodes for _, address in _listeners(node)}
    lacking = [node for node in nodes if "etcd_address" not in node.settings.model_fields_set]

    def is_unavailable(address: str) -> bool:
        return split_address(address)[1] in configured or is_taken(address)

    free = iter(
        _free_addresses("etcd", _FIRST_ADDED_ETCD_PORT, len(lacking), is_unavailable, report)
    )
    return [
        node._replace(added_etcd_address=next(free)) if node in lacking else node for node in nodes
    ]


def nearby(path: Path) -> Path:
    """Return a path relative to the working directory if it is inside it."""
    here = Path.cwd()
    return path.relative_to(here) if path.is_relative_to(here) else path


# --- Child processes -------------------------------------------------------------------------

TAIL_LINES = 5
TAIL_BYTES = 4096


@dataclass
class Child:
    """A running node process.

    It has its own process group, so Ctrl-C in the terminal reaches only the supervisor, and the
    supervisor's signals reach everything that a start script has spawned.
    """

    plan: NodePlan
    process: asyncio.subprocess.Process
    was_signalled: bool = False

    @classmethod
    async def start(cls, plan: NodePlan, environ: Mapping[str, str]) -> Child:
        """Start a node. The log of its previous run is renamed to ``.log.old``."""
        log_file = plan.log_file
        log_file.parent.mkdir(parents=True, exist_ok=True)
        with suppress(FileNotFoundError):
            log_file.replace(log_file.with_name(f"{log_file.name}.old"))
        with log_file.open("ab") as log:
            process = await asyncio.create_subprocess_exec(
                *plan.command,
                cwd=plan.directory,
                env={**environ, **plan.added_environ},
                stdin=asyncio.subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        return cls(plan, process)

    @property
    def is_running(self) -> bool:
        return self.process.returncode is None

    def send(self, number: signal.Signals) -> None:
        """Send a signal to the node's process group if it is still running."""
        if not self.is_running:
            return
        self.was_signalled = True
        with suppress(ProcessLookupError):  # it has exited, but asyncio has not noticed yet
            os.killpg(self.process.pid, number)

    def exit_description(self) -> str:
        code = self.process.returncode or 0
        if code < 0:
            return f"was killed by {signal.Signals(-code).name}"
        return f"exited with code {code}"


def tail(path: Path) -> list[str]:
    """Return the last lines of a log file."""
    with path.open("rb") as file:
        file.seek(max(0, path.stat().st_size - TAIL_BYTES))
        return file.read().decode(errors="replace").splitlines()[-TAIL_LINES:]


# --- Generated clusters ----------------------------------------------------------------------
#
# A member must keep its address and data between runs, so the generated settings are written to env
# files, where they can also be edited.

DIRECTORY = Path("kvorum-dev")

_FIRST_PORTS = {"peer": 8001, "REST": 8081, "etcd": 2379}
_STEP, _ATTEMPTS = 100, 50

_ENV_FILE = """\
# Node {number} of {size}, created by `kvorum dev {size}`. `kvorum variables` lists all settings.
SELF_ADDRESS={own.peer}
SELF_ID=Node-{number}
OTHER_NODES={others}
REST_ADDRESS={own.rest}
ETCD_ADDRESS={own.etcd}
"""
_TLS = """\
TLS_CERT_FILE=tls.crt
TLS_KEY_FILE=tls.key
PEER_TLS_CERT_FILE=tls.crt
PEER_TLS_KEY_FILE=tls.key
PEER_TLS_CA_FILE=ca.crt
"""
_USERS = "AUTH_SETUP_DIR=users\n"
_UNFINISHED = ".unfinished"
_DAYS = 365


class _Addresses(NamedTuple):
    peer: str
    rest: str
    etcd: str


def generated_files(
    directory: Path,
    size: int,
    is_taken: Callable[[str], bool],
    *,
    by_tls: bool = False,
    has_users: bool = False,
    report: Callable[[str], None] = lambda _: None,
) -> tuple[list[Path], bool]:
    """Return the env files for a cluster of ``size`` nodes, and whether they were just created.

    Existing files are reused. New ones use the default ports, or others if those are taken, which
    is passed to ``report``. ``by_tls`` adds certificates. ``has_users`` enables authentication,
    with root's password in ``users/root``. Raises ConfigurationError.
    """
    try:
        with suppress(FileExistsError):  # If it is a file, the next step says so.
            directory.parent.mkdir(parents=True)
        with locked_directory(directory.parent):  # Another `kvorum dev` may be creating it.
            if directory.exists() and not _is_empty(directory):
                return _present(directory, size, by_tls=by_tls, has_users=has_users), False
            by_kind = (
                _free_addresses(kind, port, size, is_taken, report)
                for kind, port in _FIRST_PORTS.items()
            )
            addresses = [_Addresses(*own) for own in zip(*by_kind, strict=True)]
            _generate(directory, addresses, by_tls=by_tls, has_users=has_users)
    except OSError as error:
        raise ConfigurationError(f"{directory} cannot be created: {error.strerror}") from error
    return find_env_files(directory), True


def _generate(
    directory: Path, addresses: Sequence[_Addresses], *, by_tls: bool, has_users: bool
) -> None:
    """Write the files to a subdirectory first, so that an interrupted run leaves no cluster."""
    unfinished = directory / _UNFINISHED
    shutil.rmtree(unfinished, ignore_errors=True)
    unfinished.mkdir(parents=True)
    for number, own in enumerate(addresses, 1):
        others = ",".join(other.peer for other in addresses if other != own)
        text = _ENV_FILE.format(number=number, size=len(addresses), own=own, others=others)
        with (unfinished / f"{number}.env").open("w", encoding="utf-8") as file:
            file.write(text + (_TLS if by_tls else "") + (_USERS if has_users else ""))
            file.flush()
            os.fsync(file.fileno())
    if by_tls:
        make_node(unfinished, LOCAL, _DAYS)
    if has_users:
        password = unfinished / "users" / "root"
        password.parent.mkdir(0o700)
        password.touch(0o600)
        password.write_text(f"{secrets.token_urlsafe(12)}\n", encoding="utf-8")
    for made in sorted(unfinished.iterdir(), reverse=True):  # move the numbered env files last
        made.replace(directory / made.name)
    unfinished.rmdir()


def _is_empty(directory: Path) -> bool:
    """Return whether a directory is empty, apart from the leftovers of a crashed run."""
    return directory.is_dir() and all(entry.name == _UNFINISHED for entry in directory.iterdir())


def _present(directory: Path, size: int, *, by_tls: bool, has_users: bool) -> list[Path]:
    files = find_env_files(directory)
    if len(files) != size:
        raise ConfigurationError(
            f"{directory} already has a {len(files)}-node cluster. Start it with `kvorum dev "
            f"{len(files)}`, choose another directory with --dir, or delete this one and its data"
        )
    if by_tls and not (directory / "tls.crt").exists():
        raise ConfigurationError(
            f"{directory} already has a cluster without certificates; choose another directory "
            "with --dir"
        )
    if has_users and not (directory / "users").exists():
        raise ConfigurationError(
            f"{directory} already has a cluster without users; choose another directory with "
            "--dir, or add users with `kvorum user add`"
        )
    return files


def _free_addresses(
    kind: str,
    usual_port: int,
    size: int,
    is_taken: Callable[[str], bool],
    report: Callable[[str], None],
) -> list[str]:
    """Return consecutive free addresses for one kind of port, and report a move."""
    taken: list[int] = []
    for attempt in range(_ATTEMPTS):
        first = usual_port + attempt * _STEP
        addresses = {port: f"localhost:{port}" for port in range(first, first + size)}
        if in_use := [port for port, address in addresses.items() if is_taken(address)]:
            taken += in_use
            continue
        if taken:
            report(f"port {taken[0]} is in use, so the {kind} ports start at {first}")
        return list(addresses.values())
    raise ConfigurationError(f"no ports are free for {size} nodes; `ss -ltn` shows those in use")


# --- Port checks -----------------------------------------------------------------------------
#
# Checking before the start gives one clear error instead of a failure in each node's log.


def ports_in_use(nodes: Sequence[NodePlan]) -> list[str]:
    """Return a message for each configured address that is already in use."""
    return [
        f"port {split_address(address)[1]} is in use ({variable} of {node.env_file.name})"
        for node in nodes
        for variable, address in _listeners(node)
        if is_taken(address)
    ]


def ports_of(nodes: Sequence[NodePlan]) -> str:
    """Describe the ports on which the nodes listen, such as "REST 8081, 8082; peer 8001, 8002"."""
    by_kind = {
        "REST": [node.settings.rest_address for node in nodes],
        "etcd": [node.etcd_address for node in nodes if node.etcd_address],
        "peer": [node.settings.listen_address for node in nodes],
    }
    return "; ".join(
        f"{kind} {', '.join(str(split_address(address)[1]) for address in addresses)}"
        for kind, addresses in by_kind.items()
        if addresses
    )


def _listeners(node: NodePlan) -> Iterator[tuple[str, str]]:
    listen = node.settings.listen_address
    yield ("SELF_ADDRESS" if listen == node.settings.self_address else "LISTEN_ADDRESS"), listen
    yield "REST_ADDRESS", node.settings.rest_address
    if node.settings.etcd_address:
        yield "ETCD_ADDRESS", node.settings.etcd_address


def is_taken(address: str) -> bool:
    """Return whether binding an address fails with EADDRINUSE. The node reports other errors."""
    try:
        for bound in bind(*split_address(address)):
            bound.close()
    except StartError as error:
        return getattr(error.__cause__, "errno", None) == errno.EADDRINUSE
    return False


# --- Finding the leader ----------------------------------------------------------------------

STATUS_TIMEOUT_S = 1.0


class Leadership:
    """A poller that asks the local nodes which of them is the leader.

    It prefers a node's admin socket, which exists once the cluster has users and works after
    password changes. Without the socket, it uses the REST port with root's initial password.
    """

    def __init__(self, nodes: Sequence[NodePlan], stack: AsyncExitStack) -> None:
        self._nodes = nodes
        self._clients: dict[tuple[str, bool], AsyncClient] = {}
        self._stack = stack  # closes the clients

    async def latest(self) -> tuple[int, str] | None:
        """Return the highest term with a known leader and that leader's name, or None.

        Nodes that do not respond are ignored, because they may be starting or stopped.
        """
        statuses = await asyncio.gather(*map(self._status, self._nodes))
        known = [(node.info["currentTerm"], node.leader_id) for node in statuses if node.leader_id]
        return max(known, default=None)

    async def _status(self, node: NodePlan) -> NodeStatus:
        by_socket = os.access(node.socket_file, os.W_OK)
        client = self._clients.get((node.name, by_socket))
        if client is None:
            client = _client(node, by_socket=by_socket)
            self._clients[node.name, by_socket] = await self._stack.enter_async_context(client)
        (status,) = await client.cluster.status(timeout_s=STATUS_TIMEOUT_S)
        return status


class _StatusClient(AsyncClient):
    """A client that gives up after one attempt, since its node may be starting or stopped."""

    def __init__(self, **options: Unpack[ClientOptions]) -> None:
        super().__init__(**options)
        self._executor.limits = replace(self._executor.limits, one_round=True)


def _client(node: NodePlan, *, by_socket: bool) -> AsyncClient:
    if by_socket:  # the admin socket never uses TLS
        return _StatusClient(socket_file=socket_path(node.socket_file))
    file = node.password_file
    root = ClientOptions(user="root", password=first_line(file)) if file else ClientOptions()
    return _StatusClient(**root | ClientOptions(endpoints=[node.url], ca_file=node.ca_file))


# --- Welcome message -------------------------------------------------------------------------

_JSON = "-H 'Content-Type: application/json'"


def welcome(children: Sequence[Child], leader: str) -> str:
    """Return the banner of `kvorum dev`, with example commands for the running cluster."""
    first, other = (children[number % len(children)].plan.url for number in (0, 1))
    plan = children[0].plan
    every = shell_line([",".join(child.plan.url for child in children)])
    ca_file = _typed(plan.ca_file) if first.startswith("https:") else ""
    curl = f"curl --cacert {ca_file}" if ca_file else "curl"
    password = _typed(plan.password_file)
    if password:
        curl += f' -u "root:$(cat {password})"'
    logs = _typed(plan.log_file.parent)
    path = f'    export PATH="{Path(sys.executable).parent}:$PATH"'
    lines = [
        "",
        "  To use `kvorum put`, `get` and other commands, run this in another terminal:",
        *([] if shutil.which("kvorum") else [path]),  # it is not on PATH in a source checkout
        f"    export KVORUM_ENDPOINT={every}",
        *([f"    export KVORUM_CACERT={ca_file}"] if ca_file else []),
        *([f"    export KVORUM_USER=root KVORUM_PASSWORD_FILE={password}"] if password else []),
        "",
        "  Write through one node and read through another:",
        f'    {curl} -X POST {first}/key/greeting {_JSON} -d \'{{"value": "hello"}}\'',
        f"    {curl} {other}/key/greeting",
        "",
        f"  Web console:       {first}/console/",
        f"  API docs:          {first}/swagger/index.html",
        f"  Cluster health:    kvorum status --endpoint {every}",
        f"  Metrics:           {curl} {first}/metrics",
        f"  Logs:              tail -f {logs}/*.log",
    ]
    if served := ",".join(filter(None, (child.plan.etcd_address for child in children))):
        trusted = f" ETCDCTL_CACERT={etcd_ca}" if (etcd_ca := _typed(plan.ca_file)) else ""
        user = f' ETCDCTL_USER="root:$(cat {password})"' if password else ""
        lines.append(f"  etcd clients:      export ETCDCTL_ENDPOINTS={served}{trusted}{user}")
    for child in children:
        if child.plan.name == leader and len(children) > 1:
            lines.append(f"  Crash the leader:  kill -9 {child.process.pid}")
            lines.append(f"  Restart it:        {child.plan.restart_command}")
    return "\n".join([*lines, "", "  Press Ctrl-C to stop all nodes. Their data is kept.", ""])


def _typed(path: Path | None) -> str:
    """Quote a path for the shell, or return "" for None."""
    return shell_line([str(path)]) if path else ""


# --- Supervisor ------------------------------------------------------------------------------

POLL_S = 0.2
LEADER_WAIT_S = 30.0
STOP_TIMEOUT_S = 10.0
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


class Supervisor:
    """The owner of the node processes. It starts them, reports events, and stops them."""

    def __init__(
        self, nodes: Sequence[NodePlan], environ: Mapping[str, str], console: Console
    ) -> None:
        self._nodes = nodes
        self._environ = environ
        self._console = console
        self._children: list[Child] = []
        self._stop = asyncio.Event()
        self._failed = False
        self._leader: tuple[int, str] | None = None
        """The term and name of the last reported leader."""

    async def run(self) -> int:
        """Run until all nodes have exited. Return 0 after a stop signal, or 1 if they failed."""
        self._handle_signals()
        names = ", ".join(node.name for node in self._nodes)
        self._say(f"starting {names}; waiting for a leader")
        try:
            async with asyncio.TaskGroup() as tasks:
                for child in await self._start_children():
                    tasks.create_task(self._watch(child))
                tasks.create_task(self._follow_leadership())
                await self._stop.wait()
                await self._stop_children()
        finally:
            self._signal_children(signal.SIGKILL)  # no node may outlive this process
        self._say("all nodes have stopped")
        return 1 if self._failed else 0

    async def _start_children(self) -> Sequence[Child]:
        for node in self._nodes:
            try:
                self._children.append(await Child.start(node, self._environ))
            except OSError as error:
                self._fail(f"{node.name} cannot be started: {error}")
                break
        return self._children

    def _fail(self, reason: str) -> None:
        self._say(reason)
        self._failed = True
        self._stop.set()

    def _handle_signals(self) -> None:
        loop = asyncio.get_running_loop()
        is_to_outlive_terminal = signal.getsignal(signal.SIGHUP) == signal.SIG_IGN  # nohup
        for number in STOP_SIGNALS:
            if number != signal.SIGHUP or not is_to_outlive_terminal:
                loop.add_signal_handler(number, self._on_stop_signal)

    def _on_stop_signal(self) -> None:
        """Stop the nodes gracefully on the first signal, and kill them on the second."""
        if self._stop.is_set():
            self._signal_children(signal.SIGKILL)
        self._stop.set()

    async def _watch(self, child: Child) -> None:
        await child.process.wait()
        if child.was_signalled:
            return
        running = sum(other.is_running for other in self._children)
        summary = f"{running} of {len(self._nodes)} nodes are running"
        self._say(f"{child.plan.name} {child.exit_description()}; {summary}")
        for line in tail(child.plan.log_file):
            self._say(f"  {child.plan.name} | {line}")
        self._say(f"  log file: {nearby(child.plan.log_file)}")
        self._say(f"  restart it with: {child.plan.restart_command}")
        majority = len(self._nodes[0].settings.members) // 2 + 1  # some may run on other machines
        hopeless = self._leader is None and running < majority
        if (hopeless or not running) and not self._stop.is_set():
            self._fail(f"{majority} nodes are needed for a leader; giving up")

    async def _follow_leadership(self) -> None:
        """Poll the nodes and report each change of leader."""
        loop = asyncio.get_running_loop()
        started_s = loop.time()
        complained = False
        async with AsyncExitStack() as stack:
            leadership = Leadership(self._nodes, stack)
            while not await wait_for(self._stop, POLL_S):
                leader = await leadership.latest()
                if self._stop.is_set():
                    return
                if leader is not None and leader != self._leader:
                    self._report_leader(*leader)
                waited_s = loop.time() - started_s
                if self._leader is None and waited_s > LEADER_WAIT_S and not complained:
                    complained = True
                    logs = nearby(self._nodes[0].log_file.parent)
                    self._say(f"no leader after {waited_s:.0f} s; the logs are in {logs}")

    def _report_leader(self, term: int, leader: str) -> None:
        first, self._leader = self._leader is None, (term, leader)
        self._say(f"{leader} is the leader in term {term}")
        if first:
            self._console.log(welcome(self._children, leader))

    async def _stop_children(self) -> None:
        self._say("stopping")
        self._signal_children(signal.SIGTERM)
        try:
            async with asyncio.timeout(STOP_TIMEOUT_S):
                await asyncio.gather(*(child.process.wait() for child in self._children))
        except TimeoutError:
            slow = ", ".join(child.plan.name for child in self._children if child.is_running)
            self._say(f"{slow} did not stop within {STOP_TIMEOUT_S:.0f} s; sending SIGKILL")
            self._signal_children(signal.SIGKILL)

    def _signal_children(self, number: signal.Signals) -> None:
        for child in self._children:
            child.send(number)

    def _say(self, text: str) -> None:
        self._console.log(f"kvorum: {text}")


# --- The command -----------------------------------------------------------------------------


@reports_errors
def run_dev(arguments: DevArguments, console: Console) -> int:
    """Run a local cluster. Return 0 when stopped, 1 if it fails, or 2 for invalid settings."""

    def report(text: str) -> None:
        console.log(f"kvorum: {text}")

    nodes = plan_nodes(_env_files(arguments, report), os.environ)
    if busy := ports_in_use(nodes):
        console.warn("\n  ".join(["kvorum: the cluster cannot start:", *busy]))
        console.warn("Is another cluster running? `ss -ltnp` shows which process is using a port.")
        return Exit.FAILED
    nodes = with_etcd_api(nodes, is_taken, report)
    report(f"ports: {ports_of(nodes)}")
    # Developers read these logs directly, so default to the human-readable format.
    supervisor = Supervisor(nodes, {"LOG_FORMAT": "human", **os.environ}, console)
    return asyncio.run(supervisor.run())


def _env_files(arguments: DevArguments, report: Callable[[str], None]) -> Sequence[Path]:
    """Return the env files given as options, found in this directory, or generated for N nodes."""
    size, by_tls, has_users = arguments.size, arguments.tls, arguments.users
    if size is None:
        options = {"--tls": by_tls, "--users": has_users, "--dir DIR": arguments.dir}
        for option, given in options.items():
            if given:
                message = f"{option.split()[0]} requires a number of nodes: kvorum dev 3 {option}"
                raise ConfigurationError(message)
        return arguments.env_file or find_env_files(Path.cwd())
    if arguments.env_file:
        raise ConfigurationError("give either a number of nodes or env files, not both")
    directory = (arguments.dir or DIRECTORY).absolute()
    files, is_new = generated_files(
        directory, size, is_taken, by_tls=by_tls, has_users=has_users, report=report
    )
    if is_new:
        report(f"wrote {counted(size, 'env file')} to {nearby(directory)}")
    return files
