"""The guide for applications: its own code and commands, under the real servers.

The servers run side by side against one node, each with its own name in place of "shop". Their
mirrors also get an ``application``, which makes each worker an instance.
"""

import os
import re
import shlex
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from pathlib import Path

import httpx
import pytest
from celery import Celery

from kvorum.client import Client
from tests.support.net.plain_http import NO_TLS
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port
from tests.support.wait import eventually

PAGES = (
    "docs/how-to/run-an-application.md",
    "docs/how-to/test-an-application.md",
    "examples/servers.md",
    "examples/testing.md",
)
PAGE = "".join((Path(__file__).parents[3] / page).read_text() for page in PAGES)
FILES = dict(re.findall(r"^```python\n# (\S+)\n(.*?)^```$", PAGE, re.MULTILINE | re.DOTALL))
NAMES = ("gunicorn", "uwsgi", "celery", "uvicorn")
COMMANDS = {
    line.split()[0]: line
    for block in re.findall(r"^```sh\n(.*?)^```$", PAGE, re.MULTILINE | re.DOTALL)
    for line in block.splitlines()
}


DJANGO_PROJECT = """
import shop
from django.http import JsonResponse
from django.urls import path

SECRET_KEY, ALLOWED_HOSTS, ROOT_URLCONF = "test", ["*"], __name__
WSGI_APPLICATION = "wsgi.application"
urlpatterns = [path("", lambda request: JsonResponse(shop.greet()))]
"""
MANAGE = """
from django.core.management import execute_from_command_line

execute_from_command_line()
"""


class Server:
    """One of the page's commands, running in a directory with the page's files."""

    def __init__(self, name: str, directory: Path, client: Client, command: str = "") -> None:
        self.name = name
        self._client = client
        self._last_seen = ""
        self._port = free_port()
        self._log = directory / "log"
        self._broker = {
            "broker_url": "filesystem://",
            "broker_transport_options": dict.fromkeys(
                ("data_folder_in", "data_folder_out", "control_folder"), str(directory / "queue")
            )
            | {"polling_interval": 0.1},
            "worker_enable_remote_control": False,
            "worker_proc_alive_timeout": 60,
        }
        (directory / "queue").mkdir(parents=True)
        config = "".join(f"{key} = {value!r}\n" for key, value in self._broker.items())
        others = {"project.py": DJANGO_PROJECT, "manage.py": MANAGE, "broker.py": config}
        for file, code in (FILES | others).items():
            own = code.replace('"shop/', f'"{name}/')
            own = own.replace("type=Settings,", 'type=Settings, application=("shop", "v1"),')
            (directory / file).write_text(own)
        program, *arguments = shlex.split(command or COMMANDS[name])
        if "runserver" in arguments:
            arguments.append(f"127.0.0.1:{self._port}")
        environ = {
            "KVORUM_ENDPOINT": client._executor.router.current,
            "GUNICORN_CMD_ARGS": f"--bind 127.0.0.1:{self._port} --no-control-socket",
            "UWSGI_HTTP_SOCKET": f"127.0.0.1:{self._port}",
            "UWSGI_BINARY_PATH": sys.executable,  # A reload would leave the virtual environment.
            "FLASK_RUN_PORT": str(self._port),
            "UVICORN_PORT": str(self._port),
            "UVICORN_TIMEOUT_WORKER_HEALTHCHECK": "60",  # Its 5 s are too few on a busy machine.
            "DJANGO_SETTINGS_MODULE": "project",
            "CELERY_CONFIG_MODULE": "broker",
        }
        program = "pyuwsgi" if program == "uwsgi" else program  # Only that build has a wheel.
        program = str(Path(sys.executable).with_name(program))
        with self._log.open("w") as log:
            self.process = subprocess.Popen(
                [program, *arguments],
                cwd=directory,
                env=os.environ | environ,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def close(self) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        print(f"--- {self.name} ---\n{self._last_seen}\n{self.log()}")

    def log(self) -> str:
        return self._log.read_text()

    def registered(self) -> set[int]:
        keys = self._client.range(prefix=f"{self.name}/workers/")
        return {int(item.key.rpartition(":")[2]) for item in keys}

    def candidates(self) -> set[int]:
        election = self._client.elections.show(f"{self.name}/reports")
        claims = [election.holder, *election.queue] if election.holder else []
        return {int(claim.value.rpartition(":")[2]) for claim in claims}

    def instances(self) -> set[int]:
        groups = self._client.mirrors(f"{self.name}/settings/").groups
        return {each.pid for group in groups for each in group.instances}

    def await_workers(self, *, without: set[int], count: int = 2) -> set[int]:
        """Wait until the workers, and no other process, register and campaign.

        They are instances too, and so may be a process that has read the settings before it forked.
        """

        def have_started() -> bool:
            registered, candidates = self.registered() - without, self.candidates() - without
            instances = self.instances()
            self._last_seen = f"{registered=}, {candidates=}, {instances=}"
            return len(registered) == count and registered == candidates <= instances

        eventually(f"the workers of {self.name} start", have_started)
        return self.registered() - without

    def await_report(self) -> None:
        key = f"{self.name}/last-report"
        self._client.delete(key, missing_ok=True)
        eventually(f"the job of {self.name} runs", lambda: self._client.value(key, None))

    def await_greeting(self, greeting: str, *, stale: bool = False) -> None:
        expected = {"greeting": greeting, "stale": stale}
        eventually(f"{self.name} serves {expected}", lambda: self._greeting() == expected)

    def checkout(self) -> int:
        url = f"http://127.0.0.1:{self._port}/checkout/ann"
        return httpx.post(url, verify=NO_TLS, timeout=10).status_code  # Less than the default 15 s.

    def _greeting(self) -> object:
        if self.name == "celery":
            key = f"{self.name}/greeted"
            self._client.delete(key, missing_ok=True)
            with Celery(set_as_current=False, changes=self._broker, fixups=[]) as app:
                app.send_task("tasks.store_greeting")
            return eventually("the task runs", lambda: self._client.value(key, None))
        with suppress(httpx.TransportError):  # Its worker is being replaced.
            return httpx.get(f"http://127.0.0.1:{self._port}", verify=NO_TLS).json()
        return None


def await_exit(pids: set[int]) -> None:
    def is_running(pid: int) -> bool:
        try:
            os.kill(pid, 0)
        except ProcessLookupError:
            return False
        return True

    eventually(f"the processes {pids} exit", lambda: not any(map(is_running, pids)))


@pytest.fixture
def node(tmp_path: Path) -> Iterator[NodeProcess]:
    own = NodeProcess(tmp_path)
    try:
        own.start()
        yield own
    finally:
        own.close()


@pytest.mark.long  # In CI, the tests below run gunicorn and the development servers.
@pytest.mark.timeout(300)
def test_the_servers_survive_a_reload_an_outage_and_sigterm(
    node: NodeProcess, tmp_path: Path
) -> None:
    with ExitStack() as stack:
        client = stack.enter_context(Client(node.url))
        servers = []
        for name in NAMES:
            client.put(f"{name}/settings/greeting", "Hello")
            servers.append(Server(name, tmp_path / name, client))
            stack.callback(servers[-1].close)
        workers = {server: server.await_workers(without=set()) for server in servers}
        for server in servers:
            server.await_greeting("Hello")

        reload(workers)
        change_greeting(client, servers, "Hi")
        gunicorn, uwsgi, _, uvicorn = servers
        eventually("a checkout succeeds", lambda: gunicorn.checkout() == 200)
        with client.lock("gunicorn/cart/ann"):
            eventually("a second checkout is rejected", lambda: gunicorn.checkout() == 409)

        node.stop(signal.SIGKILL)
        for server in (gunicorn, uwsgi):
            server.process.send_signal(signal.SIGHUP)
        await_exit(workers[gunicorn] | workers[uwsgi])
        for server in (gunicorn, uwsgi, uvicorn):
            server.await_greeting("Hi", stale=True)
        assert gunicorn.checkout() == 503

        node.start()
        change_greeting(client, servers, "Back")
        for server in servers:  # The leases of workers that exited meanwhile have to expire.
            server.await_workers(without=set())
        terminate(servers)


@pytest.mark.parametrize("program", ["flask", "python"])
def test_a_development_server_runs_the_recipes_in_one_process_across_a_reload(
    program: str, url: str, tmp_path: Path
) -> None:
    with Client(url) as client, ExitStack() as stack:
        client.put(f"{program}/settings/greeting", 2028)
        server = Server(program, tmp_path, client)
        stack.callback(server.close)
        server.await_greeting("2028")
        [old] = server.await_workers(without=set(), count=1)
        assert old != server.process.pid

        def has_reloaded() -> bool:  # A reloader misses changes before its first scan.
            (tmp_path / "shop.py").touch()
            return old not in server.registered()

        eventually("the server reloads", has_reloaded)
        await_exit({old})
        assert not server.candidates()
        change_greeting(client, [server], "Hi")
        server.await_workers(without={old}, count=1)
        assert "Traceback" not in server.log()


def test_the_django_project_runs_under_gunicorn_and_in_a_shell(url: str, tmp_path: Path) -> None:
    with Client(url) as client, ExitStack() as stack:
        client.put("django/settings/greeting", "Hello")
        code = "import shop; print(shop.greet(), shop.recipes[1].is_registered)"
        shell = Server("django", tmp_path / "shell", client, f"python manage.py shell -c '{code}'")
        stack.callback(shell.close)
        assert shell.process.wait(60) == 0
        assert "{'greeting': 'Hello', 'stale': False} False" in shell.log()

        command = COMMANDS["gunicorn"].replace("web:app", "wsgi:application")
        server = Server("django", tmp_path / "server", client, command)
        stack.callback(server.close)
        assert server.process.pid not in server.await_workers(without=set())
        server.await_greeting("Hello")


def test_the_tests_of_the_guide_pass(tmp_path: Path) -> None:
    for file in ("shop.py", "test_shop.py", "test_permissions.py", "asgi.py", "test_asgi.py"):
        (tmp_path / file).write_text(FILES[file])
    guide = (Path(__file__).parents[3] / "docs/how-to/connect-an-application.md").read_text()
    [applications] = re.findall(r"shop.yaml <<EOF\n(.*?)EOF", guide, re.DOTALL)
    (tmp_path / "shop.yaml").write_text(applications)
    command = [sys.executable, "-m", "pytest", "-p", "kvorum.testing.pytest_plugin"]
    environ = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    subprocess.run(command, cwd=tmp_path, env=environ, check=True, timeout=100)


def change_greeting(client: Client, servers: list[Server], greeting: str) -> None:
    for server in servers:
        client.put(f"{server.name}/settings/greeting", greeting)
    for server in servers:
        server.await_greeting(greeting)
        server.await_report()


def reload(workers: dict[Server, set[int]]) -> None:
    """Replace all workers, and check that the old ones have released everything as they exit."""
    for server in workers:
        server.process.send_signal(signal.SIGHUP)
    for server, old in workers.items():
        await_exit(old)
        assert not old & (server.registered() | server.candidates())
    for server, old in workers.items():
        workers[server] = server.await_workers(without=old)


def terminate(servers: list[Server]) -> None:
    for server in servers:
        server.process.terminate()
    for server in servers:
        assert server.process.wait(60) == 0
        assert (server.registered(), server.candidates()) == (set(), set())
        assert "Traceback" not in server.log()
