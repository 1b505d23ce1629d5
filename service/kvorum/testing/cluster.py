"""Real nodes on free ports, for the tests of applications that use kvorum."""

import os
import secrets
import signal
import socket
import subprocess
import time
from collections.abc import Mapping
from contextlib import ExitStack, suppress
from pathlib import Path
from shutil import rmtree
from tempfile import TemporaryDirectory
from typing import Self

import msgspec

from kvorum.client import Client
from kvorum.client.errors import ClientError, LeaseNotFound
from kvorum.testing.node_command import launcher

_READY_TIMEOUT_S = 60.0
_POLL_S = 0.02
_SINGLE_NODE = {
    "BROADCAST_TIME_MS": "20",
    "MIN_ELECTION_TIMEOUT_MS": "100",
    "MAX_ELECTION_TIMEOUT_MS": "150",
}
"""A single node cannot lose an election, so short timeouts only make it start sooner."""


class LocalCluster:
    """A temporary cluster of real node processes, which run while the context is entered.

    ::

        with LocalCluster(3) as cluster, Client(cluster.endpoints) as client:
            client.put("colour", "green")
            cluster.kill_leader()
            assert client.value("colour") == "green"

    The nodes ignore settings in the environment, and exit if this process dies. With only
    kvorum-client installed, they are run by a ``kvorum`` command on the PATH that has the server.

    Args:
        size: The number of nodes.
        settings: Node settings by variable name, such as ``{"QUOTA_BYTES": "1MiB"}``.
        applications: A file for `kvorum auth apply`. The nodes then require authentication, and
            have root and the file's users. See :meth:`token`.

    Attributes:
        endpoints: The REST URLs of all nodes. They stay the same after a restart.
        etcd_endpoints: The ``host:port`` addresses of their etcd API.
    """

    def __init__(
        self,
        size: int = 1,
        *,
        settings: Mapping[str, str] | None = None,
        applications: str | Path | None = None,
    ) -> None:
        if size < 1:
            raise ValueError(f"a cluster needs at least one node, not {size}")
        self.endpoints: list[str] = []
        self.etcd_endpoints: list[str] = []
        self._size = size
        # A fixed UID lets clients keep working when reset() creates the cluster again.
        uid = {"INITIAL_CLUSTER_UID": secrets.token_hex(8)}
        self._common = {**uid, **(_SINGLE_NODE if size == 1 else {}), **(settings or {})}
        self._settings: dict[str, dict[str, str]] = {}
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self._applications = None if applications is None else Path(applications).absolute()
        self._root_password = "" if applications is None else secrets.token_hex(16)
        self._tokens: dict[str, str] = {}
        self._initial: object = None
        self._stack = ExitStack()

    def __enter__(self) -> Self:
        with ExitStack() as stack:
            directory = Path(stack.enter_context(TemporaryDirectory(prefix="kvorum-")))
            self._launcher = launcher(directory)
            if self._applications:
                self._prepare_root(directory / "users")
            peers, rests, self.etcd_endpoints = (
                [reserve_address(stack) for _ in range(self._size)] for _ in range(3)
            )
            self.endpoints = [f"http://{address}" for address in rests]
            self._settings = {
                url: {
                    "SELF_ID": f"node-{number + 1}",
                    "SELF_ADDRESS": peers[number],
                    "OTHER_NODES": ",".join(peer for peer in peers if peer != peers[number]),
                    "REST_ADDRESS": rests[number],
                    "ETCD_ADDRESS": self.etcd_endpoints[number],
                    "DATA_DIR": str(directory / f"node-{number + 1}"),
                    **self._common,
                }
                for number, url in enumerate(self.endpoints)
            }
            self._client = stack.enter_context(self._connect(self.endpoints))
            stack.callback(self._kill_all)
            self._create()
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def leader(self) -> str:
        """Wait until all running nodes follow one of them, and return that node's URL.

        Raises ``RuntimeError`` with the nodes' logs if a node exits or there is no leader.
        """
        if len(self._processes) <= self._size // 2:
            raise RuntimeError("a majority of the nodes is down; call restart() first")
        deadline_s = time.monotonic() + _READY_TIMEOUT_S
        while time.monotonic() < deadline_s:
            with self._connect(list(self._processes)) as client:
                statuses = client.cluster.status(timeout_s=_POLL_S * 10)
            leaders = [status for status in statuses if status.is_leader]
            if leaders and all(status.leader_id == leaders[0].leader_id for status in statuses):
                return leaders[0].endpoint
            for url, process in self._processes.items():
                with suppress(subprocess.TimeoutExpired):
                    code = process.wait(_POLL_S)
                    raise RuntimeError(f"{url} exited with code {code}:\n{self.logs()}")
        raise RuntimeError(f"no leader after {_READY_TIMEOUT_S:.0f} s:\n{self.logs()}")

    def kill_leader(self) -> str:
        """Kill the leader and return its URL, without waiting for the next election."""
        url = self.leader()
        self.kill(url)
        return url

    def kill(self, url: str) -> None:
        """Kill the node with this URL, as a crash would. Its data is kept."""
        if url not in self._processes:
            raise ValueError(f"{url} is not one of the running nodes: {list(self._processes)}")
        with self._processes.pop(url) as process:
            if process.poll() is None:  # A launcher may run the node as its child.
                os.killpg(process.pid, signal.SIGKILL)

    def restart(self) -> None:
        """Start all nodes that are down, and wait until they have joined the cluster."""
        for url, settings in self._settings.items():
            if url not in self._processes:
                launch = self._launcher.node(settings)
                with self._log_file(url).open("ab") as log:
                    self._processes[url] = subprocess.Popen(  # noqa: S603 - kvorum's own command
                        launch.command,
                        cwd=launch.directory,
                        env=launch.environ,
                        stdin=subprocess.PIPE,
                        stdout=log,
                        stderr=log,
                        start_new_session=True,
                    )
        self.leader()

    def reset(self) -> None:
        """Start all nodes that are down, and delete all keys, leases and history.

        If users, roles, tokens, retention, quotas or members were changed, the cluster is created
        again. That takes longer, and replaces the tokens.
        """
        if len(self._processes) < self._size:
            self.restart()
        if self._initial is None or self._configuration() != self._initial:
            self._kill_all()
            for settings in self._settings.values():
                rmtree(settings["DATA_DIR"])
            self._create()
            return
        client = self._client
        for lease in list(client.leases.list()):
            with suppress(LeaseNotFound):  # It has just expired.
                client.leases.revoke(lease.id)
        while client.delete_range(everything=True, limit=10_000, skip_check=True).more:
            pass
        for kept in client.retention.list():  # Compaction would not empty these histories.
            client.retention.remove(kept.prefix)
            client.retention.set(kept.prefix, bytes_max=kept.bytes_max, age_s=kept.age_seconds_max)
        client.cluster.compact(keep_revisions=0)

    def logs(self) -> str:
        """Return the logs of all nodes."""
        texts = ((url, self._log_file(url).read_text(errors="replace")) for url in self.endpoints)
        return "\n".join(f"--- {url} ---\n{text}" for url, text in texts)

    def token(self, user: str) -> str:
        """Return an API token of root, or of a user of the applications file."""
        if self._applications is None:
            raise ValueError("this cluster has no users; create it with applications=FILE")
        if user not in self._tokens:
            users = ", ".join(self._tokens)
            raise ValueError(f"{self._applications} has no user {user!r}; choose from: {users}")
        return self._tokens[user]

    def _connect(self, urls: list[str]) -> Client:
        return Client(urls, user="root" if self._applications else "", password=self._root_password)

    def _prepare_root(self, directory: Path) -> None:
        directory.mkdir()
        (directory / "root").write_text(self._root_password)
        self._common["AUTH_SETUP_DIR"] = str(directory)

    def _create(self) -> None:
        """Start the nodes without data, and add the users."""
        self.restart()
        if self._applications:
            self._apply(self._applications)
            users = self._client.users
            self._tokens = {
                user.name: users.tokens.create("tests", user=user.name).text
                for user in users.list()
            }
        self._initial = self._configuration()

    def _apply(self, file: Path) -> None:
        """Apply a file, after adding the users that it lists as ``existing``."""
        done = self._run_apply(file)
        if missing := _failure_in(done.stderr).missing_users:
            for user in missing:
                self._client.users.add(user)
            done = self._run_apply(file)
        if done.returncode != 0:
            reason = _failure_in(done.stderr).error
            raise RuntimeError(f"`kvorum auth apply` failed for the test nodes: {reason}")

    def _run_apply(self, file: Path) -> subprocess.CompletedProcess[bytes]:
        cli = self._launcher.cli
        environ = {
            name: cli.environ[name] for name in cli.environ if not name.startswith("KVORUM_")
        }
        environ["KVORUM_ENDPOINT"] = ",".join(self.endpoints)
        environ["KVORUM_USER"] = "root"
        environ["KVORUM_PASSWORD_FILE"] = str(Path(self._common["AUTH_SETUP_DIR"], "root"))
        return subprocess.run(  # noqa: S603 - kvorum's own command
            [*cli.command, "auth", "apply", str(file), "-o", "json"],
            cwd=cli.directory,
            env=environ,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            check=False,
        )

    def _log_file(self, url: str) -> Path:
        return Path(f"{self._settings[url]['DATA_DIR']}.log")

    def _kill_all(self) -> None:
        for url in list(self._processes):
            self.kill(url)

    def _configuration(self) -> object:
        """Return the state that deleting keys does not reset, or None if it cannot be read."""
        client, users = self._client, self._client.users
        try:
            tokens = [token.id for token in users.tokens.list()]
            retained = [
                (kept.prefix, kept.bytes_max, kept.age_seconds_max)
                for kept in client.retention.list()
            ]
            quotas = [(quota.prefix, quota.bytes_max) for quota in client.quotas.list()]
            members = client.cluster.members().index
            auth = users.list(), users.roles.list(), users.mode().mode, tokens
        except ClientError:  # Usually because a test has enabled authentication.
            return None
        return auth, retained, quotas, members


class _Failure(msgspec.Struct, rename="camel"):
    error: str
    missing_users: tuple[str, ...] = ()


def _failure_in(stderr: bytes) -> _Failure:
    """Parse a command's JSON error. Any other text, such as a traceback, is kept as it is."""
    try:
        return msgspec.json.decode(stderr, type=_Failure)
    except msgspec.DecodeError:
        return _Failure(stderr.decode(errors="replace").strip())


def reserve_address(stack: ExitStack) -> str:
    """Reserve a port until ``stack`` closes, so that no other process gets it while a node is down.

    With SO_REUSEADDR, both Linux and the BSDs let a node listen on 127.0.0.1 while this socket is
    bound to the wildcard address without listening.
    """
    reservation = stack.enter_context(socket.socket())
    reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reservation.bind(("", 0))
    return f"127.0.0.1:{reservation.getsockname()[1]}"
