"""Build kvorum-client so that it shares no module file with the package kvorum.

Both provide `import kvorum`, and pip does not track files that two packages own: removing one would
delete the modules of the other. So this wheel installs its modules below `_kvorum_client/`, and
adds two files that point there:

- `kvorum.py` serves imports. Python prefers a directory `kvorum/` to it, so the full package takes
  precedence whenever it is installed. Unlike a .pth file, it also works with `pip --target`.
- `_kvorum_client.pth` serves type checkers and editors, which do not run `kvorum.py`.
"""

import runpy
import shutil
from pathlib import Path

from setuptools import setup
from setuptools.command.build_py import build_py

DIRECTORY = "_kvorum_client"
REDIRECT = f'''\
"""The Python client of kvorum. Its modules are in {DIRECTORY}/kvorum."""

import os

__path__ = [os.path.join(os.path.dirname(__file__), "{DIRECTORY}", "kvorum")]
'''


class BuildInOwnDirectory(build_py):
    def run(self) -> None:
        if self.editable_mode:
            super().run()
            return
        built = Path(self.build_lib)
        if built.exists():  # The wheel would include the files of an earlier build.
            shutil.rmtree(built)
        super().run()
        (built / DIRECTORY).mkdir()
        (built / "kvorum").rename(built / DIRECTORY / "kvorum")
        (built / "kvorum.py").write_text(REDIRECT)
        (built / f"{DIRECTORY}.pth").write_text(f"{DIRECTORY}\n")


setup(
    cmdclass={"build_py": BuildInOwnDirectory},
    options=runpy.run_path("service/kvorum/version.py")["build_options"](),
)
