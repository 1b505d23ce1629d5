"""An application whose pins contradict the server's, and whose tests use the pytest fixtures."""

import os
import subprocess
from pathlib import Path

from tests.compat.installs.environment import CLEAN, Environment

PINS = ("uvicorn==0.23.2", "protobuf==3.20.3")

TESTS = """
import asyncio
from importlib.metadata import version

from kvorum.client import Client


def test_the_pins():
    assert (version("uvicorn"), version("protobuf")) == ("0.23.2", "3.20.3")


def test_one_node(kvorum_client, kvorum_async_client):
    assert asyncio.run(kvorum_async_client.increment("visits")) == 1
    assert kvorum_client.value("visits") == 1


def test_a_failover(kvorum_cluster):
    with Client.from_env() as client:
        client.put("colour", "green")
        kvorum_cluster.kill_leader()
        assert client.value("colour") == "green"
        kvorum_cluster.restart()
"""


def run_tests(application: Environment, *options: str, commands: Path | None) -> str:
    """Run the tests in the activated environment, with ``commands`` later on the PATH.

    The application's own variables would stop a node that inherited them.
    """
    (application.directory / "test_app.py").write_text(TESTS)
    [packages] = application.python.parents[1].glob("lib/*/site-packages")
    environ = {
        "PATH": os.pathsep.join(map(str, filter(None, (application.python.parent, commands)))),
        "PYTHONPATH": str(packages),
        "LOG_LEVEL": "the application's",
    }
    done = subprocess.run(
        [application.python, "-m", "pytest", "-q", "-Werror", *options],
        cwd=application.directory,
        env=CLEAN | environ,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    return done.stdout
