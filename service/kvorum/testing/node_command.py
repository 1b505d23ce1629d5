"""How ``LocalCluster`` runs a node: with this Python, or with a separately installed command.

An application that has only kvorum-client keeps the server's dependencies out of its environment.
Its nodes are run by the ``kvorum serve`` of another one, such as pipx creates.

Either way, a node leads its own process group, and exits when its standard input is closed.
"""

import faulthandler
import gc
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Mapping
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from threading import Thread
from typing import NamedTuple

_CHECK_TIMEOUT_S = 60.0

_EXIT_WITH_PARENT = 'exec 3<&0; (read -r _ <&3; kill -KILL 0) & exec "$0" serve </dev/null'
"""A shell script that runs a command's node, and kills its process group at the end of input."""

_INHERITED = (
    *("PATH", "HOME", "USER", "LANG", "LC_", "TMPDIR", "LD_LIBRARY_PATH", "XDG_"),
    *("ASDF_", "MISE_", "PIPX_", "PYENV_", "UV_"),  # For the launchers of these tools.
)
"""How the variables that a separate command inherits begin.

It would take others for its settings, or import the application's packages through PYTHONPATH.
"""


class Launch(NamedTuple):
    """The arguments with which to start a process."""

    command: list[str]
    environ: dict[str, str]
    directory: Path | None = None


class Launcher(NamedTuple):
    """How to start a node with given settings, and the ``kvorum`` command of the same package."""

    node: Callable[[Mapping[str, str]], Launch]
    cli: Launch


def launcher(directory: Path) -> Launcher:
    """Find the server, or raise ``RuntimeError``. ``directory`` must be empty."""
    if find_spec("kvorum.app") and find_spec("litestar"):
        cli = [sys.executable, "-P", "-m", "kvorum.cli.main"]
        return Launcher(_with_this_python, Launch(cli, _node_environ()))
    command = _find_command(directory)
    return Launcher(
        partial(_with_command, command, directory), Launch([command], _command_environ(), directory)
    )


# --- A separate command ----------------------------------------------------------------------


def _with_command(command: str, directory: Path, settings: Mapping[str, str]) -> Launch:
    environ = {**_command_environ(), "KVORUM_TEST_NODE": "1", "LOG_FORMAT": "human", **settings}
    return Launch(["/bin/sh", "-c", _EXIT_WITH_PARENT, command], environ, directory)


def _command_environ() -> dict[str, str]:
    return {name: value for name, value in os.environ.items() if name.startswith(_INHERITED)}


def _find_command(directory: Path) -> str:
    """Return the first ``kvorum`` on the PATH that has the server, unlike kvorum-client's."""
    found = (shutil.which("kvorum", path=folder) for folder in os.get_exec_path())
    rejected = ""
    for command in dict.fromkeys(str(Path(file).absolute()) for file in found if file):
        reason = _why_unusable(command, directory)
        if reason is None:
            return command
        rejected += f"\n{command}: {reason}"
    raise RuntimeError(
        "test nodes need the full kvorum package, and no kvorum command on the PATH has it. "
        "Install it separately, with `pipx install` or `uv tool install`: see "
        f"docs/getting-started/install.md in the kvorum repository{rejected}"
    )


def _why_unusable(command: str, directory: Path) -> str | None:
    try:
        done = subprocess.run(  # noqa: S603 - the user's PATH chose it
            [command, "variables"],
            cwd=directory,
            env=_command_environ(),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=_CHECK_TIMEOUT_S,
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        return str(error)
    if done.returncode == 0:
        return None
    return done.stderr.decode(errors="replace").strip() or f"exited with code {done.returncode}"


# --- This Python -----------------------------------------------------------------------------


def _with_this_python(settings: Mapping[str, str]) -> Launch:
    return Launch([sys.executable, "-P", "-m", __name__, json.dumps(settings)], _node_environ())


def _node_environ() -> dict[str, str]:
    """Return the environment without the project's own directories in ``PYTHONPATH``.

    A project's ``grpc.py`` would replace the node's. ``python -P`` omits the current directory.
    """
    root, project = Path(__file__).resolve().parents[2], Path.cwd().resolve()

    def is_kept(entry: Path) -> bool:
        has_packages = entry == root or any(entry.glob("*.dist-info"))
        return has_packages or not entry.is_relative_to(project)

    names = os.environ.get("PYTHONPATH", "").split(os.pathsep)
    entries = [Path(name).resolve() for name in names if name]
    if root == project:
        entries.append(root)  # kvorum itself was imported from the current directory.
    return {**os.environ, "PYTHONPATH": os.pathsep.join(map(str, filter(is_kept, entries)))}


def _serve(variables: Mapping[str, str]) -> int:
    """Run one node. Unlike `kvorum serve`, this also runs where a sync is not durable (macOS)."""
    faulthandler.enable()
    gc.disable()  # Imported objects live forever, so scanning them only slows the start.
    from kvorum.app.process import run  # noqa: PLC0415 - only the node's process needs the server
    from kvorum.errors import StartError  # noqa: PLC0415
    from kvorum.settings import load_settings  # noqa: PLC0415
    from kvorum.telemetry.logs import configure_logs  # noqa: PLC0415

    gc.freeze()
    gc.enable()

    def exit_with_parent() -> None:
        os.read(sys.stdin.fileno(), 1)  # Returns when the parent's end of the pipe closes.
        os._exit(1)

    Thread(target=exit_with_parent, daemon=True).start()
    try:
        settings = load_settings(None, variables)
        configure_logs(settings.log_level, "human", sys.stderr)
        return run(settings)
    except StartError as error:
        sys.exit(str(error))


if __name__ == "__main__":
    sys.exit(_serve(json.loads(sys.argv[1])))
