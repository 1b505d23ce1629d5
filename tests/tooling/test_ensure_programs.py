"""A downloaded wheel is verified, and CI installs every program that the tests need."""

import re
import zipfile
from pathlib import Path

import pytest

from tools import ensure_programs as programs

SHA256 = "0" * 64


def test_a_wheel_with_another_checksum_is_rejected(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    """The real pip checks the hash, on a wheel built here so that nothing is downloaded."""
    wheel = tmp_path / "toy-1-py3-none-any.whl"
    with zipfile.ZipFile(wheel, "w") as archive:
        archive.writestr(
            "toy-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: toy\nVersion: 1\n"
        )
        archive.writestr("toy-1.dist-info/WHEEL", "Wheel-Version: 1.0\nTag: py3-none-any\n")
        archive.writestr("toy-1.dist-info/RECORD", "")
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    monkeypatch.setenv("PIP_FIND_LINKS", str(tmp_path))
    scratch = tmp_path / "scratch"
    scratch.mkdir()
    with pytest.raises(programs.MissingError, match="toy==1 could not be fetched"):
        programs.downloaded_wheel(scratch, "toy==1", SHA256)
    assert "DO NOT MATCH THE HASHES" in capfd.readouterr().err
    assert not list(scratch.glob("*.whl"))


def test_continuous_integration_installs_the_same_packages() -> None:
    script = (Path(programs.__file__).parents[1] / ".ci" / "run").read_text()
    [listed] = [line for line in script.splitlines() if line.startswith("packages=(")]
    assert set(programs.PROGRAMS.values()) <= set(
        re.findall(r"[a-z0-9-]+", listed.partition("(")[2])
    )
