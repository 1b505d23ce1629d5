"""The quoting of advised commands."""

import re
from pathlib import Path

import kvorum
from kvorum.schemas.retention import set_command
from kvorum.transport.members import how_to_join
from kvorum.util.shell import path_word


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
