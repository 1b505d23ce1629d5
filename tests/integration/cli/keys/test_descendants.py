"""The descendants of a locked command are terminated before the lock is released."""

import subprocess
import sys

import pytest

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only Linux has subreapers")

_ENDING = """
import os, signal, subprocess, sys
from kvorum.cli import signals

signals.adopt()
{setting}
child = subprocess.Popen([sys.executable, "-S", "-c", {command!r}], stdout=subprocess.PIPE)
child.stdout.readline()
signals.terminate_descendants()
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
