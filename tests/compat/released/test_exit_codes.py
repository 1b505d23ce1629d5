"""A script gets the same exit codes and JSON kinds from the last release and from this one.

The released commands run the same table as today's, so it cannot be edited to fit a change.
"""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.compat.released.breaks import BREAKS
from tests.compat.released.kept import HERE, Released
from tests.support.processes.nodes import SERVE, NodeProcess
from tests.support.processes.ports import free_port


class Step(NamedTuple):
    """A command and its result."""

    command: str
    code: int
    kind: str = ""


SCRIPT = (
    Step("put colour green -o json", 0),
    Step("get colour -o json", 0),
    Step("get nothing -o json", 3, "not-found"),
    Step("get colour --revision 999999 -o json", 1, "future-revision"),
    Step("get colour --no-such-option", 2),
    Step("put colour red --if-absent -o json", 4, "precondition-failed"),
    Step("put colour red --lease nope -o json", 3, "lease-not-found"),
    Step("put _executed 1 -o json", 1, "forbidden"),
    Step(f"put {'k' * 5000} 1 -o json", 1, "too-large"),
    Step("cas colour blue red -o json", 4, "conflict"),
    Step("cas colour green red -o json", 0),
    Step("increment colour -o json", 4, "conflict"),
    Step("del nothing -o json", 3, "not-found"),
    Step("ls nothing/ -o json", 0),
    Step("compact 2 -o json", 0),
    Step("get colour --revision 1 -o json", 1, "compacted"),
    Step("lease show nope -o json", 3, "lease-not-found"),
    Step("lease revoke nope -o json", 3, "lease-not-found"),
    Step("lock free --show -o json", 3, "not-found"),
    Step("lock job -- sh -c 'exit 7'", 7),
    Step("lock job -- ./no-such-program", 127),
    Step("status --once --timeout 30 -o json", 0),
    Step("member list -o json", 0),
    Step("member remove nobody -o json", 1, "failed"),
    Step("export keys.json -o json", 0),
    Step("import keys.json -o json", 0),
    Step("import nothing.json -o json", 1, "failed"),
    Step("snapshot save backup -o json", 0),
    Step("snapshot save ./backup -o json", 4, "conflict"),
    Step("snapshot status backup -o json", 0),
    Step("snapshot status keys.json -o json", 1, "failed"),
    Step("get colour --endpoint $CLOSED --timeout 0.2 -o json", 5, "unavailable"),
    Step("status --once --endpoint $CLOSED --timeout 0.2 -o json", 5),
    Step("role add reader -o json", 0),
    Step("role add reader --output json", 4, "conflict"),
    Step("role delete nothing -o json", 3, "not-found"),
    Step("user delete nobody -o json", 3, "not-found"),
    Step("token create deploy --for nobody -o json", 3, "not-found"),
    Step("token rotate 0123456789abcdef -o json", 3, "not-found"),
    Step("certs --host node1", 0),
    Step("certs --host node2", 2),  # It would drop node1.
    Step("certs --host node1 --host node2", 0),
    Step("certs --host node1:8081", 2),
)


@pytest.fixture
def node(tmp_path: Path) -> Iterator[NodeProcess]:
    one = NodeProcess(tmp_path)
    try:
        yield one
    finally:
        one.close()


def differences(node: NodeProcess, release: Released | None = None) -> dict[str, object]:
    """Run the script with a release's CLI, or else today's, and return the unexpected results."""
    closed = f"http://localhost:{free_port()}"
    expected = {step.command.replace("$CLOSED", closed): [step.code, step.kind] for step in SCRIPT}
    environ = {"KVORUM_ENDPOINT": node.url, "XDG_CONFIG_HOME": str(node.directory)}
    if release:
        environ["PYTHONPATH"] = str(release.path)
    ran = subprocess.run(
        [sys.executable, "-P", HERE / "run_commands.py"],
        input="\n".join(expected),
        env=os.environ | environ,
        cwd=node.directory,
        capture_output=True,
        text=True,
        timeout=110,
        check=False,
    )
    assert ran.returncode == 0, ran.stderr
    results = json.loads(ran.stdout)
    listed = tuple(
        start for each in BREAKS for start in (each.old_examples if release else each.examples)
    )
    return {
        command: results[command]
        for command in expected
        if results[command] != expected[command] and not command.startswith(listed)
    }


def test_todays_commands(node: NodeProcess) -> None:
    node.start()
    assert not differences(node)


@pytest.mark.long  # CI runs the same script with today's node.
def test_todays_commands_with_a_node_of_the_latest_release(
    node: NodeProcess, latest_release: Released
) -> None:
    node.command = SERVE
    node.start(PYTHONPATH=str(latest_release.path))
    assert not differences(node)


def test_the_latest_releases_commands_with_todays_node(
    node: NodeProcess, latest_release: Released
) -> None:
    node.start()
    assert not differences(node, latest_release)
