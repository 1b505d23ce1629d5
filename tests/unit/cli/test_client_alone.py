"""The client commands run with only kvorum-client; the others say what to install."""

import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any

import pytest

from kvorum.cli.arguments import NEEDS_SERVER_PACKAGE, TOPICS
from tests.support.processes.ports import free_port

ROOT = Path(__file__).resolve().parents[3]

# Allow only the standard library, and the dependencies and packages of client/pyproject.toml.
ALONE = """
import sys
from importlib.abc import MetaPathFinder

OURS = ("kvorum.version", "kvorum.client", "kvorum.cli", "kvorum.errors", "kvorum.util",
    "kvorum.schemas", "kvorum.bulk", "kvorum.file_mirror", "kvorum.rollout")
LIBRARIES = {"google_crc32c", "httptools", "httpx", "msgspec", "httpcore", "h11", "anyio", "idna",
    "certifi", "typing_extensions", "sniffio", "dotenv", "javaproperties", "jsonc", "yaml"}

class Rest(MetaPathFinder):
    def find_spec(self, name, path, target=None):
        if name == "kvorum" or name.startswith(OURS) or name in MODULES:
            return None
        if name.partition(".")[0] in LIBRARIES | sys.stdlib_module_names:
            return None
        raise ModuleNotFoundError(f"No module named {name!r}", name=name)

sys.meta_path.insert(0, Rest())
"""
COMMANDS = """
from kvorum.cli.arguments import parse
from kvorum.cli.parsers.common import load
for line in sys.argv[1:]:
    load(parse(line.split(), {}).run)
"""
MAIN = """
from kvorum.cli.main import main
sys.exit(main())  # As the installed command does, which also tunes its imports.
"""
IMPORT = """
from kvorum.cli.main import main
code = main(sys.argv[1:])
readers = {"configparser", "dotenv", "javaproperties", "jsonc", "tomllib", "yaml"}
print(code, *readers & sys.modules.keys())
"""
ITS_COMMANDS = (
    "put a b",
    "get a",
    "del a",
    "cas a b c",
    "increment a",
    "ls",
    "du",
    "watch a",
    "txn -",
    "compact 1",
    "import x.json",
    "export",
    "mirror a/ x.json",
    "history a",
    "retention forget a",
    "quota list",
    "rollback a --to 1",
    "revert 1",
    "lock a -- ls",
    "register a 1 -- true",
    "elect a -- ls",
    "lease list",
    "locks list",
    "login",
    "logout",
    "whoami",
    "auth status",
    "auth apply x.yaml",
    "user list",
    "role list",
    "token list",
    "help",
    "version",
    "status",
    "mirrors",
    "top",
    "selftest",
    "member list",
    "transfer",
    "rollout before --replicas 1 --members n-{}:1",
    "rollout after --replicas 1 --members n-{}:1",
)


SERVER_COMMANDS = (
    "serve",
    "dev 3",
    "variables",
    "certs",
    "check",
    "snapshot save x",
    "backup x",
    "recover --data-dir x",
    "wal-dump x",
    "completion bash",
)


def shipped_modules() -> list[str]:
    """Return the server's modules that kvorum-client also contains."""
    settings = tomllib.loads((ROOT / "client/pyproject.toml").read_text())["tool"]["setuptools"]
    return [name.removesuffix(".__init__") for name in settings["py-modules"]]


def alone(program: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-c", f"MODULES = {shipped_modules()!r}" + ALONE + program, *arguments],
        capture_output=True,
        text=True,
        check=False,
    )


def test_client_commands_import_no_server_module() -> None:
    done = alone(COMMANDS, *ITS_COMMANDS)
    assert done.returncode == 0, done.stderr


def test_help_marks_exactly_the_commands_that_need_the_server_package() -> None:
    client = {line.split()[0] for line in ITS_COMMANDS}
    server = {line.split()[0] for line in SERVER_COMMANDS}
    assert server == NEEDS_SERVER_PACKAGE
    assert client | server == {name for names in TOPICS.values() for name in names}


@pytest.mark.parametrize("command", SERVER_COMMANDS)
def test_another_command_says_what_to_install(command: str) -> None:
    done = alone(MAIN, *command.split())
    assert done.returncode == 1
    [line] = done.stderr.splitlines()
    assert line.startswith("kvorum: this command needs the full kvorum package (module ")
    assert "pip install kvorum" not in line, "a package index may have an unrelated package"
    assert line.endswith(" missing). See docs/getting-started/install.md in the kvorum repository.")


@pytest.mark.parametrize(
    ("name", "text", "library"),
    [
        ("a.json", '{"a": 1}', ""),
        ("a.jsonc", '{"a": 1,}', "jsonc"),
        ("a.env", "a=1", "dotenv"),
        ("a.yaml", "a: 1", "yaml"),
        ("a.toml", "a = 1", "tomllib"),
        ("a.ini", "a = 1", ""),
        ("a.properties", "a=1", "javaproperties"),
    ],
)
def test_an_import_has_the_library_of_each_format_and_loads_no_other(
    name: str, text: str, library: str, tmp_path: Path
) -> None:
    (file := tmp_path / name).write_text(text)
    endpoint = f"127.0.0.1:{free_port()}"
    done = alone(IMPORT, "import", str(file), "--dry-run", "--endpoint", endpoint)
    assert done.stdout.splitlines()[-1] == f"0 {library}".strip(), done.stderr


def test_both_projects_are_of_one_version() -> None:
    whole, client = (project(path) for path in ("pyproject.toml", "client/pyproject.toml"))
    for same in ("dynamic", "requires-python", "license", "scripts"):
        assert whole[same] == client[same], same
    assert set(client["dependencies"]) <= set(whole["dependencies"])


def project(path: str) -> dict[str, Any]:
    found: dict[str, Any] = tomllib.loads((ROOT / path).read_text())["project"]
    return found
