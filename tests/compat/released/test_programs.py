"""The programs of the last release's manual work unchanged, except for the listed breaks.

During a rolling upgrade, each release's client and CLI also meet the other release's nodes.
"""

import json
import os
import re
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from tests.compat.released.breaks import BREAKS
from tests.compat.released.kept import HERE, Released, unpack_manual
from tests.support.processes.nodes import SERVE, NodeProcess
from tests.support.processes.ports import free_port

ROOT = HERE.parents[2]
WITH_CURL = pytest.mark.deploy
WITH_USERS = "docs/how-to/change-settings.md"
PAGES = (
    "docs/reference/python.md",
    "docs/reference/python-behaviour.md",
    "docs/reference/cli.md",
    WITH_USERS,
    "docs/how-to/configure-any-program.md",
    "examples/recipes.md",
    pytest.param("README.md#Quick start", marks=WITH_CURL),  # What precedes it is an excerpt.
    pytest.param("docs/getting-started/tutorial.md", marks=WITH_CURL),
)
MIXES = (
    "upgraded",
    "old-client",
    pytest.param("old-node", marks=pytest.mark.long),  # Applications are upgraded after the nodes.
)


@pytest.fixture(scope="module")
def manual(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return unpack_manual(tmp_path_factory.mktemp("manual"))


def run(*arguments: str | Path, directory: Path, **environ: str) -> str:
    """Run Python with these arguments, which must succeed, and return its output."""
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    ran = subprocess.run(
        [sys.executable, *arguments],
        env=os.environ | {"PATH": path, "XDG_CONFIG_HOME": str(directory)} | environ,
        cwd=directory,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=110,
        check=False,
    )
    assert ran.returncode == 0, ran.stdout + ran.stderr
    return ran.stdout


def add_root(node: NodeProcess) -> dict[str, str]:
    """Let the node start with authentication, and return the variables that log in as root."""
    password = node.directory / "users" / "root"
    password.parent.mkdir()
    password.write_text("correct horse battery")
    node.environ["AUTH_SETUP_DIR"] = str(password.parent)
    return {"KVORUM_USER": "root", "KVORUM_PASSWORD_FILE": str(password)}


@pytest.mark.parametrize("mix", MIXES)
@pytest.mark.parametrize("page", PAGES)
def test_the_examples_of_a_page_work(
    page: str, mix: str, manual: Path, latest_release: Released, tmp_path: Path
) -> None:
    search_path = [latest_release.path, ROOT] if mix == "old-client" else [ROOT]
    with closing(NodeProcess(tmp_path)) as node:
        if mix == "old-node":
            node.command = SERVE
            node.environ["PYTHONPATH"] = str(latest_release.path)
        credentials = add_root(node) if page == WITH_USERS else {}
        node.start(ETCD_ADDRESS=f"localhost:{free_port()}")  # as in `kvorum dev`
        printed = run(
            *("-P", HERE / "follow_page.py", manual / page),
            directory=tmp_path,
            KVORUM_ENDPOINT=node.url,
            PYTHONPATH=os.pathsep.join(map(str, search_path)),
            **credentials,
        )
    listed = tuple(start for each in BREAKS for start in each.examples)
    if mix == "old-node":
        listed += tuple(start for each in BREAKS for start in each.old_node_examples)
    unlisted = [text for text in json.loads(printed) if not text.startswith(listed)]
    assert not unlisted, "\n".join(unlisted)


def test_the_tests_of_the_example_application_pass(manual: Path) -> None:
    assert " passed" in run("-m", "pytest", "test_shop.py", directory=manual / "examples")


def test_a_changed_result_is_noticed(tmp_path: Path) -> None:
    page = tmp_path / "page.md"
    console = "$ true\n[4]\n$ echo other text\nsome text\n$ kvorum -o json version\n{}\n"
    console += "$ cat given\n1\n$ cat given\n1\n$ cp given copy\n$ cat copy\n2\n"
    page.write_text(f"A\n\n```console\n{console}```\nB\n\n```python\nprint(1)  # → 2\n```\n")
    environ = {"KVORUM_ENDPOINT": "http://localhost:1", "PYTHONPATH": str(ROOT)}
    printed = run("-P", HERE / "follow_page.py", page, directory=tmp_path, **environ)
    noticed = [text.split()[0] for text in json.loads(printed)]
    assert noticed == ["true", "kvorum", "cat", "print(1)"]


def test_each_break_has_one_upgrade_step() -> None:
    changelog = (ROOT / "CHANGELOG.md").read_text(encoding="utf-8")
    newest = re.split(r"^## ", changelog, flags=re.MULTILINE)[1]
    section = newest.partition("### Upgrade\n")[2].partition("\n### ")[0]
    steps = [" ".join(step.split()) for step in section.split("\n- ")[1:]]
    assert not [each.step for each in BREAKS if sum(each.step in step for step in steps) != 1]
