"""The packaged chart and the client's wheel, as `make release` builds them."""

import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

from tests.deploy.chart.helm import CHART, ROOT, helm
from tools.release.chart import package_chart

IMPORT = "import sys; sys.path[:0] = sys.argv[1:]; import kvorum.client as c; print(c.__file__)"


@pytest.fixture(scope="module")
def client_wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    copy = tmp_path_factory.mktemp("release") / "client"
    ignored = shutil.ignore_patterns("__pycache__", "*.egg-info", "build")
    shutil.copytree(ROOT / "client", copy, ignore=ignored)
    (copy / "build/lib/kvorum").mkdir(parents=True)
    (copy / "build/lib/kvorum/left_by_an_earlier_build.py").touch()
    script = "from setuptools import build_meta; build_meta.build_wheel('dist')"
    subprocess.run([sys.executable, "-c", script], cwd=copy, check=True)
    [wheel] = copy.glob("dist/*.whl")
    return wheel


def test_the_packaged_chart_runs_the_released_image(tmp_path: Path) -> None:
    package = package_chart(CHART, tmp_path, "1.2.0", "registry.example:5000/team/kvorum")
    lines = helm("template", "kvorum", str(package)).splitlines()
    images = {line.split()[-1] for line in lines if line.lstrip().startswith("image:")}
    assert images == {'"registry.example:5000/team/kvorum:1.2.0"'}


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
