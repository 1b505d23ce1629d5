"""Run the commands on stdin, one per line, and print the exit code and JSON ``kind`` of each.

It uses only ``kvorum.cli.main.main``, so ``PYTHONPATH`` can select the release. All commands share
one process, because starting Python takes longer than most of them.
"""

import io
import json
import shlex
import sys
from contextlib import redirect_stderr, redirect_stdout

from kvorum.cli.main import main


def run(command: str) -> tuple[object, str]:
    output, errors = (io.TextIOWrapper(io.BytesIO(), "utf-8") for _ in range(2))
    with redirect_stdout(output), redirect_stderr(errors):
        try:
            code: object = main(shlex.split(command))
        except SystemExit as stop:
            code = stop.code
    errors.seek(0)
    reports = [json.loads(line) for line in errors if line.startswith("{")]
    return code, reports[-1].get("kind", "") if reports else ""


if __name__ == "__main__":
    print(json.dumps({command: run(command) for command in sys.stdin.read().splitlines()}))
