"""What a release signs and uploads, with the external programs replaced by a list of commands."""

import re
import tarfile
import tomllib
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


@pytest.fixture
def dist(commands: list[list[str]], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Build a release for registry.example, and record its pushes in ``commands``."""
    dist, chart = tmp_path / "dist", tmp_path / "kvorum"
    dist.mkdir()
    chart.mkdir()
    (chart / "values.yaml").write_text('image:\n  repository: "registry.example/kvorum"\n')
    with tarfile.open(dist / "kvorum-1.2.0.tgz", "w:gz") as archive:
        archive.add(chart, "kvorum")
    (dist / "kvorum-1.2.0-linux-amd64.oci.tar").touch()
    (dist / CHECKSUMS).write_text(checksums(dist))

    def push_images(_archives: object, image: str, **_options: object) -> str:
        commands.append(["buildah", image])
        return IMAGE_DIGEST

    def helm(_program: Path, *words: object) -> str:
        commands.append(["helm", *map(str, words)])
        return f"Pushed: chart\nDigest: {CHART_DIGEST}\n"

    monkeypatch.setattr("shutil.which", str)
    monkeypatch.setattr(publish, "push_images", push_images)
    monkeypatch.setattr(publish, "output", helm)
    return dist


def test_the_pushed_chart_is_the_file_that_the_checksums_list(
    commands: list[list[str]], dist: Path
) -> None:
    publish.publish(dist, "1.2.0", "registry.example", plain_http=False, sign=False)
    assert commands == [
        ["buildah", "registry.example/kvorum:1.2.0"],
        ["helm", "push", str(dist / "kvorum-1.2.0.tgz"), "oci://registry.example/charts"],
    ]


def test_nothing_is_pushed_if_the_chart_was_built_for_another_registry(
    commands: list[list[str]], dist: Path
) -> None:
    with pytest.raises(ReleaseError, match=r"run: make release REGISTRY=other\.example$"):
        publish.publish(dist, "1.2.0", "other.example", plain_http=False, sign=True)
    assert commands == []


def test_the_checksums_the_image_and_the_chart_are_signed(
    commands: list[list[str]], dist: Path
) -> None:
    publish.publish(dist, "1.2.0", "registry.example", plain_http=False, sign=True)
    assert [command[-1] for command in commands if command[0] == "cosign"] == [
        str(dist / CHECKSUMS),
        f"registry.example/kvorum@{IMAGE_DIGEST}",
        f"registry.example/charts/kvorum@{CHART_DIGEST}",
    ]
    (dist / SIGNATURE).touch()
    verify(dist, "1.2.0")  # Later steps accept the signature among the files.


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


def test_the_pages_on_pypi_say_how_to_install_and_have_no_relative_links(tmp_path: Path) -> None:
    packages.copy_sources(tmp_path, "https://source.example")
    for package, name in zip(packages.PACKAGES, packages.READMES, strict=True):
        page = (tmp_path / name).read_text(encoding="utf-8")
        assert page.split("```")[1].startswith(f"sh\npip install {package}\n")
        addresses = re.findall(r"\]\(([^)]*)\)", page)
        assert addresses
        assert [address for address in addresses if not address.startswith(("https:", "#"))] == []


def test_both_packages_link_to_the_repository_if_it_is_known(tmp_path: Path) -> None:
    def urls(name: str) -> dict[str, str] | None:
        return tomllib.loads((tmp_path / name).read_text(encoding="utf-8"))["project"].get("urls")

    repository = "https://source.example/team/kvorum"
    packages.copy_sources(tmp_path, f"{repository}/blob/1a2b")
    assert urls("pyproject.toml") == urls("client/pyproject.toml")
    assert urls("pyproject.toml") == {
        "Source": repository,
        "Documentation": f"{repository}/blob/1a2b/docs/README.md",
        "Changelog": f"{repository}/blob/1a2b/CHANGELOG.md",
        "Issues": f"{repository}/issues",
    }
    packages.copy_sources(tmp_path, "")
    assert urls("pyproject.toml") is None
