"""No program is extracted from a package that is missing or has the wrong checksum."""

import hashlib
import io
import platform
import tarfile
from pathlib import Path

import pytest

from tools import pinned_programs
from tools.pinned_programs import Package, UnavailableError, fetch

SCRIPT = b"#!/bin/sh\necho works\n"


@pytest.fixture(autouse=True)
def machine(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(platform, "machine", lambda: "x86_64")
    monkeypatch.setattr(pinned_programs, "PAUSE_S", 0.0)


def packed(path: str) -> bytes:
    """Return a tar archive in which another file precedes the program."""
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w:xz") as tar:
        for name, content in (("LICENSE", b"text"), (path, SCRIPT)):
            member = tarfile.TarInfo(name)
            member.size = len(content)
            tar.addfile(member, io.BytesIO(content))
    return archive.getvalue()


def deb(file: Path) -> str:
    """Write a .deb and return the program's path in it. An odd member size exercises padding."""
    members = {"debian-binary": b"2.0", "data.tar.xz": packed("./usr/bin/toy")}
    with file.open("wb") as archive:
        archive.write(b"!<arch>\n")
        for name, content in members.items():
            archive.write(f"{name:<16}{0:<12}{0:<6}{0:<6}{100644:<8}{len(content):<10}`\n".encode())
            archive.write(content + b"\n" * (len(content) % 2))
    return "./usr/bin/toy"


def package_in(file: Path, path: str) -> Package:
    sha256 = hashlib.sha256(file.read_bytes()).hexdigest()
    return Package("toy", "1", (path,), (file.as_uri(),), sha256)


def test_a_missing_program_file_or_checksum_is_reported(tmp_path: Path) -> None:
    file, target = tmp_path / "toy_1_amd64.deb", tmp_path / "bin"
    wanted = package_in(file, deb(file))
    with pytest.raises(UnavailableError, match=r"^toy_1_amd64\.deb does not have usr/bin/other$"):
        fetch(wanted._replace(programs=("usr/bin/other",)), target)
    with pytest.raises(UnavailableError, match=rf"^file:.*SHA-256 is {wanted.sha256} instead of 0"):
        fetch(wanted._replace(sha256="0"), target)
    file.unlink()
    with pytest.raises(UnavailableError, match="No such file"):
        fetch(wanted, target)
    assert not list(target.iterdir())
