"""The packaged chart and the client's wheel, as `make release` builds them."""

import re
import shutil
import subprocess
import sys
import sysconfig
import zipfile
from importlib.metadata import version
from pathlib import Path

import pytest
import yaml

from tests.compat.installs import application
from tests.compat.installs.environment import BIN, Environment, run
from tests.deploy.chart.helm import ROOT, containers, helm, manifests, pod_templates
from tools.release.chart import default_repository, package_chart

IMPORT = "import sys; sys.path[:0] = sys.argv[1:]; import kvorum.client as c; print(c.__file__)"


def build(kind: str, project: Path) -> Path:
    script = f"from setuptools import build_meta; build_meta.build_{kind}('{kind}')"
    subprocess.run([sys.executable, "-c", script], cwd=project, check=True)
    [built] = (project / kind).iterdir()
    return built


@pytest.fixture(scope="module")
def client_project(tmp_path_factory: pytest.TempPathFactory) -> Path:
    checkout = tmp_path_factory.mktemp("release")
    ignored = shutil.ignore_patterns("__pycache__", "*.egg-info", "build")
    for name in ("client", "service"):
        shutil.copytree(ROOT / name, checkout / name, ignore=ignored)
    return checkout / "client"


@pytest.fixture(scope="module")
def client_wheel(client_project: Path) -> Path:
    (client_project / "build/lib/kvorum").mkdir(parents=True)
    (client_project / "build/lib/kvorum/left_by_an_earlier_build.py").touch()
    return build("wheel", client_project)


def test_the_client_needs_no_symlink() -> None:
    """Git for Windows checks a symlink out as a text file with the path of its target."""
    assert [path for path in (ROOT / "client").iterdir() if path.is_symlink()] == []
    assert (ROOT / "client/LICENSE").read_bytes() == (ROOT / "LICENSE").read_bytes()


def test_the_client_sdist_builds_the_same_wheel(
    client_project: Path, client_wheel: Path, tmp_path: Path
) -> None:
    sdist = build("sdist", client_project)
    subprocess.run(["tar", "-xf", sdist, "--strip-components=1"], cwd=tmp_path, check=True)
    with (
        zipfile.ZipFile(client_wheel) as direct,
        zipfile.ZipFile(build("wheel", tmp_path)) as built,
    ):
        assert sorted(built.namelist()) == sorted(direct.namelist())
        assert "_kvorum_client/kvorum/py.typed" in built.namelist()


def test_the_packaged_chart_runs_the_released_image(tmp_path: Path) -> None:
    package = package_chart(tmp_path, "1.2.0", "registry.example:5000/team/kvorum", "")
    found = manifests(helm("template", "kvorum", str(package)))
    images = {each["image"] for _, pod in pod_templates(found) for each in containers(pod)}
    assert images == {"registry.example:5000/team/kvorum:1.2.0"}
    assert default_repository(package) == "registry.example:5000/team/kvorum"
    assert "](../" not in helm("show", "readme", str(package))


def test_the_packaged_chart_links_to_the_repository(tmp_path: Path) -> None:
    home = "https://source.example/Team/kvorum"
    files = f"{home}/blob/0123abcd/"
    package = str(package_chart(tmp_path, "1.2.0", "kvorum", files.rstrip("/")))
    metadata = yaml.safe_load(helm("show", "chart", package))
    assert (metadata["home"], metadata["sources"]) == (home, [home])

    options = ("--dry-run=client", "--set=monitoring.rules.enabled=true")
    rendered, _, notes = helm("install", "kvorum", package, *options).partition("\nNOTES:")
    for urls in (
        re.findall(r"runbook_url: (\S+)", rendered),
        re.findall(r"[^\s(]*docs/[\w/-]+(?:\.md)?", notes),
        re.findall(r"\]\(([^)#]+)", helm("show", "readme", package)),
    ):
        assert urls
        assert [url for url in urls if not url.startswith(files)] == []
        assert [url for url in urls if not (ROOT / url.removeprefix(files)).exists()] == []


def test_the_client_wheel_shares_no_module_with_the_full_package(client_wheel: Path) -> None:
    with zipfile.ZipFile(client_wheel) as wheel:
        names = [name for name in wheel.namelist() if ".dist-info/" not in name]
    assert {name.partition("/")[0] for name in names} == {
        *("_kvorum_client", "_kvorum_client.pth", "kvorum.py")
    }
    assert not [name for name in names if "earlier_build" in name]


def test_the_full_package_takes_precedence_while_it_is_installed(
    client_wheel: Path, tmp_path: Path
) -> None:
    def imported() -> Path:
        return Path(subprocess.check_output([sys.executable, "-c", IMPORT, tmp_path], text=True))

    shutil.unpack_archive(client_wheel, tmp_path, "zip")
    (tmp_path / "kvorum").symlink_to(ROOT / "service/kvorum")
    assert imported().is_relative_to(tmp_path / "kvorum")
    (tmp_path / "kvorum").unlink()
    (tmp_path / "kvorum/__pycache__").mkdir(parents=True)  # An uninstall can leave this behind.
    assert imported().is_relative_to(tmp_path / "_kvorum_client")


def test_an_editable_install_takes_precedence_while_its_checkout_exists(
    client_wheel: Path, tmp_path: Path
) -> None:
    def imported() -> Path:
        return Path(subprocess.check_output([sys.executable, "-c", IMPORT, tmp_path], text=True))

    shutil.unpack_archive(client_wheel, tmp_path, "zip")
    [editable] = Path(sysconfig.get_path("purelib")).glob("*kvorum*.pth")
    shutil.copy(editable, tmp_path)
    assert imported().is_relative_to(ROOT / "service")
    (tmp_path / editable.name).write_text(f"{tmp_path / 'deleted'}\n")
    assert imported().is_relative_to(tmp_path / "_kvorum_client")


@pytest.mark.long  # In CI, test_client_alone.py checks what the client needs.
def test_the_fixtures_need_only_the_client_and_a_separate_command(
    client_wheel: Path, tmp_path: Path
) -> None:
    """The command is a link into this environment, as pipx would create one."""
    run(sys.executable, "-m", "venv", "--without-pip", "venv", cwd=tmp_path)
    environment = Environment(tmp_path, tmp_path / "venv")
    locked = [f"{name}=={version(name)}" for name in ("pytest", "httptools", "httpx", "msgspec")]
    environment.uv("install", client_wheel, *locked, *application.PINS)

    printed = application.run_tests(environment, commands=None)
    assert "1 passed, 2 errors" in printed
    assert "`pipx install` or `uv tool install`" in printed

    (commands := tmp_path / "commands").mkdir()
    (commands / "kvorum").symlink_to(BIN / "kvorum")
    printed = application.run_tests(environment, "-k", "not failover", commands=commands)
    assert "2 passed" in printed, printed
