"""The engine and arguments that `make image` chooses, tested with recording stubs."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from kvorum.version import VERSION

ROOT = Path(__file__).resolve().parents[3]
SCRIPT = ROOT / "deploy/image/build.sh"
NEEDED = ("bash", "dirname", "env", "sed")


@pytest.fixture
def path(tmp_path: Path) -> Path:
    """Create a PATH directory that contains only the programs that the script needs."""
    for program in NEEDED:
        found = shutil.which(program)
        assert found is not None, program
        (tmp_path / program).symlink_to(found)
    return tmp_path


def engine(path: Path, name: str, code: int = 0) -> None:
    program = path / name
    program.write_text(f'#!/bin/sh\necho "{name}" "$@"\nenv >"$PATH/environ"\nexit {code}\n')
    program.chmod(0o755)


def engine_environment(path: Path) -> dict[str, str]:
    """Return the variables that the engine was started with."""
    return dict(line.split("=", 1) for line in (path / "environ").read_text().splitlines())


def build(path: Path, *arguments: str, **environ: str) -> subprocess.CompletedProcess[str]:
    allowed = {"PATH": str(path), "HOME": os.environ.get("HOME", "/"), **environ}
    return subprocess.run(
        [SCRIPT, *arguments], env=allowed, capture_output=True, text=True, check=False
    )


@pytest.mark.parametrize(
    ("name", "starts"),
    [
        ("docker", "docker build --build-arg SOURCE_DATE_EPOCH=1 --file"),
        ("podman", "podman build --format docker --timestamp 1 --file"),
        ("buildah", "buildah build --layers --format docker --timestamp 1 --file"),
    ],
)
def test_every_engine_gets_the_same_build(path: Path, name: str, starts: str) -> None:
    engine(path, name)
    done = build(path, "--no-cache", SOURCE_DATE_EPOCH="1", IMAGE="here:1")
    assert done.returncode == 0, done.stderr
    assert done.stdout.startswith(starts)
    assert done.stdout.endswith("--no-cache .\n")
    for part in (" --tag here:1 ", f" VERSION={VERSION} ", " REVISION=unknown "):
        assert part in done.stdout


@pytest.mark.parametrize("name", ["podman", "buildah"])
@pytest.mark.parametrize("environ", [{}, {"SOURCE_DATE_EPOCH": ""}, {"SOURCE_DATE_EPOCH": "0"}])
def test_timestamp_is_never_combined_with_source_date_epoch(
    path: Path, name: str, environ: dict[str, str]
) -> None:
    """Podman 5.6 and Buildah 1.41 reject that, for both the variable and the build argument."""
    engine(path, name)
    done = build(path, **environ)
    assert " --timestamp 0 " in done.stdout
    assert "SOURCE_DATE_EPOCH" not in done.stdout
    assert "SOURCE_DATE_EPOCH" not in engine_environment(path)


def test_docker_uses_buildkit_without_an_attestation(path: Path) -> None:
    """An attestation would change the image's ID in each build, and restart the pods on kind."""
    engine(path, "docker")
    build(path)
    environment = engine_environment(path)
    assert environment["DOCKER_BUILDKIT"] == "1"
    assert environment["BUILDX_NO_DEFAULT_ATTESTATIONS"] == "1"


def test_docker_is_preferred_unless_engine_is_set(path: Path) -> None:
    engine(path, "buildah")
    engine(path, "docker")
    assert build(path).stdout.startswith("docker ")
    assert build(path, ENGINE="buildah").stdout.startswith("buildah ")


def test_a_missing_engine_is_reported(path: Path) -> None:
    done = build(path)
    assert done.returncode == 1
    assert "install docker, podman or buildah" in done.stderr


def test_an_unknown_engine_is_rejected(path: Path) -> None:
    done = build(path, ENGINE="kaniko")
    assert done.returncode == 1
    assert "kaniko is not supported" in done.stderr


def test_a_failed_build_fails(path: Path) -> None:
    engine(path, "docker", code=3)
    assert build(path).returncode == 3


def test_a_clone_names_its_revision_and_the_time_of_it(path: Path) -> None:
    """Both come from Git. Uncommitted changes add the suffix -dirty."""
    engine(path, "podman")
    git = path / "git"
    git.write_text(
        '#!/bin/sh\ncase "$*" in\n"rev-parse HEAD") echo abc ;;\n'
        '"log -1 --format=%ct") echo 1700000000 ;;\n'
        "status*) [ -z \"$DIRTY\" ] || echo ' M service/kvorum/errors.py' ;;\nesac\n"
    )
    git.chmod(0o755)
    clean, changed = build(path), build(path, DIRTY="1")
    assert " --timestamp 1700000000 " in clean.stdout
    assert " REVISION=abc " in clean.stdout
    assert " REVISION=abc-dirty " in changed.stdout
