"""What `kvorum lock` passes to its command, and how it reacts to an operator's release."""

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from uuid import uuid4

from kvorum.client import Client


@contextmanager
def lock_command(url: str, *words: str, **options: Any) -> Iterator[Any]:
    command = [Path(sys.executable).with_name("kvorum"), "--endpoint", url, "lock", *words]
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, **options
    ) as process:
        try:
            yield process
        finally:
            process.terminate()


def test_the_command_reads_an_inherited_pipe_until_an_operator_releases_the_lock(url: str) -> None:
    name, (reading, writing) = uuid4().hex, os.pipe()
    words = name, "--ttl", "6s", "--", "cat", f"/dev/fd/{reading}"
    with (
        Client(url) as client,
        os.fdopen(reading),
        os.fdopen(writing, "w") as pipe,
        lock_command(url, *words, pass_fds=[reading]) as process,
    ):
        print("rows", file=pipe, flush=True)
        assert process.stdout.readline() == "rows\n"
        holder = client.locks.show(name).holder
        assert holder is not None
        client.locks.release(name, holder.lease)
        assert process.wait(60) == 1
        assert "another client has released it" in process.stderr.read()


def test_the_command_and_its_descendants_end_when_kvorum_is_killed(url: str) -> None:
    """They all hold stdout, so its end shows that none is left."""
    script = "(sleep 300 &); env -i sleep 300 & echo started; wait"
    with lock_command(url, uuid4().hex, "--", "sh", "-c", script) as process:
        assert process.stdout.readline() == "started\n"
        process.kill()
        assert "killed the command" in process.communicate(timeout=60)[1]


def test_a_daemon_outlives_a_command_that_ends_by_itself(url: str) -> None:
    script = "exec 3<&0; (read line <&3; echo $line) &"
    with lock_command(url, uuid4().hex, "--", "sh", "-c", script, stdin=subprocess.PIPE) as process:
        assert process.wait(60) == 0
        assert process.communicate("alive\n", timeout=60) == ("alive\n", "")
