"""The descendants of a command are reaped, and end with it."""

import subprocess
import sys

import pytest

from tests.support.processes.pids import is_running
from tests.support.wait import eventually

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only Linux has subreapers")

_ENDING = """
import os, signal, subprocess, sys
from kvorum.cli import child_process

child_process.adopt()
{setting}
child = subprocess.Popen([sys.executable, "-S", "-c", {command!r}], stdout=subprocess.PIPE)
child.stdout.readline()
child_process.terminate_descendants()
try:
    print("left:", os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT))
except ChildProcessError:
    print("nobody is left")
"""

_WORKS_ON = """
import os, signal, time

def work_on(*_):
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    until_s = time.monotonic() + 0.5
    while time.monotonic() < until_s:
        if os.fork():
            os._exit(0)
    os._exit(0)

signal.signal(signal.SIGTERM, work_on)
print("up", flush=True)
signal.pause()
"""

_ENDS_BY_ITSELF = "import time; print('up', flush=True); time.sleep(0.5)"

_NOT_OURS = """
def kill(process, number):
    raise PermissionError(1, "Operation not permitted")

os.kill = kill
"""


@pytest.mark.system
@pytest.mark.parametrize(
    ("setting", "command"),
    [("", _WORKS_ON), (_NOT_OURS, _ENDS_BY_ITSELF)],
    ids=["goes on in ever new processes", "runs as somebody else"],
)
def test_no_child_process_is_left_behind(setting: str, command: str) -> None:
    program = _ENDING.format(setting=setting, command=command)
    ended = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, timeout=60, check=False
    )
    assert (ended.stdout, ended.stderr) == ("nobody is left\n", "")


_GUARD = """
import os, runpy
from kvorum.cli import process_tree

def kill(process, number, kill=os.kill):
    if process == {protected}:
        raise PermissionError(1, "Operation not permitted")
    kill(process, number)

os.kill = kill
runpy.run_path(process_tree.__file__, run_name="__main__")
"""


def test_the_guard_names_a_process_that_it_may_not_kill() -> None:
    script = "sleep 300 & echo $!; read line"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(["sh", "-c", script], **pipes) as command:
        child = int(command.stdout.readline())
        guard = subprocess.run(
            [sys.executable, "-c", _GUARD.format(protected=command.pid), "UNUSED=variable"],
            input=f"{command.pid}\n",
            capture_output=True,
            text=True,
            timeout=60,
            check=True,
        )
        assert command.poll() is None
        eventually("the other process is killed", lambda: not is_running(child))
    assert f"which still run: {command.pid} (sh). " in guard.stderr
    assert "killed the command" not in guard.stderr


_REAPING = """
import os, subprocess, threading
from kvorum.cli import child_process

def check():
    process = subprocess.Popen(["false"])
    os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)
    turns.wait()
    turns.wait()
    print(process.wait())

turns = threading.Barrier(2)
threading.Thread(target=check).start()
turns.wait()
child_process.reap()
turns.wait()
"""


def test_reaping_leaves_a_failed_check_its_exit_code() -> None:
    assert subprocess.check_output([sys.executable, "-c", _REAPING], timeout=60) == b"1\n"
