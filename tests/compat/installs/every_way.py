"""Install kvorum in every documented way and use it: `make installs`.

This takes minutes and depends on the current content of a package index, so the file's name keeps
it out of `make test`.
"""

import json
import shutil
import sys
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name
from packaging.version import Version

from tests.compat.installs import application
from tests.compat.installs.environment import BIN, DevCluster, Environment, run

ROOT = Path(__file__).resolve().parents[3]

SYNC = """
from kvorum.client import Client
with Client({endpoint!r}) as client:
    client.put("colour", "green")
    print(client.value("colour"))
"""
ASYNC = """
import asyncio
from kvorum.client import AsyncClient
async def main():
    async with AsyncClient({endpoint!r}) as client:
        print(await client.value("colour"))
asyncio.run(main())
"""
GENERATED = """
from kvorum_client import Client
from kvorum_client.api.keys import get_key, list_keys, put_key, txn
from kvorum_client.models import Operation, PutBody, PutOperation, TxnBody
client = Client({endpoint!r})
written = put_key.sync("generated/a", client=client, body=PutBody(value=5))
found = get_key.sync("generated/a", client=client)
print(found.value, found.revision == written.revision)
put = Operation(put=PutOperation(key="generated/b", value=[1]))
print(txn.sync(client=client, body=TxnBody(then=[put])).succeeded)
print(*(item.key for item in list_keys.sync(client=client, prefix="generated/").items))
"""
USE_OF_LIBRARIES = (
    "tests/unit/app",
    "tests/unit/telemetry",
    "tests/unit/settings/test_settings.py",
    "tests/integration/app/test_hostile_clients.py",
    "tests/integration/app/test_process.py",
    "tests/integration/cli/changes/test_files.py",
    "tests/integration/rest/test_http.py",
    "tests/integration/transport",
)
"""Tests of code that uses msgspec, httptools, uvicorn, Litestar, gRPC, pydantic or Prometheus."""

USE_OF_BACKUP_LIBRARIES = (
    "tests/unit/backup/test_s3.py",
    "tests/integration/cli/backups/test_object_store.py",
)

USE_OF_THE_CLIENT = (
    "tests/unit/client",
    "tests/integration/client/test_forks.py",
    "tests/integration/client/test_one_node.py",
    "tests/integration/client/test_three_nodes.py",
    "--ignore=tests/unit/client/test_sync_async_parity.py",  # needs ruff
    "--ignore=tests/unit/client/test_types.py",  # needs mypy and pyright
    "--ignore=tests/unit/client/test_uvloop.py",
    "--ignore=tests/unit/client/wire/test_tls_context.py",  # makes certificates
    "--ignore=tests/unit/client/wire/test_certificates.py",  # the same
    "--ignore=tests/unit/client/wire/test_dns.py",  # the same
    "--ignore=tests/unit/client/wire/test_token_renewal.py",  # signs tokens
    "--ignore=tests/unit/client/test_values.py",  # compares with the node's order of JSON values
    "--ignore=tests/unit/client/test_backup_downloads.py",  # encodes files as a node does
    "--ignore=tests/unit/client/test_tracing.py",  # needs OpenTelemetry
)


@pytest.fixture(scope="session")
def checkout(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Copy the working tree, without ignored files, into a fresh Git repository."""
    place = tmp_path_factory.mktemp("checkout") / "kvorum"
    listed = run("git", "ls-files", "-z", "-co", "--exclude-standard", cwd=ROOT)
    for name in filter(None, listed.split("\0")):
        if (ROOT / name).is_symlink() or (ROOT / name).exists():
            (place / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, place / name, follow_symlinks=False)
    run("git", "init", "--quiet", cwd=place)
    run("git", "add", "--all", cwd=place)
    author = ("-c", "user.name=test", "-c", "user.email=test@localhost")
    run("git", *author, "commit", "--quiet", "--message", "As it is", cwd=place)
    return place


@pytest.fixture(scope="session")
def dist(checkout: Path) -> Path:
    """Build both distributions, each as an sdist and as a wheel built from that sdist."""
    run("make", "dist", cwd=checkout, environ={"PYTHON": sys.executable})
    assert not (checkout / ".venv").exists()
    return checkout / "dist"


@pytest.fixture(scope="session")
def newest(dist: Path, tmp_path_factory: pytest.TempPathFactory) -> Environment:
    """Install kvorum with the newest dependencies that it allows."""
    environment = Environment.new(tmp_path_factory.mktemp("newest"))
    environment.uv("install", one(dist, "kvorum-*.whl"))
    return environment


def one(dist: Path, pattern: str) -> Path:
    [found] = dist.glob(pattern)
    return found


def requirements(project: Path, *extras: str) -> list[Requirement]:
    declared = tomllib.loads((project / "pyproject.toml").read_text())["project"]
    optional = [line for extra in extras for line in declared["optional-dependencies"][extra]]
    return [Requirement(line) for line in (*declared["dependencies"], *optional)]


def install_oldest(environment: Environment, project: Path, wheel: Path, *extras: str) -> None:
    """Install a wheel with the lowest version of each of its dependencies.

    They must be named, because `lowest-direct` takes a wheel's own dependencies for indirect ones.
    """
    direct = map(str, requirements(project, *extras))
    environment.uv("install", "--resolution", "lowest-direct", wheel, *direct)
    assert_oldest(environment, project, *extras)


def assert_oldest(environment: Environment, project: Path, *extras: str) -> None:
    """Check that each lower bound is the installed version, and therefore the tested one."""
    listed = json.loads(environment.pip("list", "--format=json", "--disable-pip-version-check"))
    installed = {canonicalize_name(each["name"]): Version(each["version"]) for each in listed}
    bounds = {
        canonicalize_name(required.name): Version(bound.version)
        for required in requirements(project, *extras)
        for bound in required.specifier
        if bound.operator == ">="
    }
    assert {name: installed[name] for name in bounds} == bounds


def try_client(environment: Environment, endpoint: str) -> None:
    for program in (SYNC, ASYNC):
        code = program.format(endpoint=endpoint)
        assert run(environment.python, "-c", code, cwd=environment.directory) == "green\n"
    environment.kvorum("put", "shape", "round", endpoint=endpoint)
    assert environment.kvorum("get", "shape", endpoint=endpoint) == "round\n"
    environment.kvorum("selftest", endpoint=endpoint)


def try_all(environment: Environment) -> None:
    assert "kvorum serve" in environment.kvorum("--help")
    assert environment.kvorum("--version").startswith("kvorum ")
    with DevCluster(environment) as endpoint:
        try_client(environment, endpoint)
        assert "5 of 5 voters healthy" in environment.kvorum("status", "--once", endpoint=endpoint)
        assert "Node-5" in environment.kvorum("member", "list", endpoint=endpoint)


def test_a_fresh_clone_with_an_empty_cache(checkout: Path, tmp_path: Path) -> None:
    clone = tmp_path / "clone"
    cache = {"PIP_CACHE_DIR": str(tmp_path / "cache"), "PYTHON": sys.executable}
    run("git", "clone", "--quiet", checkout, clone, cwd=tmp_path)
    run("make", "runtime", cwd=clone, environ=cache)
    installed = Environment(tmp_path, clone / ".venv")
    try_all(installed)
    run("make", "setup", cwd=clone, environ=cache)
    run(clone / ".venv/bin/pytest", "-q", "tests/unit/app", "tests/unit/raft", cwd=clone)


@pytest.mark.parametrize("source", ["wheel", "sdist", "git", "directory"])
def test_pip_installs_it_with_packages_of_today(
    source: str, checkout: Path, dist: Path, tmp_path: Path
) -> None:
    environment = Environment.new(tmp_path, sys.executable)
    places: dict[str, str | Path] = {
        "wheel": one(dist, "kvorum-*.whl"),
        "sdist": one(dist, "kvorum-*.tar.gz"),
        "git": f"git+file://{checkout}",
        "directory": checkout,
    }
    environment.pip("install", places[source])
    try_all(environment)


def test_the_newest_packages_that_are_allowed(newest: Environment, checkout: Path) -> None:
    newest.pytest(*USE_OF_LIBRARIES, checkout=checkout)


def test_the_oldest_packages_that_are_allowed(dist: Path, checkout: Path, tmp_path: Path) -> None:
    environment = Environment.new(tmp_path)
    install_oldest(environment, checkout, one(dist, "kvorum-*.whl"), "s3", "age")
    try_all(environment)
    environment.uv("install", "moto[s3]", "flask", "flask-cors")  # the object store of the tests
    assert_oldest(environment, checkout, "s3", "age")
    environment.pytest(*USE_OF_LIBRARIES, *USE_OF_BACKUP_LIBRARIES, checkout=checkout)


@pytest.mark.parametrize("resolution", ["oldest", "newest"])
def test_the_client_alone(
    resolution: str, newest: Environment, dist: Path, checkout: Path, tmp_path: Path
) -> None:
    environment = Environment.new(tmp_path)
    wheel = one(dist, "kvorum_client-*.whl")
    if resolution == "oldest":
        install_oldest(environment, checkout / "client", wheel)
    else:
        environment.uv("install", wheel)
    with DevCluster(newest) as endpoint:
        try_client(environment, endpoint)
        assert "voters healthy" in environment.kvorum("status", "--once", endpoint=endpoint)
    for command in ("serve", "dev", "check", "completion bash"):
        assert "needs the full kvorum package" in environment.refusal(*command.split())
    # For the tests of typed values and of interruptions.
    environment.uv("install", "attrs", "pydantic-settings", "gevent")
    environment.pytest(*USE_OF_THE_CLIENT, checkout=checkout, node=newest)


def test_the_fixtures_with_a_server_that_uv_tool_has_installed(dist: Path, tmp_path: Path) -> None:
    commands, wheel = tmp_path / "commands", one(dist, "kvorum-*.whl")
    places = {"UV_TOOL_DIR": str(tmp_path / "tools"), "UV_TOOL_BIN_DIR": str(commands)}
    run(
        BIN / "uv",
        "tool",
        "install",
        "--python",
        sys.executable,
        wheel,
        cwd=tmp_path,
        environ=places,
    )
    environment = Environment.new(tmp_path)
    environment.uv("install", one(dist, "kvorum_client-*.whl"), "pytest", *application.PINS)
    printed = application.run_tests(environment, commands=commands)
    assert "3 passed" in printed, printed


@pytest.mark.parametrize("removed", ["kvorum", "kvorum-client"])
def test_removing_one_package_leaves_the_modules_of_the_other(
    removed: str, newest: Environment, dist: Path, tmp_path: Path
) -> None:
    environment = Environment.new(tmp_path)
    wheels = {
        "kvorum": one(dist, "kvorum-*.whl"),
        "kvorum-client": one(dist, "kvorum_client-*.whl"),
    }
    environment.uv("install", *wheels.values())
    try_all(environment)
    environment.uv("install", "pytest")
    (tmp_path / "test_app.py").write_text(application.TESTS)
    run(environment.python, "-m", "pytest", "-Werror", "-k", "one_node", cwd=tmp_path)
    environment.pip("uninstall", "--yes", removed)
    del wheels[removed]
    with DevCluster(newest) as endpoint:
        code = SYNC.format(endpoint=endpoint)
        assert run(environment.python, "-c", code, cwd=tmp_path) == "green\n"
        # Both packages install the `kvorum` launcher, so pip has removed it.
        environment.pip("install", "--force-reinstall", "--no-deps", *wheels.values())
        try_client(environment, endpoint)


def test_a_client_generated_from_the_document(newest: Environment, tmp_path: Path) -> None:
    environment = Environment.new(tmp_path)
    environment.uv("install", "openapi-python-client")
    generator = environment.python.with_name("openapi-python-client")
    target = ("--meta", "none", "--output-path", "kvorum_client")
    run(generator, "generate", "--path", ROOT / "api/swagger.json", *target, cwd=tmp_path)
    with DevCluster(newest) as endpoint:
        code = GENERATED.format(endpoint=endpoint.partition(",")[0])
        printed = run(environment.python, "-c", code, cwd=tmp_path)
    assert printed.splitlines() == ["5 True", "True", "generated/a generated/b"]
