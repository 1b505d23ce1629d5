"""PostgreSQL instances that are managed by Patroni, with kvorum as its configuration store."""

import json
import os
import pwd
import shutil
import signal
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import httpx

from tests.compat.etcd.programs.environments import python_with
from tools.ensure_programs import ensure_packages

PATRONI = ("patroni[etcd3]==5.0.0", "psycopg2-binary==2.9.13")
API_PORT = 8008
TTL_S = 20
"""The shortest TTL that Patroni accepts."""


def patroni_program() -> Path:
    """Install Patroni for Debian's Python, because the ``postgres`` user may not reach root's."""
    return python_with(*PATRONI, python="/usr/bin/python3").with_name("patroni")


def postgres_programs() -> Path:
    """Return the newest PostgreSQL's ``bin`` directory, installing Debian's package if needed."""
    ensure_packages({"pg_createcluster": "postgresql"})
    found = Path("/usr/lib/postgresql").glob("*/bin")
    return max(found, key=lambda path: int(path.parent.name))


class Instances:
    """The instances ``pg0``, ``pg1``, ..., each on its own address, running as ``postgres``."""

    def __init__(self, directory: Path, hosts: Sequence[str], endpoints: Sequence[str]) -> None:
        self.sign_in: Mapping[str, str] = {}
        """Patroni's credentials, if authentication is enabled."""
        self._directory = directory
        self._hosts = {f"pg{number}": host for number, host in enumerate(hosts)}
        self._endpoints = endpoints
        self._running: dict[str, subprocess.Popen[bytes]] = {}
        self.names = list(self._hosts)
        self._account = pwd.getpwnam(
            "postgres" if os.geteuid() == 0 else pwd.getpwuid(os.geteuid())[0]
        )
        shutil.chown(directory, self._account.pw_uid, self._account.pw_gid)

    def _configuration(self, name: str) -> dict[str, object]:
        host = self._hosts[name]
        users = {"username": "postgres"}
        return {
            "scope": "demo",
            "name": name,
            "etcd3": {"hosts": list(self._endpoints), **self.sign_in},
            "restapi": {"listen": f"{host}:{API_PORT}", "connect_address": f"{host}:{API_PORT}"},
            "bootstrap": {
                "dcs": {
                    "ttl": TTL_S,
                    "loop_wait": 2,
                    "retry_timeout": 5,
                    "postgresql": {"use_pg_rewind": True, "parameters": {"fsync": "off"}},
                },
                "initdb": [{"encoding": "UTF8"}, "no-sync"],
            },
            "postgresql": {
                "listen": f"{host}:5432",
                "connect_address": f"{host}:5432",
                "data_dir": str(self._data(name)),
                "bin_dir": str(postgres_programs()),
                "authentication": {"superuser": users, "replication": users},
                "parameters": {"unix_socket_directories": str(self._sockets(name))},
                "pg_hba": [
                    "local all all trust",
                    "host all all 127.0.0.0/8 trust",
                    "host replication all 127.0.0.0/8 trust",
                ],
            },
        }

    def _data(self, name: str) -> Path:
        return self._directory / name

    def _sockets(self, name: str) -> Path:
        """Return the socket directory. It is outside the data directory, which replicas copy."""
        return self._directory / f"{name}-sockets"

    def log(self, name: str) -> str:
        return (self._directory / f"{name}.log").read_text(errors="replace")

    # --- lifecycle ---------------------------------------------------------------------

    def start(self, name: str) -> None:
        path = self._directory / f"{name}.yml"
        path.write_text(json.dumps(self._configuration(name)))
        account, sockets = self._account, self._sockets(name)
        sockets.mkdir(exist_ok=True)
        shutil.chown(sockets, account.pw_uid, account.pw_gid)
        with (self._directory / f"{name}.log").open("ab") as log:
            self._running[name] = subprocess.Popen(
                [patroni_program(), path],
                cwd=self._directory,
                env={**os.environ, "HOME": str(self._directory)},
                user=account.pw_uid,
                group=account.pw_gid,
                extra_groups=[],
                stdout=log,
                stderr=log,
            )

    def kill(self, name: str) -> None:
        """Stop both Patroni and PostgreSQL abruptly, as if their machine had failed."""
        patroni = self._running.pop(name)
        patroni.kill()
        patroni.wait()
        running = self._data(name) / "postmaster.pid"
        if running.exists():
            os.kill(int(running.read_text().splitlines()[0]), signal.SIGQUIT)

    def close(self) -> None:
        for name in list(self._running):
            self.kill(name)

    # --- status ------------------------------------------------------------------------

    def status(self, name: str) -> dict[str, Any]:
        """Return PostgreSQL's status from Patroni, or nothing if Patroni is unreachable."""
        try:
            response = httpx.get(f"http://{self._hosts[name]}:{API_PORT}/patroni", timeout=10)
        except httpx.TransportError:
            return {}
        status: dict[str, Any] = response.json()
        return status

    def primaries(self) -> list[str]:
        """Return the instances that accept writes."""
        return [name for name in self.names if self._takes_writes(name)]

    def _takes_writes(self, name: str) -> bool:
        status = self.status(name)
        return status.get("state") == "running" and status.get("role") == "primary"

    def settled(self) -> str | None:
        """Return the primary's name if all other running instances replicate from it."""
        states = {name: self.status(name) for name in self._running}
        followers = [
            name
            for name, status in states.items()
            if status.get("replication_state") == "streaming"
        ]
        others = [name for name in states if name not in followers]
        is_settled = len(others) == 1 and self._takes_writes(others[0])
        return others[0] if is_settled else None

    def switch_over(self, leader: str, candidate: str) -> None:
        url = f"http://{self._hosts[leader]}:{API_PORT}/switchover"
        response = httpx.post(url, json={"leader": leader, "candidate": candidate}, timeout=60)
        assert response.status_code == 200, response.text

    def sql(self, name: str, statement: str) -> str:
        psql = [
            str(postgres_programs() / "psql"),
            "-XAtq",
            "-h",
            self._hosts[name],
            "-U",
            "postgres",
        ]
        done = subprocess.run(
            [*psql, "-c", statement], capture_output=True, text=True, timeout=60, check=False
        )
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()
