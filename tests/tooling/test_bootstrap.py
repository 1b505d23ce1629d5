"""The venv is created once, extended as needed, and recreated when runtime packages change."""

import base64
import errno
import fcntl
import hashlib
import importlib.util
import sys
import venv
import zipfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from queue import Queue
from types import ModuleType

import pytest

from tools.ensure_programs import ensure_oldest_pip

SCRIPT = Path(__file__).resolve().parents[2] / "tools" / "bootstrap.py"


@pytest.fixture
def bootstrap(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> ModuleType:
    """Load the bootstrap script with a temporary project root that has two lock files."""
    spec = importlib.util.spec_from_file_location("bootstrap_under_test", SCRIPT)
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    (tmp_path / "pyproject.toml").write_text('[project]\nversion = "1"\n\n[tool.x]\n')
    (tmp_path / module.RUNTIME).write_text("a==1\n")
    (tmp_path / module.ALL).write_text("a==1\nb==1\nsetuptools==1\n")
    monkeypatch.setattr(module, "ROOT", tmp_path)
    monkeypatch.setattr(module, "VENV", tmp_path / ".venv")
    for stamp in ("STAMP", "RUNTIME_STAMP"):
        monkeypatch.setattr(module, stamp, tmp_path / ".venv" / getattr(module, stamp).name)
    monkeypatch.delenv("PYTHON", raising=False)
    return module


@pytest.fixture
def steps(bootstrap: ModuleType, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Replace the installation steps with fakes, and return the list that records them."""
    done: list[str] = []

    def create(_venv: Path) -> None:
        done.append("new")
        (bootstrap.VENV / "bin").mkdir(parents=True, exist_ok=True)
        (bootstrap.VENV / "bin" / "python").touch()

    monkeypatch.setattr(bootstrap, "create_venv", create)
    monkeypatch.setattr(bootstrap, "install_lock", done.append)
    monkeypatch.setattr(bootstrap, "compile_bytecode", lambda: None)
    monkeypatch.setattr(bootstrap, "install_project", lambda: done.append("project"))
    return done


# --- when the venv is created ----------------------------------------------------------------


def test_test_packages_are_added_to_the_runtime_environment(
    bootstrap: ModuleType, steps: list[str]
) -> None:
    bootstrap.ensure(everything=False)
    bootstrap.ensure(everything=False)
    assert steps == ["new", bootstrap.RUNTIME, "project"]
    bootstrap.ensure(everything=True)
    bootstrap.ensure(everything=True)
    bootstrap.ensure(everything=False)
    assert steps[3:] == [bootstrap.ALL]


def test_only_changed_runtime_packages_recreate_the_venv(
    bootstrap: ModuleType, steps: list[str]
) -> None:
    bootstrap.ensure(everything=True)
    steps.clear()
    (bootstrap.ROOT / bootstrap.ALL).write_text("a==1\nb==2\n")
    bootstrap.ensure(everything=False)
    assert steps == []
    bootstrap.ensure(everything=True)
    assert steps == [bootstrap.ALL]
    steps.clear()
    for lock in (bootstrap.RUNTIME, bootstrap.ALL):
        (bootstrap.ROOT / lock).write_text("a==2\n")
    bootstrap.ensure(everything=False)
    assert steps == ["new", bootstrap.RUNTIME, "project"]


def test_a_new_version_of_the_project_is_installed(bootstrap: ModuleType, steps: list[str]) -> None:
    bootstrap.ensure(everything=False)
    steps.clear()
    project = bootstrap.ROOT / "pyproject.toml"
    project.write_text(project.read_text() + "y = 1\n")
    bootstrap.ensure(everything=False)
    assert steps == []
    project.write_text('[project]\nversion = "2"\n')
    bootstrap.ensure(everything=False)
    assert "project" in steps


def test_a_concurrent_setup_logs_and_waits(
    bootstrap: ModuleType, steps: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    reported: Queue[str] = Queue()
    monkeypatch.setattr(bootstrap, "say", reported.put)
    with ThreadPoolExecutor() as pool, (bootstrap.ROOT / ".venv.lock").open("w") as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        second = pool.submit(bootstrap.ensure, everything=False)
        assert "waiting for another process" in reported.get(timeout=30)
        assert steps == []
    second.result(timeout=30)
    assert steps == ["new", bootstrap.RUNTIME, "project"]


def test_an_environment_of_another_python_stays(
    bootstrap: ModuleType, steps: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    bootstrap.ensure(everything=False)
    monkeypatch.setattr(sys, "version", "3.99")
    bootstrap.ensure(everything=True)
    monkeypatch.setenv("PYTHON", "python3")  # The Makefile's default.
    bootstrap.ensure(everything=True)
    assert steps.count("new") == 1
    monkeypatch.setenv("PYTHON", "python3.99")
    bootstrap.ensure(everything=True)
    assert steps.count("new") == 2


def test_an_environment_that_another_process_removes_meanwhile_is_not_current(
    bootstrap: ModuleType, steps: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    bootstrap.ensure(everything=False)
    assert steps
    read_text = Path.read_text

    def remove_and_read(path: Path) -> str:
        path.unlink(missing_ok=True)
        return read_text(path)

    monkeypatch.setattr(Path, "read_text", remove_and_read)
    assert not bootstrap.has_runtime()


def test_a_python_that_is_gone_needs_a_new_one(bootstrap: ModuleType, steps: list[str]) -> None:
    bootstrap.ensure(everything=False)
    (bootstrap.VENV / "bin" / "python").unlink()
    bootstrap.ensure(everything=False)
    assert steps.count("new") == 2


def test_the_venv_can_be_recreated_by_its_own_python(
    bootstrap: ModuleType, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It uses the resolved interpreter, because a symlink may change in a Python upgrade."""
    link = bootstrap.VENV / "bin" / "python3"
    link.parent.mkdir(parents=True)
    link.symlink_to(sys.executable)
    made: list[str] = []
    monkeypatch.setattr(bootstrap.sys, "executable", str(link))
    monkeypatch.setattr(bootstrap, "run_with_retries", lambda *command: made.extend(command))
    bootstrap.create_venv(bootstrap.VENV)
    assert not link.exists()
    assert Path(made[0]).is_file()
    assert not Path(made[0]).is_symlink()


# --- pip -------------------------------------------------------------------------------------


def wheel(directory: Path, name: str, version: str, *metadata: str) -> str:
    """Write an empty wheel and return its line for a lock file."""
    info = f"{name}-{version}.dist-info"
    files = {
        f"{name}.py": "",
        f"{info}/METADATA": "\n".join(
            ["Metadata-Version: 2.1", f"Name: {name}", f"Version: {version}", *metadata, ""]
        ),
        f"{info}/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
    }
    record = "".join(
        f"{path},sha256={urlsafe_sha256(text)},{len(text)}\n" for path, text in files.items()
    )
    path = directory / f"{name}-{version}-py3-none-any.whl"
    with zipfile.ZipFile(path, "w") as archive:
        for inside, text in {**files, f"{info}/RECORD": f"{record}{info}/RECORD,,\n"}.items():
            archive.writestr(inside, text)
    return f"{name}=={version} --hash=sha256:{hashlib.sha256(path.read_bytes()).hexdigest()}\n"


def urlsafe_sha256(text: str) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(text.encode()).digest()).decode().rstrip("=")


@pytest.fixture
def index(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Create an empty wheel directory and make it pip's only source."""
    directory = tmp_path / "wheels"
    directory.mkdir()
    monkeypatch.setenv("PIP_CONFIG_FILE", "/dev/null")
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    monkeypatch.setenv("PIP_FIND_LINKS", str(directory))
    return directory


@pytest.fixture(scope="module")
def oldest_pip() -> Path:
    """Download pip's wheel. The wider scope runs this before ``index`` disables downloads."""
    return ensure_oldest_pip()


@pytest.fixture
def environment(bootstrap: ModuleType, oldest_pip: Path) -> Callable[[str], str]:
    """Create a venv with the oldest supported pip. Return a lookup of installed versions."""
    venv.create(bootstrap.VENV, with_pip=False)
    packages: Path = next(bootstrap.VENV.glob("lib/python3*/site-packages"))
    with zipfile.ZipFile(oldest_pip) as archive:
        archive.extractall(packages)

    def version(name: str) -> str:
        [info] = packages.glob(f"{name}-*.dist-info")
        return info.name.removesuffix(".dist-info").partition("-")[2]

    return version


@pytest.mark.deploy
def test_the_oldest_pip_installs_a_lock_when_the_index_has_newer_packages(
    bootstrap: ModuleType, index: Path, environment: Callable[[str], str]
) -> None:
    """An old pip resolves ``measure[toml]`` apart from the ``measure`` that is pinned."""
    lock = wheel(index, "plugin", "1.0", "Requires-Dist: measure[toml]>=1")
    extra = ("Provides-Extra: toml", "Requires-Dist: tomlish; extra == 'toml'")
    lock += wheel(index, "measure", "1.0", *extra)
    lock += wheel(index, "tomlish", "1.0")
    wheel(index, "measure", "2.0", *extra)
    wheel(index, "tomlish", "2.0")
    (bootstrap.ROOT / bootstrap.ALL).write_text(lock)
    bootstrap.install_lock(bootstrap.ALL)
    assert {name: environment(name) for name in ("plugin", "measure", "tomlish")} == {
        "plugin": "1.0",
        "measure": "1.0",
        "tomlish": "1.0",
    }


@pytest.mark.parametrize("damage", ["another hash", "not there"])
@pytest.mark.deploy
def test_a_permanent_error_is_not_retried(
    damage: str,
    bootstrap: ModuleType,
    index: Path,
    environment: Callable[[str], str],
    capfd: pytest.CaptureFixture[str],
) -> None:
    del environment
    lock = wheel(index, "plugin", "1.0")
    lock = lock[:-5] + "0000\n" if damage == "another hash" else lock.replace("1.0", "1.1")
    (bootstrap.ROOT / bootstrap.ALL).write_text(lock)
    reason, advice = {
        "another hash": ("DO NOT MATCH", "see the error above"),
        "not there": ("No matching distribution", "Try another Python"),
    }[damage]
    with pytest.raises(bootstrap.SetupError, match=advice):
        bootstrap.install_lock(bootstrap.ALL)
    message = capfd.readouterr().err
    assert message.count(reason) == 1


@pytest.mark.parametrize(
    ("printed", "attempts", "expected"),
    [
        (
            "Retrying (Retry(total=4)) …\nERROR: No matching distribution",
            3,
            "network",
        ),
        ("ReadTimeoutError: Read timed out.", 3, "network"),
        ("Retrying (…\nTHESE PACKAGES DO NOT MATCH THE HASHES", 1, "see the error above"),
        ("ERROR: … OSError: [Errno 28] No space left on device", 1, "disk is full"),
        ("Error: [Errno 30] Read-only file system: '/srv/x'", 1, "/srv/x cannot be written to"),
    ],
)
def test_only_network_errors_are_retried(
    printed: str, attempts: int, expected: str, bootstrap: ModuleType, tmp_path: Path
) -> None:
    tries = tmp_path / "tries"
    script = f"echo x >>{tries}; printf '%s\\n' \"$1\"; exit 1"
    with pytest.raises(bootstrap.SetupError, match=expected):
        bootstrap.run_with_retries("sh", "-c", script, "sh", printed)
    assert len(tries.read_text().splitlines()) == attempts


def test_an_unwritable_directory_gives_a_one_line_error(
    bootstrap: ModuleType, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def refuse(*, everything: bool) -> None:
        del everything
        raise OSError(errno.EROFS, "Read-only file system", "/srv/x/.venv.lock")

    monkeypatch.setattr(bootstrap, "ensure", refuse)
    assert bootstrap.main() == 1
    assert capsys.readouterr().err == (
        "setup: /srv/x/.venv.lock cannot be written to: Read-only file system\n"
    )
