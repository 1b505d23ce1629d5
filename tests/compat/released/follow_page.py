"""Run the examples on a page of the manual, and print as JSON those that behave differently.

``PYTHONPATH`` can select the release, and ``KVORUM_ENDPOINT`` names a new node. A command must exit
with the code that the page shows. Its output must match only if it is JSON or a value, because
text for people may change. Python code must print what its ``# →`` comments show.

The argument is ``FILE``, or ``FILE#HEADING`` to start at that heading.
"""

import json
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, redirect_stdout
from io import StringIO
from pathlib import Path

import httpx

from tests.support.examples import commands, fits, run_in_shell
from tests.support.net.plain_http import NO_TLS
from tests.support.wait import eventually

_BLOCK = re.compile(r"([^\n]*)\n\n```(console|python)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
_FILE_NAME = re.compile(r"Save this as `(.+)`:$|^# (\S+\.py)$", re.MULTILINE)
_PRINTED = re.compile(r"# → (.*)$", re.MULTILINE)
_EXIT_CODE = re.compile(r"^\[(\d+)\]\n\Z", re.MULTILINE)
_HAS_STABLE_OUTPUT = ("cat ", "curl ", "kvorum get ", "kvorum -o json ")
_LEFT_OUT = ("kill ", "etcdctl ", "curl -sN ")
"""Commands that need a terminal's job, a second node or etcd's tools, or that never exit."""


def follow(text: str, jobs: ExitStack) -> Iterator[str]:
    """Run the page's blocks in order, and describe each difference."""
    namespace: dict[str, object] = {"__name__": "__main__"}
    for introduction, language, block in _BLOCK.findall(text):
        if language == "console":
            for command, expected in commands(block):
                yield from _run_command(command, expected, jobs)
        elif named := _FILE_NAME.search(f"{introduction}\n{block}"):
            _save(named[1] or named[2], block)
        else:
            with redirect_stdout(StringIO()) as output:
                exec(block, namespace)
            if output.getvalue().splitlines() != _PRINTED.findall(block):
                yield f"{block}printed: {output.getvalue()}"


def _run_command(command: str, expected: str, jobs: ExitStack) -> Iterator[str]:
    while command.count("'") % 2:  # The quoted argument continues on the next line.
        line, _, expected = expected.partition("\n")
        command += f"\n{line}"
    if command.startswith("cat ") and not Path(command.removeprefix("cat ")).exists():
        _save(command.removeprefix("cat "), expected)
    elif command.endswith(" &"):
        job = subprocess.Popen(shlex.split(command)[:-1], stdout=subprocess.DEVNULL)
        jobs.enter_context(job)
        jobs.callback(job.kill)
        eventually(f"`{command}` has given its verdict", _has_verdict, within_s=60)
    elif not command.startswith(_LEFT_OUT):
        printed, code = run_in_shell(command.replace("curl ", "curl -sS "), dict(os.environ))
        shown = _EXIT_CODE.search(expected)
        is_same = not command.startswith(_HAS_STABLE_OUTPUT) or shown or fits(expected, printed)
        if code != int(shown[1] if shown else 0) or not is_same:
            yield f"{command} exited with {code}, and printed: {printed}"


def _has_verdict() -> bool:
    """Return whether a mirror is running. That is all that a page starts in the background."""
    response = httpx.get(f"{os.environ['KVORUM_ENDPOINT']}/verdicts", verify=NO_TLS)
    return bool(response.raise_for_status().json()["verdicts"])


def _save(name: str, content: str) -> None:
    Path(name).parent.mkdir(exist_ok=True)
    Path(name).write_text(content, encoding="utf-8")


if __name__ == "__main__":
    sys.path.append(str(Path.cwd()))  # A page imports the files that it has saved.
    address = os.environ["KVORUM_ENDPOINT"].removeprefix("http://")
    file, _, heading = sys.argv[1].partition("#")
    page = re.sub(r"localhost:808\d", address, Path(file).read_text(encoding="utf-8"))
    if heading:
        page = page[page.index(f"# {heading}\n") :]
    with ExitStack() as background:
        print(json.dumps(list(follow(page, background))))
