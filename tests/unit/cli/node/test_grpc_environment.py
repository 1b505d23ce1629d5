"""The installed gRPC understands the environment variables that a node sets for it."""

import os
import subprocess
import sys

from kvorum.cli.node.serve import GRPC_ENVIRONMENT

START_A_SERVER = """
import asyncio
from grpc import aio

async def start() -> None:
    aio.server()

asyncio.run(start())
"""


def complaints(**changes: str) -> str:
    environ = {**os.environ, **GRPC_ENVIRONMENT, **changes}
    command = [sys.executable, "-c", START_A_SERVER]
    return subprocess.run(command, env=environ, check=True, capture_output=True, text=True).stderr


def test_the_installed_release_has_the_experiments() -> None:
    assert "no_such_thing" in complaints(GRPC_VERBOSITY="ERROR", GRPC_EXPERIMENTS="no_such_thing")
    assert complaints(GRPC_VERBOSITY="ERROR") == ""


def test_a_release_without_them_logs_nothing() -> None:
    assert complaints(GRPC_EXPERIMENTS="-no_such_thing") == ""
