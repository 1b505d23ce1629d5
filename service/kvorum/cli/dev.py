"""One node as a child process: its own process group, its output in its log file."""

import asyncio
import errno
import os
import secrets
import shlex
import shutil
import signal
import socket
import sys
from argparse import Namespace
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack, suppress
from pathlib import Path
from shutil import rmtree
from typing import NamedTuple, Self, TextIO

from msgspec.structs import replace

from kvorum.addresses import OWNERS_SOCKET, rest_url, socket_path
from kvorum.cli.console import Console, Exit
from kvorum.cli.credentials import Credentials, first_line
from kvorum.client import AsyncClient
from kvorum.client.model import NodeStatus
from kvorum.errors import ConfigurationError
from kvorum.settings import Settings, load_settings, split_address

# --- plan:
# Which nodes to start, how, and where their log lines go.


class NodePlan(NamedTuple):
    """One node; ``directory`` is where relative paths of its settings begin."""

    settings: Settings
    env_file: Path
    command: tuple[str, ...]
    directory: Path

    @property
    def name(self) -> str:
        return self.settings.self_id

    @property
    def url(self) -> str:
        """Where clients reach it."""
        return rest_url(self.settings.rest_address, by_tls=self.settings.tls_mode == "required")

    @property
    def authority(self) -> Path | None:
        """What `kvorum certs` has put beside the node's certificate, if it has one."""
        certificate = self.settings.tls_cert_file
        beside = certificate and certificate.with_name("ca.crt")
        return beside if beside and beside.is_file() else None

    @property
    def password_file(self) -> Path | None:
        """Root's, if the cluster was made with users."""
        users = self.settings.auth_setup_dir
        return users / "root" if users and (users / "root").is_file() else None

    @property
    def socket_file(self) -> Path:
        """For whoever owns its data."""
        return self.directory / self.settings.data_dir / OWNERS_SOCKET

    @property
    def log_file(self) -> Path:
        data_dir = self.directory / self.settings.data_dir
        return data_dir.with_name(f"{data_dir.name}.log")

    @property
    def restart_command(self) -> str:
        """What to type, in any directory, to start this node by hand."""
        if len(self.command) == 1:
            return shlex.quote(self.command[0])
        return f"kvorum serve --env-file {shlex.quote(str(self.env_file))}"


def find_env_files(directory: Path) -> list[Path]:
    """1.env, 2.env, … 10.env in the order of their numbers."""
    found = [path for path in directory.glob("*.env") if path.stem.isdecimal()]
    if not found:
        raise ConfigurationError(
            f"{directory} holds no 1.env, 2.env, …; change the directory, name the files "
            "(kvorum dev --env-file FILE …), or say how many nodes are to be made up: kvorum dev 3"
        )
    return sorted(found, key=lambda path: int(path.stem))


def plan_nodes(env_files: Sequence[Path], environ: Mapping[str, str]) -> list[NodePlan]:
    """Raises ConfigurationError for a wrong file, or for files that do not fit together."""
    paths = [path.absolute() for path in env_files]
    nodes = [_plan(path, load_settings(path, environ)) for path in paths]
    _refuse_repeated("SELF_ID", (node.settings.self_id for node in nodes))
    _refuse_repeated("SELF_ADDRESS", (node.settings.self_address for node in nodes))
    _refuse_repeated("REST_ADDRESS", (node.settings.rest_address for node in nodes))
    _refuse_repeated("ETCD_ADDRESS", filter(None, (node.settings.etcd_address for node in nodes)))
    return nodes


def _plan(env_file: Path, settings: Settings) -> NodePlan:
    script = env_file.with_name(f"run{env_file.stem}.sh")
    here = (sys.executable, "-m", "kvorum.cli.main", "serve", "--env-file", str(env_file))
    command = (str(script),) if script.is_file() else here
    return NodePlan(settings, env_file, command, env_file.parent)


def _refuse_repeated(variable: str, values: Iterable[str]) -> None:
    repeated = sorted(value for value, count in Counter(values).items() if count > 1)
    if repeated:
        raise ConfigurationError(
            f"{variable} {', '.join(repeated)} belongs to more than one node; each needs its own "
            "(a variable of the environment overrides every env file)"
        )


def nearby(path: Path) -> Path:
    """Short, if the user stands above it."""
    here = Path.cwd()
    return path.relative_to(here) if path.is_relative_to(here) else path


# --- child

TAIL_LINES = 5
TAIL_BYTES = 4096


class Child:
    """A started node.

    A group of its own keeps the terminal's Ctrl-C from it: the supervisor decides when
    it stops, and reaches whatever the script started.
    """

    def __init__(self, plan: NodePlan, process: asyncio.subprocess.Process) -> None:
        self.plan = plan
        self._process = process
        self.was_signalled = False

    @classmethod
    async def start(cls, plan: NodePlan, environ: Mapping[str, str]) -> "Child":
        """The previous run's log is kept beside the new one as ``.log.old``."""
        log_file = plan.log_file
        log_file.parent.mkdir(parents=True, exist_ok=True)
        if log_file.exists():
            log_file.replace(log_file.with_name(f"{log_file.name}.old"))
        with log_file.open("ab") as log:
            process = await asyncio.create_subprocess_exec(
                *plan.command,
                cwd=plan.directory,
                env=dict(environ),
                stdin=asyncio.subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        return cls(plan, process)

    @property
    def pid(self) -> int:
        return self._process.pid

    @property
    def is_running(self) -> bool:
        return self._process.returncode is None

    async def wait(self) -> int:
        """Exit code; below zero the signal that ended it."""
        return await self._process.wait()

    def send(self, number: signal.Signals) -> None:
        """To the whole group, if it still runs."""
        if not self.is_running:
            return
        self.was_signalled = True
        with suppress(ProcessLookupError):  # it ended, and asyncio does not know yet
            os.killpg(self._process.pid, number)

    def how_it_ended(self) -> str:
        code = self._process.returncode or 0
        return f"was killed by {signal.Signals(-code).name}" if code < 0 else f"exited with {code}"


def tail(path: Path) -> list[str]:
    """The last lines of a log file."""
    with path.open("rb") as file:
        file.seek(max(0, path.stat().st_size - TAIL_BYTES))
        return file.read().decode(errors="replace").splitlines()[-TAIL_LINES:]


# --- generated_cluster:
# A cluster out of nothing: env files with ports and directories of their own, kept for next time.
#
# A member keeps its address and its data, so what was made up once has to stay: it is written
# down, where it can be read and changed.

DIRECTORY = Path("kvorum-dev")

_PEER_PORT, _REST_PORT, _ETCD_PORT = 8001, 8081, 2379
_STEP, _ATTEMPTS = 100, 50

_ENV_FILE = """\
# Node {number} of {size}, made by `kvorum dev {size}`; `kvorum variables` lists what else there is.
SELF_ADDRESS={address}
SELF_ID=Node-{number}
OTHER_NODES={others}
REST_ADDRESS={rest_address}
ETCD_ADDRESS={etcd_address}
"""
_TLS = """\
TLS_CERT_FILE=tls.crt
TLS_KEY_FILE=tls.key
PEER_TLS_CERT_FILE=tls.crt
PEER_TLS_KEY_FILE=tls.key
PEER_TLS_CA_FILE=ca.crt
"""
_USERS = """\
AUTH_SETUP_DIR=users
"""
_UNFINISHED = ".unfinished"
_HOSTS = ("localhost", "127.0.0.1", "::1")
_DAYS = 365


class _Addresses(NamedTuple):
    """Where a node is reached by others, by clients, and by programs made for etcd."""

    peer: str
    rest: str
    etcd: str


def made_up_files(
    directory: Path,
    size: int,
    is_taken: Callable[[str], bool],
    *,
    by_tls: bool = False,
    has_users: bool = False,
) -> tuple[list[Path], bool]:
    """The env files of a cluster of ``size`` nodes, and whether they were made just now.

    Those that are there already are used again. Ports are those of the examples, or else
    others that are free. ``by_tls``: with certificates beside them.
    ``has_users``: it serves root alone, whose password is in ``users/root``. Raises
    ConfigurationError.
    """
    is_new = not directory.exists() or _is_empty(directory)
    if not is_new:
        return _present(directory, size, by_tls=by_tls, has_users=has_users), False
    addresses = _free_addresses(size, is_taken)
    # A directory that is there stays: somebody may stand in it, or it is a volume of its own.
    unfinished = directory / _UNFINISHED if directory.exists() else Path(f"{directory}.tmp")
    try:
        rmtree(unfinished, ignore_errors=True)
        unfinished.mkdir(parents=True)
        for number, own in enumerate(addresses, 1):
            text = _ENV_FILE.format(
                number=number,
                size=size,
                address=own.peer,
                others=",".join(other.peer for other in addresses if other != own),
                rest_address=own.rest,
                etcd_address=own.etcd,
            )
            with (unfinished / f"{number}.env").open("w", encoding="utf-8") as file:
                file.write(text + (_TLS if by_tls else "") + (_USERS if has_users else ""))
                file.flush()
                os.fsync(file.fileno())
        if by_tls:
            from kvorum.cli.certs import make_node  # noqa: PLC0415  # it takes a while

            make_node(unfinished, _HOSTS, _DAYS)
        if has_users:
            _make_root(unfinished / "users")
        _finish(unfinished, directory)
    except OSError as error:
        raise ConfigurationError(f"{directory} cannot be made: {error.strerror}") from error
    return find_env_files(directory), True


def _is_empty(directory: Path) -> bool:
    """But for what a crash left."""
    return directory.is_dir() and all(one.name == _UNFINISHED for one in directory.iterdir())


def _finish(unfinished: Path, directory: Path) -> None:
    if unfinished.parent != directory:
        unfinished.replace(directory)
        return
    for made in sorted(unfinished.iterdir(), reverse=True):  # the files that tell of nodes go last
        made.replace(directory / made.name)
    unfinished.rmdir()


def _make_root(users: Path) -> None:
    users.mkdir(0o700)
    password = users / "root"
    password.touch(0o600)
    password.write_text(f"{secrets.token_urlsafe(12)}\n", encoding="utf-8")


def _present(directory: Path, size: int, *, by_tls: bool, has_users: bool) -> list[Path]:
    files = find_env_files(directory)
    if len(files) != size:
        raise ConfigurationError(
            f"{directory} holds a cluster of {len(files)}. Start that with `kvorum dev "
            f"{len(files)}`, name another directory with --dir, or remove this one and its data"
        )
    if by_tls and not (directory / "tls.crt").exists():
        raise ConfigurationError(
            f"{directory} holds a cluster without certificates: name another directory with --dir"
        )
    if has_users and not (directory / "users").exists():
        raise ConfigurationError(
            f"{directory} holds a cluster without users: name another directory with --dir, or add "
            "them with `kvorum user add`"
        )
    return files


def _free_addresses(size: int, is_taken: Callable[[str], bool]) -> list[_Addresses]:
    for shift in range(0, _ATTEMPTS * _STEP, _STEP):
        found = list(_addresses(size, shift))
        if not any(is_taken(address) for own in found for address in own):
            return found
    raise ConfigurationError(f"no ports are free for {size} nodes; `ss -ltn` shows those in use")


def _addresses(size: int, shift: int) -> Iterator[_Addresses]:
    for number in range(size):
        ports = (port + shift + number for port in (_PEER_PORT, _REST_PORT, _ETCD_PORT))
        yield _Addresses(*(f"localhost:{port}" for port in ports))


# --- ports:
# Asking before the start whether a port is free: one clear line instead of five logs.


def ports_in_use(nodes: Sequence[NodePlan]) -> list[str]:
    """A line for every address that something else listens on."""
    return [
        f"port {split_address(address)[1]} is in use ({variable} of {node.env_file.name})"
        for node in nodes
        for variable, address in _listeners(node)
        if is_taken(address)
    ]


def _listeners(node: NodePlan) -> Iterator[tuple[str, str]]:
    listen = node.settings.listen_address
    yield ("SELF_ADDRESS" if listen == node.settings.self_address else "LISTEN_ADDRESS"), listen
    yield "REST_ADDRESS", node.settings.rest_address
    if node.settings.etcd_address:
        yield "ETCD_ADDRESS", node.settings.etcd_address


def is_taken(address: str) -> bool:
    """Only EADDRINUSE counts: any other fault the node explains better itself."""
    host, port = split_address(address)
    try:
        places = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)
        return any(_refuses(family, place) for family, _, _, _, place in places)
    except OSError:
        return False


def _refuses(family: socket.AddressFamily, place: tuple[object, ...]) -> bool:
    with socket.socket(family, socket.SOCK_STREAM) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(place)
        except OSError as error:
            return error.errno == errno.EADDRINUSE
    return False


# --- leadership:
# Who leads, as the nodes on this machine say.

ANSWER_TIMEOUT_S = 1.0


class Leadership:
    """Asks each node by the socket in its data directory, as soon as there is one.

    It is there once there are users, and lets its owner in whatever became of their passwords.
    Where none can be, root's first password has to do.
    """

    def __init__(self, nodes: Sequence[NodePlan]) -> None:
        self._nodes = nodes
        self._clients: dict[tuple[str, bool], AsyncClient] = {}
        self._stack = AsyncExitStack()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._stack.aclose()

    async def latest(self) -> tuple[int, str] | None:
        """The latest term in which any node knows of a leader, and that one's name.

        Nodes that do not answer are no fault: they may be starting or dead.
        """
        answers = await asyncio.gather(*map(self._ask, self._nodes))
        known = [(node.info["currentTerm"], node.leader_id) for node in answers if node.leader_id]
        return max(known, default=None)

    async def _ask(self, node: NodePlan) -> NodeStatus:
        way = node.name, os.access(node.socket_file, os.W_OK)
        client = self._clients.get(way)
        if client is None:
            client = _by_socket(node) if way[1] else _by_port(node)
            client.limits = replace(client.limits, one_round=True)
            self._clients[way] = await self._stack.enter_async_context(client)
        (answer,) = await client.cluster.status(timeout_s=ANSWER_TIMEOUT_S)
        return answer


def _by_socket(node: NodePlan) -> AsyncClient:
    """It speaks plain HTTP, whatever the node's port does."""
    return AsyncClient(socket_file=socket_path(node.socket_file))


def _by_port(node: NodePlan) -> AsyncClient:
    file = node.password_file
    root = Credentials(user="root", password=first_line(file)) if file else Credentials()
    return AsyncClient([node.url], ca_file=node.authority, **root)


# --- words:
# What a new user can do with a cluster that has just come up.

_JSON = "-H 'Content-Type: application/json'"


def welcome(children: Sequence[Child], leader: str) -> str:
    """Commands with real addresses, ready to copy into a terminal in any directory."""
    first, other = (children[number % len(children)].plan.url for number in (0, 1))
    every = ",".join(child.plan.url for child in children)
    authority = _typed(children[0].plan.authority) if first.startswith("https:") else ""
    curl = f"curl --cacert {authority}" if authority else "curl"
    password = _typed(children[0].plan.password_file)
    if password:
        curl += f' -u "root:$(cat {password})"'
    logs = _typed(children[0].plan.log_file.parent)
    lines = [
        "",
        "  For `kvorum put`, `get`, `watch` and the others, in another terminal:",
        *_path_lines(),
        f"    export KVORUM_ENDPOINT={every}",
        *([f"    export KVORUM_CACERT={authority}"] if authority else []),
        *([f"    export KVORUM_USER=root KVORUM_PASSWORD_FILE={password}"] if password else []),
        "",
        "  Write through one node, read through another:",
        f'    {curl} -X POST {first}/key/greeting {_JSON} -d \'{{"value": "hello"}}\'',
        f"    {curl} {other}/key/greeting",
        "",
        f"  Look at it in a browser:       {first}/console/",
        f"  Try every route:               {first}/swagger/index.html",
        f"  Who leads, and how all are:    kvorum status --endpoint {every}",
        f"  Metrics:                       {curl} {first}/metrics",
        f"  Logs:                          tail -f {logs}/*.log",
        *_etcd_lines(children),
        *_crash_lines(children, leader),
        "",
        "  Ctrl-C stops all nodes; their data stays.",
        "",
    ]
    return "\n".join(lines)


def _typed(path: Path | None) -> str:
    """As a shell reads it; "" if there is none."""
    return shlex.quote(str(path)) if path else ""


def _path_lines() -> list[str]:
    """For a shell that does not find the command, as in a checkout."""
    if shutil.which("kvorum"):
        return []
    return [f'    export PATH="{Path(sys.executable).parent}:$PATH"']


def _etcd_lines(children: Sequence[Child]) -> list[str]:
    """For programs made for etcd, if any node serves them."""
    served = ",".join(filter(None, (child.plan.settings.etcd_address for child in children)))
    if not served:
        return []
    authority = _typed(children[0].plan.authority)
    trusted = f" ETCDCTL_CACERT={authority}" if authority else ""
    password = _typed(children[0].plan.password_file)
    user = f' ETCDCTL_USER="root:$(cat {password})"' if password else ""
    return [f"  Programs made for etcd:        export ETCDCTL_ENDPOINTS={served}{trusted}{user}"]


def _crash_lines(children: Sequence[Child], leader: str) -> list[str]:
    """Nothing is said of a leader that runs elsewhere."""
    return [
        f"  Crash the leader:              kill -9 {child.pid}; then, in a terminal of its own, "
        f"{child.plan.restart_command}"
        for child in children
        if child.plan.name == leader and len(children) > 1
    ]


# --- supervisor:
# Starts the nodes, waits for a leader, tells what happens, stops every node.

POLL_S = 0.2
PATIENCE_S = 30.0
STOP_TIMEOUT_S = 10.0
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


class Supervisor:
    """Owns the child processes; ``run`` returns only when none of them is left."""

    def __init__(self, nodes: Sequence[NodePlan], environ: Mapping[str, str], out: TextIO) -> None:
        self._nodes = nodes
        self._environ = environ
        self._out = out
        self._children: list[Child] = []
        self._stop = asyncio.Event()
        self._failed = False
        self._leader: tuple[int, str] | None = None
        """Term and name."""

    async def run(self) -> int:
        """0 if asked to stop, 1 if the nodes did not stay up."""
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
            self._signal_children(signal.SIGKILL)  # nothing outlives this process
        self._say("all nodes started here have stopped")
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
        """The first one asks the nodes to stop, the second one makes them."""
        if self._stop.is_set():
            self._signal_children(signal.SIGKILL)
        self._stop.set()

    async def _watch(self, child: Child) -> None:
        await child.wait()
        if child.was_signalled:
            return
        running = sum(other.is_running for other in self._children)
        self._say(f"{child.plan.name} {child.how_it_ended()}; {running} of {self._size} nodes run")
        for line in tail(child.plan.log_file):
            self._say(f"  {child.plan.name} | {line}")
        self._say(f"  its log: {nearby(child.plan.log_file)}")
        self._say(f"  start it again: {child.plan.restart_command}")
        hopeless = self._leader is None and running < self._majority
        if (hopeless or not running) and not self._stop.is_set():
            self._fail(f"{self._majority} nodes are needed for a leader; giving up")

    @property
    def _size(self) -> int:
        return len(self._nodes)

    @property
    def _majority(self) -> int:
        """Of the cluster, of which not all members need to be on this machine."""
        return len(self._nodes[0].settings.members) // 2 + 1

    async def _follow_leadership(self) -> None:
        """Tells of every change of the leader; polls, because nodes do not announce it."""
        loop = asyncio.get_running_loop()
        started_s = loop.time()
        complained = False
        async with Leadership(self._nodes) as leadership:
            while not await self._stopped_within(POLL_S):
                leader = await leadership.latest()
                if self._stop.is_set():
                    return
                if leader is not None and leader != self._leader:
                    self._tell_of(*leader)
                waited_s = loop.time() - started_s
                if self._leader is None and waited_s > PATIENCE_S and not complained:
                    complained = True
                    logs = nearby(self._nodes[0].log_file.parent)
                    self._say(f"no leader after {waited_s:.0f} s; the logs are in {logs}")

    def _tell_of(self, term: int, leader: str) -> None:
        first, self._leader = self._leader is None, (term, leader)
        self._say(f"{leader} leads in term {term}")
        if first:
            self._print(welcome(self._children, leader))

    async def _stopped_within(self, timeout_s: float) -> bool:
        try:
            async with asyncio.timeout(timeout_s):
                await self._stop.wait()
        except TimeoutError:
            return False
        return True

    async def _stop_children(self) -> None:
        self._say("stopping")
        self._signal_children(signal.SIGTERM)
        try:
            async with asyncio.timeout(STOP_TIMEOUT_S):
                await asyncio.gather(*(child.wait() for child in self._children))
        except TimeoutError:
            slow = [child.plan.name for child in self._children if child.is_running]
            self._say(f"{', '.join(slow)} did not stop within {STOP_TIMEOUT_S:.0f} s: killing")
            self._signal_children(signal.SIGKILL)

    def _signal_children(self, number: signal.Signals) -> None:
        for child in self._children:
            child.send(number)

    def _say(self, text: str) -> None:
        self._print(f"kvorum: {text}")

    def _print(self, text: str) -> None:
        with suppress(OSError):  # the nodes run on, whether anybody can be told or not
            print(text, file=self._out, flush=True)


# --- command:
# `kvorum dev`: from env files, or from a mere number of nodes, to a running cluster.


def run_dev(arguments: Namespace, console: Console) -> int:
    """DONE when stopped on request, FAILED when it did not come up, USAGE for wrong settings."""
    try:
        nodes = plan_nodes(_env_files(arguments, console), os.environ)
    except ConfigurationError as error:
        console.warn(f"kvorum: {error}")
        return Exit.USAGE
    busy = ports_in_use(nodes)
    if busy:
        console.warn("\n  ".join(["kvorum: the cluster cannot start:", *busy]))
        console.warn("Is another cluster running? `ss -ltnp` shows who holds a port.")
        return Exit.FAILED
    # A file of log lines is for reading here, so it is not JSON unless asked for.
    supervisor = Supervisor(nodes, {"LOG_FORMAT": "human", **os.environ}, console.stdout)
    return asyncio.run(supervisor.run())


def _env_files(arguments: Namespace, console: Console) -> Sequence[Path]:
    """Those named or found here, or those of a made-up cluster."""
    size, by_tls, has_users = arguments.size, arguments.tls, arguments.users
    if size is None:
        options = {"--tls": by_tls, "--users": has_users, "--dir DIR": arguments.dir}
        for option, given in options.items():
            if given:
                name = option.partition(" ")[0]
                raise ConfigurationError(f"{name} is for a made-up cluster: kvorum dev 3 {option}")
        return arguments.env_file or find_env_files(Path.cwd())
    if arguments.env_file:
        raise ConfigurationError("name either a number of nodes or env files, not both")
    directory = (arguments.dir or DIRECTORY).absolute()
    files, is_new = made_up_files(directory, size, is_taken, by_tls=by_tls, has_users=has_users)
    if is_new:
        with suppress(OSError):  # the nodes start, whether anybody can be told or not
            told = f"kvorum: wrote {size} env files to {nearby(directory)}"
            print(told, file=console.stdout, flush=True)
    return files
