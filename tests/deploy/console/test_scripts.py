"""The console's build is up to date, and its unit tests in ``console/tests`` pass."""

import subprocess
from pathlib import Path

from tools.build_console import PROGRAMS, SOURCE, main


def test_the_console_type_checks_and_the_committed_build_is_current() -> None:
    assert main(["--check"]) == 0


def test_typescript_unit_tests_pass(tmp_path: Path) -> None:
    tests = sorted((SOURCE / "tests").glob("*.test.ts"))
    assert tests
    assert PROGRAMS.is_dir(), "the console's packages are missing; run: make programs"
    options = ["--bundle", "--platform=node", "--format=esm", "--out-extension:.js=.mjs"]
    options += ["--jsx=automatic", "--jsx-import-source=preact", "--log-level=warning"]
    subprocess.run([PROGRAMS / "esbuild", *tests, *options, f"--outdir={tmp_path}"], check=True)
    ran = subprocess.run(
        ["node", "--test", *sorted(tmp_path.glob("*.mjs"))],
        capture_output=True,
        text=True,
        check=False,
    )
    assert ran.returncode == 0, ran.stdout + ran.stderr
