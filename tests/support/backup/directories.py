"""Writes to a real node, and makes it lose writes by replacing its data directory."""

import shutil
from pathlib import Path

from kvorum.client import Client
from tests.support.backup.following import offline
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess


def data_of(node: NodeProcess) -> Path:
    return Path(node.environ["DATA_DIR"])


def write(node: NodeProcess, **values: object) -> None:
    """Write keys in order. None deletes a key."""
    with Client(node.url) as client:
        for key, value in values.items():
            if value is None:
                client.delete(key)
            else:
                client.put(key, value)


def served(node: NodeProcess) -> dict[str, object]:
    return {line["key"]: line["value"] for line in CommandLine(node.url)("export").json_lines}


def restore(source: Path, node: NodeProcess, *options: str, code: int = 0) -> str:
    own = f"--self-id={node.environ['SELF_ID']}", f"--self-address={node.environ['SELF_ADDRESS']}"
    options = *own, "--other-nodes=", f"--data-dir={data_of(node)}", *options
    return offline("snapshot", "restore", str(source), *options, code=code).err


def fork(node: NodeProcess) -> Path:
    """Make the node lose writes and reuse their revisions. Return the directory that has them."""
    data, image, lost = data_of(node), node.directory / "image", node.directory / "lost"
    node.start()
    write(node, same=0, updated=0, deleted=0, both=0, newer=0, deleted_and_newer=0)
    node.stop()
    shutil.copytree(data, image)
    node.start()
    write(node, created=1, updated=1, deleted=None, both=1, deleted_and_newer=None, again=1)
    node.stop()
    data.rename(lost)
    image.rename(data)
    node.start()
    write(node, later=2, both=2, newer=2, deleted_and_newer=2, again=1)
    return lost
