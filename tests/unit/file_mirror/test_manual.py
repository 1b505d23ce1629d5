"""The script and the env template of the mirror's reference page work as they are printed."""

import re
from pathlib import Path

import pytest

from kvorum.client.mirrors.validator import Invalid, Valid
from kvorum.client.model import KeyValue
from kvorum.file_mirror.definition import define

PAGE = Path(__file__).resolve().parents[3] / "docs/reference/mirror.md"
APP = """#!/bin/sh
case $3 in *.toml) ! grep -q typo "$3" ;; *) exit 2 ;; esac
"""


def block_with(text: str) -> str:
    blocks = re.findall(r"^```\w+\n(.*?)^```$", PAGE.read_text("utf-8"), re.MULTILINE | re.DOTALL)
    [block] = (block for block in blocks if text in block)
    return block


def keys(raw: bytes) -> list[KeyValue]:
    return [KeyValue("app/mode", raw, 1, 1, 1)]


def test_the_wrapper_serves_a_check_that_needs_the_extension(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    wrapper = block_with("with-name")
    for name, script in (("with-name", wrapper), ("app", APP)):
        (tmp_path / name).write_text(script)
        (tmp_path / name).chmod(0o755)
    (temporary := tmp_path / "tmp").mkdir()
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setenv("TMPDIR", str(temporary))
    [check] = re.findall("--check '(.*)'", wrapper)
    judge = define("app/", tmp_path / "app.json", check=check).judge
    assert isinstance(judge.validate(keys(b'"on"')), Valid)
    assert isinstance(judge.validate(keys(b'"typo"')), Invalid)
    assert list(temporary.iterdir()) == []


def test_the_template_for_docker_adds_no_quotes(tmp_path: Path) -> None:
    (template := tmp_path / "env.j2").write_text(block_with("{{ name }}={{ value }}"))
    result = define("app/", tmp_path / "app.env", template=template).judge.validate(keys(b'"a $b"'))
    assert result.value.strip() == b"mode=a $b"
