"""Under the project's configuration, an error in the background fails the test that caused it."""

import asyncio
import re
import subprocess
import sys

import pytest

from tests.support.tasks import cancel_and_join
from tools.run_tests import ROOT

PROBES = """
import asyncio, contextlib, logging, shutil, sys, threading, time
import pytest, uvloop
from tests.support.processes.nodes import NodeProcess
from tests.support.virtual_time import VirtualTimeLoop
from tests.support.wait import turns

LOOPS = {"real": asyncio.new_event_loop, "uvloop": uvloop.Loop, "virtual": VirtualTimeLoop}
kept = []

async def fail():
    assert False

@pytest.fixture(params=LOOPS)
def loop(request):
    with contextlib.closing(LOOPS[request.param]()) as loop:
        yield loop

def test_fails_task(loop):
    loop.create_task(fail())
    loop.run_until_complete(turns())

def test_fails_task_that_is_never_destroyed(loop):
    kept.append(loop.create_task(fail()))
    loop.run_until_complete(turns())

def test_passes_awaited_task(loop):
    kept.clear()
    with pytest.raises(AssertionError):
        loop.run_until_complete(fail())

def test_fails_callback_while_logging_is_disabled(loop):
    logging.disable()
    loop.call_soon(lambda: 1 / 0)
    loop.run_until_complete(turns())

@pytest.mark.provokes("ZeroDivisionError")
async def test_passes_declared_error():
    asyncio.get_running_loop().call_soon(lambda: 1 / 0)
    await turns()

@pytest.mark.provokes("KeyError")
async def test_fails_other_error_than_declared():
    asyncio.get_running_loop().call_soon(lambda: 1 / 0)
    await turns()

def test_fails_thread():
    thread = threading.Thread(target=lambda: 1 / 0)
    thread.start()
    thread.join()

@pytest.mark.timeout(0.5, func_only=True)
def test_fails_timeout_that_is_swallowed_twice():
    for _ in range(2):
        with contextlib.suppress(BaseException):
            time.sleep(3600)

def crash_node(directory):
    node = NodeProcess(directory)
    node.command = (sys.executable, "-c", "1 / 0")
    node.launch()
    node.exit_code()

def test_fails_traceback_in_a_deleted_log(tmp_path):
    crash_node(tmp_path)
    shutil.rmtree(tmp_path)

@pytest.mark.provokes("ZeroDivisionError")
def test_passes_declared_traceback(tmp_path):
    crash_node(tmp_path)
"""


@pytest.mark.system
def test_each_probe_has_the_verdict_that_its_name_states(tmp_path) -> None:
    probes = tmp_path / "test_probes.py"
    probes.write_text(PROBES)
    options = ["-c", "pyproject.toml", "-p", "tests.conftest", "-pno:cacheprovider", "-rA"]
    ran = subprocess.run(
        [sys.executable, "-m", "pytest", *options, f"--basetemp={tmp_path / 'inner'}", probes],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
    )
    results = re.findall(r"^(PASSED|FAILED|ERROR) \S*::(\S+)", ran.stdout, re.MULTILINE)
    names = {name for _, name in results}
    failed = {name for result, name in results if result != "PASSED"}
    assert (ran.returncode, len(names)) == (1, 18), ran.stdout + ran.stderr
    assert failed == {name for name in names if name.startswith("test_fails")}, ran.stdout


async def test_a_harness_raises_a_timeout_that_fired_in_one_of_its_tasks() -> None:
    async def time_out():
        pytest.fail("Timeout")

    waiting, failing = asyncio.create_task(asyncio.Event().wait()), asyncio.create_task(time_out())
    await asyncio.wait([failing])
    with pytest.raises(pytest.fail.Exception):
        await cancel_and_join(waiting, failing)
    assert waiting.cancelled()
