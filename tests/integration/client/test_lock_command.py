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
