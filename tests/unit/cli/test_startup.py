"""A command starts without the work that only other commands need."""

import subprocess
import sys

import pytest

from kvorum.cli.arguments import TOPICS, make_parser, parse
from kvorum.version import full_version

GET = """
import gc, sys
from kvorum.cli import arguments
from kvorum.cli.keys import commands
from kvorum.cli.main import main
del arguments.make_parser
commands.run_get = lambda *_: print(gc.isenabled(), gc.get_freeze_count() > 0) or 0
code = main()
slow = {"asyncio", "certifi", "ctypes", "fractions", "getpass", "httpx", "ssl", "subprocess"}
slow |= {"kvorum.cli.parsers.backups", "kvorum.cli.progress", "kvorum.util.env_files"}
print(code, *sorted(slow & sys.modules.keys()))
"""
VERSION = """
import sys
from kvorum.cli.main import main
print(main(), "argparse" in sys.modules)
"""


@pytest.mark.parametrize("command", [name for names in TOPICS.values() for name in names])
def test_a_command_is_the_same_in_the_full_parser(
    command: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit, match="0"):
        parse([command, "--help"], {})
    alone = capsys.readouterr().out
    with pytest.raises(SystemExit, match="0"):
        make_parser().parse_args([command, "--help"])
    assert alone == capsys.readouterr().out


def test_get_loads_only_what_it_needs_and_runs_with_the_garbage_collector() -> None:
    done = subprocess.run(
        [sys.executable, "-c", GET, "get", "a"], check=True, capture_output=True, text=True
    )
    assert done.stdout == "True True\n0\n"


@pytest.mark.parametrize("word", ["--version", "version"])
def test_the_version_is_shown_without_the_parser(word: str) -> None:
    done = subprocess.run(
        [sys.executable, "-c", VERSION, word], check=True, capture_output=True, text=True
    )
    assert done.stdout == f"kvorum {full_version()}\n0 False\n"
