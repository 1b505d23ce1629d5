"""A traceback in a node's log is a problem of the scenario during which it was logged."""

import shutil

from tests.faults.chaos.places import Loopback
from tests.faults.chaos.processes import Processes

TRACEBACK = '"exception":"Traceback (most recent call last):"}\n'
FATAL = '{"level":"critical","message":"stopping after a fatal error: %s",' + TRACEBACK


def test_each_traceback_is_reported_once_unless_the_disk_failed() -> None:
    with Processes(Loopback()) as processes:
        log = processes.log_file(1)
        log.write_text(FATAL % "[Errno 28] No space left on device")
        assert not processes.new_tracebacks()
        with log.open("a") as file:
            file.write(FATAL % "division by zero" + '{"level":"error",' + TRACEBACK)
        assert len(processes.new_tracebacks()) == 2
        assert not processes.new_tracebacks()
    shutil.rmtree(processes.directory)
