"""A team that deploys a file to a prefix, and edits its keys by hand."""

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from kvorum.bulk.writing.journal import current_revision
from kvorum.cli.stdio import Exit
from kvorum.client import Client
from kvorum.client.tool_client import ToolClient
from kvorum.schemas.conventions import DEPLOY_BASES
from tests.support.cli.command_line import TIMEOUT_S, CommandLine, Ran, pasted
from tests.support.processes.nodes import NodeProcess
from tests.support.wait import eventually

type Values = dict[str, object]


@dataclass
class Team:
    """A prefix, with a file that is deployed to it."""

    kvorum: CommandLine
    client: Client
    prefix: str
    file: Path

    def replace(self, values: Values, *options: str, code: int | None = 0) -> Ran:
        return self.load("app.json", json.dumps(values), "--replace", *options, code=code)

    def merge(self, values: Values, *options: str, code: int | None = 0) -> Ran:
        return self.load("app.json", json.dumps(values), "--merge", *options, code=code)

    def load(self, name: str, text: str, *options: str, code: int | None = 0) -> Ran:
        file = self.file.with_name(name)
        file.write_text(text)
        return self.kvorum("import", str(file), "--prefix", self.prefix, *options, code=code)

    def expire(self, *names: str) -> None:
        """Override keys with a TTL, and wait for its end."""
        for name in names:
            self.client.put(self.prefix + name, "override", ttl_s=1)
        eventually("the expiry", lambda: not self.stored.keys() & set(names))

    def edit(self, name: str, value: object, message: str = "") -> None:
        """Write a key by hand, or delete it if the value is None."""
        if value is None:
            self.client.delete(self.prefix + name, message=message)
        else:
            self.client.put(self.prefix + name, value, message=message)

    def conflicts(self, values: Values) -> dict[str, str]:
        """Return the keys on which a merge fails, each with the command that settles it."""
        error = json.loads(self.merge(values, "-o", "json", code=Exit.CONFLICT).err)
        found = error["conflicts"]
        return {each["key"].removeprefix(self.prefix): each["command"] for each in found}

    def paste(self, command: str) -> None:
        self.kvorum(*pasted(command))

    def forget_base(self) -> None:
        self.client.delete(DEPLOY_BASES + self.prefix, missing_ok=True)

    @property
    def stored(self) -> Values:
        items = self.client.range(prefix=self.prefix)
        return {item.key.removeprefix(self.prefix): item.value for item in items}

    @property
    def revision(self) -> int:
        return current_revision(self.client, self.prefix)


@pytest.fixture
def team(node: NodeProcess, kvorum: CommandLine, own: str, tmp_path: Path) -> Iterator[Team]:
    with Client(node.url, timeout_s=TIMEOUT_S) as client:
        yield Team(kvorum, client, own, tmp_path / "app.json")


@contextmanager
def before_write(number: int, action: Callable[[], None]) -> Iterator[None]:
    """Call ``action`` before a command's write with this number. The first is that of the base."""
    original, count = ToolClient.txn, 0

    def txn(client: ToolClient, **parts):
        nonlocal count
        if "when" in parts:
            count += 1
            if count == number:
                action()
        return original(client, **parts)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ToolClient, "txn", txn)
        yield


class Killed(BaseException):
    """Ends a command without its handlers."""


def kill() -> None:
    raise Killed
