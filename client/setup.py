"""Build kvorum-client so that it shares no module file with the package kvorum.

Both provide `import kvorum`, and pip does not track files that two packages own: removing one would
delete the modules of the other. So this wheel installs its modules below `_kvorum_client/`, and
adds two files that point there:

- `kvorum.py` serves imports. Python prefers a directory `kvorum/` to it, so the full package takes
  precedence whenever it is installed. An editable install has no such directory, so `kvorum.py`
  looks for it. Unlike a .pth file, it also works with `pip --target`.
- `_kvorum_client.pth` serves type checkers and editors, which do not run `kvorum.py`.

The sources are in `../service` in a checkout, and in `service` in an sdist. No symlink joins the
two, because Git for Windows checks symlinks out as text files.
"""

import runpy
import shutil
from pathlib import Path

from setuptools import find_packages, setup
from setuptools.command.build_py import build_py
from setuptools.command.sdist import sdist

SOURCE = "service" if Path("PKG-INFO").exists() else "../service"
PACKAGES = (
    "kvorum",
    "kvorum.bulk*",
    "kvorum.cli*",
    "kvorum.client*",
    "kvorum.file_mirror",
    "kvorum.rollout",
    "kvorum.schemas",
    "kvorum.testing",
    "kvorum.util",
)
DIRECTORY = "_kvorum_client"
REDIRECT = f'''\
"""The Python client of kvorum. Its modules are in {DIRECTORY}/kvorum."""

import os


def _package_directory():
    """Prefer an editable install of the full package, which sys.path lists after this file."""
    here = os.path.dirname(__file__)
    for name in os.listdir(here) if os.path.isdir(here) else ():
        if name.startswith("__editable__.kvorum-") and name.endswith(".pth"):
            with open(os.path.join(here, name), "rb") as file:
                package = os.path.join(os.fsdecode(file.readline().strip()), "kvorum")
            if os.path.isfile(os.path.join(package, "__init__.py")):
                return package
    return os.path.join(here, "{DIRECTORY}", "kvorum")


__path__ = [_package_directory()]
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


class SdistWithSources(sdist):
    def make_release_tree(self, base_dir: str, files: list[str]) -> None:
        """Copy the files of `../service` to `service` in the archive."""
        outside = [Path(file) for file in files if Path(file).parts[0] == ".."]
        super().make_release_tree(base_dir, [file for file in files if Path(file) not in outside])
        for file in outside:
            copy = base_dir / file.relative_to("..")
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(file, copy)


version = runpy.run_path(f"{SOURCE}/kvorum/version.py")
setup(
    version=version["VERSION"],
    package_dir={"": SOURCE},
    packages=find_packages(SOURCE, include=PACKAGES),
    cmdclass={"build_py": BuildInOwnDirectory, "sdist": SdistWithSources},
    options=version["build_options"](),
)
