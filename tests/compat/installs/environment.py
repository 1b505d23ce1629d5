"""Virtual environments populated by pip or uv, and the `kvorum` command in them."""

import os
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

from tests.support.wait import eventually

BIN = Path(sys.executable).parent
CLEAN = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}


def run(*command: str | Path, cwd: Path, environ: Mapping[str, str] | None = None) -> str:
    """Run a command and return its combined output. Fail with the output if it fails."""
    done = subprocess.run(
        command,
        cwd=cwd,
        env={**CLEAN, **(environ or {})},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    assert done.returncode == 0, f"{command} ended with {done.returncode}:\n{done.stdout}"
    return done.stdout


class Environment:
    """A virtual environment, and a working directory outside the checkout."""

    def __init__(self, directory: Path, root: Path) -> None:
        """Use the virtual environment at ``root``."""
        self.directory = directory
        self.python = root / "bin" / "python"

    @classmethod
    def new(cls, directory: Path, python: str = sys.executable) -> Environment:
        run(python, "-m", "venv", directory / "venv", cwd=directory)
        return cls(directory, directory / "venv")

    def pip(self, *words: str | Path) -> str:
        """Run the pip that came with this Python, with the user's configuration."""
        return run(self.python, "-m", "pip", *words, cwd=self.directory)

    def uv(self, *words: str | Path) -> str:
        """Run `uv pip`, which is faster than pip and can resolve to the lowest versions."""
        return run(
            BIN / "uv", "pip", *words, "--quiet", "--python", self.python, cwd=self.directory
        )

    def kvorum(self, *words: str, endpoint: str = "") -> str:
        program = self.python.with_name("kvorum")
        return run(program, *words, cwd=self.directory, environ={"KVORUM_ENDPOINT": endpoint})

    def refusal(self, *words: str) -> str:
        """Run a `kvorum` command that must exit with 1, and return its standard error."""
        program = self.python.with_name("kvorum")
        done = subprocess.run(
            [program, *words], cwd=self.directory, capture_output=True, text=True, check=False
        )
        assert done.returncode == 1, done
        return done.stderr

    def pytest(self, *paths: str, checkout: Path, node: Environment | None = None) -> None:
        """Run tests of ``checkout`` in this environment, with nodes from ``node`` if given."""
        self.uv("install", "pytest", "pytest-asyncio", "pytest-timeout", "hypothesis", "pyyaml")
        environ = {} if node is None else {"KVORUM_NODE_PYTHON": str(node.python)}
        options = ("-q", "-p", "no:cacheprovider")
        run(self.python, "-m", "pytest", *options, *paths, cwd=checkout, environ=environ)


class DevCluster:
    """A `kvorum dev 5` cluster from an environment, on free ports."""

    def __init__(self, environment: Environment) -> None:
        self._log = environment.directory / "dev.log"
        with self._log.open("wb") as log:
            self._process = subprocess.Popen(
                [environment.python.with_name("kvorum"), "dev", "5"],
                cwd=environment.directory,
                env=CLEAN,
                stdout=log,
                stderr=log,
            )

    def __enter__(self) -> str:
        """Wait for a leader and return the cluster's KVORUM_ENDPOINT."""
        return eventually("five nodes with a leader", self._endpoint)

    def _endpoint(self) -> str:
        printed = self._log.read_text()
        assert self._process.poll() is None, printed
        return printed.partition("export KVORUM_ENDPOINT=")[2].partition("\n")[0]

    def __exit__(self, *_: object) -> None:
        self._process.terminate()
        self._process.wait(timeout=60)
