"""`kvorum check --disk` on a real disk."""

from pathlib import Path

import pytest

from tests.support.cli.command_line import CommandLine

pytestmark = pytest.mark.system


def test_a_real_disk(tmp_path: Path) -> None:
    options = ("--disk", str(tmp_path), "--seconds", "100ms", "-o", "json")
    ran = CommandLine("")("check", *options, code=None)
    result = ran.json
    assert (ran.err, result["directory"]) == ("", str(tmp_path.resolve()))
    assert result["syncs"]["count"] > 0
    assert list(tmp_path.iterdir()) == []
