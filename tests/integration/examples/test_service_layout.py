"""The commands of the guide "Lay out a service" work on a secured node."""

import re
import shlex
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import pytest

from kvorum.cli.stdio import Exit
from kvorum.client import Client
from tests.support.cli.command_line import TIMEOUT_S, CommandLine
from tests.support.examples import commands, fits
from tests.support.processes.nodes import NodeProcess
from tests.support.wait import eventually

GUIDE = Path(__file__).resolve().parents[3] / "docs/how-to/lay-out-a-service.md"


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[CommandLine]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("kvorum.client.sync.recorder.FLUSH_S", 60)
    Path("users").mkdir()
    Path("users/root").write_text("correct horse battery", "utf-8")
    with closing(NodeProcess(tmp_path)) as node:
        node.start(AUTH_SETUP_DIR=str(tmp_path / "users"))
        cli = CommandLine(node.url)
        cli.environ |= {"KVORUM_USER": "root", "KVORUM_PASSWORD_FILE": "users/root"}
        yield cli


def follow(block: str, cli: CommandLine) -> None:
    for command, expected in commands(block):
        line, _, target = command.partition(" > ")
        program, *words = shlex.split(line)
        if program == "cat" and Path(words[0]).exists():
            assert Path(words[0]).read_text("utf-8") == expected
        elif program == "cat":
            Path(words[0]).write_text(expected, "utf-8")
        elif target:
            Path(target).write_bytes(cli(*words).raw)
        else:
            printed, code = cli.shown(*words)
            assert (code, fits(expected, printed)) == (0, True), printed


@dataclass
class Shop:
    settings: dict[str, int]
    secrets: dict[str, str]


def check_dry_runs(cli: CommandLine) -> None:
    """While the service runs, only the user that may deploy gets its answer about a typo."""
    Path("typo.yaml").write_text("rate: many", "utf-8")
    words = ("import", "typo.yaml", "--prefix", "shop/settings/", "--merge", "--dry-run")
    token = Path("shop.token").read_text("utf-8").strip()
    with (
        Client(cli.environ["KVORUM_ENDPOINT"], token=token, timeout_s=TIMEOUT_S) as client,
        client.mirror("shop/", type=Shop, application=("shop", "v1")),
    ):
        eventually("its instance", lambda: any(each.counts for each in client.mirrors().groups))
        assert "no running application was asked" in cli(*words, "--token-file", "review.token").err
        assert "rejects" in cli(*words, "--token-file", "deploy.token", code=Exit.FAILED).err


def test_the_guide(root: CommandLine) -> None:
    blocks = re.findall(
        r"^```console\n(.*?)^```$", GUIDE.read_text("utf-8"), re.MULTILINE | re.DOTALL
    )
    set_up, use, *removal = blocks
    listings = [(noun, "list", "-o", "json") for noun in ("user", "role", "quota", "retention")]
    listings.append(("ls", "--keys-only"))
    before = [root(*words).out for words in listings]

    follow(set_up, root)
    for user in ("ops", "deploy", "review"):
        Path(f"{user}.token").write_bytes(root("token", "create", "job", "--for", user).raw)
    anonymous = CommandLine(root.environ["KVORUM_ENDPOINT"])
    follow(use, anonymous)
    copies = root("ls", "_mirrors/shop/", "--keys-only").lines
    assert copies
    for user in ("deploy", "review"):
        for key in ("shop/secrets/password", *copies):
            denied = anonymous("get", key, "--token-file", f"{user}.token", code=Exit.FAILED)
            assert "may not read" in denied.err
    check_dry_runs(anonymous)

    for block in removal:
        follow(block, root)
    assert [root(*words).out for words in listings] == before
