"""Add the console's copy of the manual, the commit of a development version, and compiled modules.

The hot modules are compiled if KVORUM_COMPILE=1, which ``make wheels`` sets. Python imports a
compiled extension in preference to the source file beside it. Other builds are pure Python, which
behaves the same but is slower.
"""

import os
import runpy
import sys
import tomllib
from pathlib import Path
from typing import TYPE_CHECKING

from setuptools import setup

if TYPE_CHECKING:
    from setuptools import Extension


def extensions() -> list[Extension]:
    """Return extensions for `[tool.kvorum] compiled`, or none if pip only wants metadata."""
    if os.environ.get("KVORUM_COMPILE") != "1" or "dist_info" in sys.argv:
        return []
    from mypyc.build import mypycify  # noqa: PLC0415 # only compiled builds need mypyc

    project = tomllib.loads(Path("pyproject.toml").read_text(encoding="utf-8"))
    modules = [f"service/kvorum/{name}.py" for name in project["tool"]["kvorum"]["compiled"]]
    os.environ["MYPYPATH"] = "service"
    options = (
        # Take types from the target environment, which may differ from the build environment.
        f"--python-executable={os.environ.get('KVORUM_COMPILE_FOR', sys.executable)}",
        # Strict checking is left to `make check`, because a build may lack the type stubs.
        "--config-file=",
        "--follow-imports=silent",
        "--ignore-missing-imports",
        "--explicit-package-bases",
    )
    made = mypycify(
        [*options, *modules],
        opt_level=os.environ.get("KVORUM_COMPILE_LEVEL", "3"),
        debug_level="0",
        group_name="kvorum",
    )
    for extension in made:  # Python's flags enable this warning, which triples gcc's run time.
        extension.extra_compile_args.append("-Wno-misleading-indentation")
    return made


if not Path("PKG-INFO").exists():  # An sdist has the copy instead of the manual.
    runpy.run_path("tools/console_manual.py", run_name="__main__")

setup(
    ext_modules=extensions(),
    options=runpy.run_path("service/kvorum/version.py")["build_options"](),
)
