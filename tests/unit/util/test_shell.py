"""The quoting of advised commands."""

import re
import subprocess
from pathlib import Path

import pytest

import kvorum
from kvorum.schemas.retention import set_command
from kvorum.transport.members import how_to_join
from kvorum.util.shell import in_backticks, path_word, shell_line


def test_only_one_module_quotes_for_a_shell() -> None:
    sources = Path(kvorum.__file__).parent.rglob("*.py")
    quoting = re.compile(rb"shlex\.(quote|join)|from shlex import")
    assert [path.name for path in sources if quoting.search(path.read_bytes())] == ["shell.py"]


def test_an_ipv6_address_is_not_a_glob() -> None:
    assert how_to_join("[::1]:8001", ()) == "run `kvorum member add '[::1]:8001'`"


def test_a_path_is_not_an_option() -> None:
    assert [path_word(path) for path in ("-old", "-", "/a")] == ["./-old", "-", "/a"]


def test_no_command_names_the_start_of_a_prefix_with_a_nul() -> None:
    assert set_command("a\0b/", []) == ["kvorum", "retention", "set", "PREFIX"]


@pytest.mark.parametrize("shell", ["sh", "bash"])
@pytest.mark.parametrize("last", ["x", "ends with a line break\n\n"])
def test_a_shell_reads_back_every_word(shell: str, last: str) -> None:
    words = [
        "-\x1b[0m",
        "a\nb",
        "%s\t\\n'\"$HOME`id`!é\u202e1",
        "\udcff7",
        "`id`",
        "",
        "it's",
        last,
    ]
    for line in (shell_line(["kvorum", *words]), in_backticks("kvorum", *words)[1:-1]):
        assert line.isprintable()
        script = f"""kvorum() {{ printf '%s\\0' "$@"; }}; {line}"""
        printed = subprocess.run([shell, "-c", script], capture_output=True, check=True).stdout
        assert printed.decode(errors="surrogateescape").split("\0")[:-1] == words
