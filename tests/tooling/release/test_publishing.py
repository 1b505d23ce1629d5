"""What a release signs and uploads, with the external programs replaced by a list of commands."""

import re
from pathlib import Path

import pytest

from tools.release import packages, publish
from tools.release.build import CHECKSUMS, SIGNATURE, checksums, verify
from tools.release.common import ReleaseError
from tools.release.notes import format_notes

IMAGE_DIGEST, CHART_DIGEST = f"sha256:{'a' * 64}", f"sha256:{'b' * 64}"


@pytest.fixture
def commands(monkeypatch: pytest.MonkeyPatch) -> list[list[str]]:
    ran: list[list[str]] = []
    for module in (packages, publish):
        monkeypatch.setattr(module, "run", lambda *words: ran.append(list(map(str, words))))
    return ran


def test_the_checksums_the_image_and_the_chart_are_signed(
    commands: list[list[str]], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("kvorum-1.2.0.tgz", "kvorum-1.2.0-linux-amd64.oci.tar"):
        (tmp_path / name).touch()
    (tmp_path / CHECKSUMS).write_text(checksums(tmp_path))
    monkeypatch.setattr("shutil.which", str)
    monkeypatch.setattr(publish, "push_images", lambda *_, **__: IMAGE_DIGEST)
    monkeypatch.setattr(publish, "package_chart", lambda *_: tmp_path)
    monkeypatch.setattr(publish, "output", lambda *_: f"Pushed: chart\nDigest: {CHART_DIGEST}\n")
    publish.publish(tmp_path, "1.2.0", "registry.example", plain_http=False, sign=True)
    assert [command[-1] for command in commands if command[0] == "cosign"] == [
        str(tmp_path / CHECKSUMS),
        f"registry.example/kvorum@{IMAGE_DIGEST}",
        f"registry.example/charts/kvorum@{CHART_DIGEST}",
    ]
    (tmp_path / SIGNATURE).touch()
    verify(tmp_path, "1.2.0")  # Later steps accept the signature among the files.


@pytest.mark.parametrize(
    ("package", "stem"), [("kvorum", "kvorum-1.2.0"), ("kvorum-client", "kvorum_client-1.2.0")]
)
def test_a_package_is_uploaded_as_an_sdist_and_a_wheel(
    package: str, stem: str, commands: list[list[str]]
) -> None:
    packages.upload(Path("dist"), package, "1.2.0")
    [command] = commands
    assert command[-2:] == [f"dist/{stem}.tar.gz", f"dist/{stem}-py3-none-any.whl"]


@pytest.mark.parametrize(
    ("package", "version", "problem"),
    [("kvorum-manual", "1.2.0", "must be kvorum or"), ("kvorum", "1.2.0-dev", "development")],
)
def test_nothing_else_is_uploaded(
    package: str, version: str, problem: str, commands: list[list[str]]
) -> None:
    with pytest.raises(ReleaseError, match=problem):
        packages.upload(Path("dist"), package, version)
    assert commands == []


@pytest.mark.parametrize("is_on_pypi", [False, True])
def test_the_notes_send_users_to_pypi_only_if_the_release_is_there(is_on_pypi: bool) -> None:
    notes = format_notes("1.2.0", "", registry="", is_on_pypi=is_on_pypi, gate_report="")
    assert ("pip install kvorum==1.2.0" in notes) == is_on_pypi


def test_the_readmes_on_pypi_have_no_relative_links(tmp_path: Path) -> None:
    packages.copy_sources(tmp_path, "https://source.example")
    for name in packages.READMES:
        addresses = re.findall(r"\]\(([^)]*)\)", (tmp_path / name).read_text(encoding="utf-8"))
        assert addresses
        assert [address for address in addresses if not address.startswith(("https:", "#"))] == []
