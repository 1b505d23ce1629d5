"""Editors, deploys and reverts that run at once, while slow applications validate their writes.

The commands, the mirrors and the node are the real ones, in virtual time. Each command has a
message of its own, by which ``rules`` finds its writes in the history.
"""

import json
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, field
from random import Random
from typing import Any, Literal

import pytest

from kvorum.client import Client
from kvorum.client.model import PastChange
from kvorum.client.sync import recorder
from tests.integration.client.interruptions.node import Node, running_node
from tests.support.cli.command_line import CommandLine, Ran
from tests.support.client.virtual_clock import VirtualClock, virtual_time

PREFIX = "pay/"
CHOICES: dict[str, list[object]] = {
    "enabled": [True, False],
    "rate": [1, 2, 3],
    "banner": ["old", "new", None],
    "region": ["eu", "us", None],
}
"""The valid values of each key, where None is a missing one. They are few, so many are equal."""
BAD_RATE = -1
ROUNDS = 8

type Values = dict[str, object]
type Kind = Literal["edit", "merge", "replace", "revert"]


def is_valid(values: Values) -> bool:
    return values.get("rate") != BAD_RATE


@dataclass(eq=False)
class Command:
    """A command, which has run from the store's revision ``began`` to ``ended``."""

    kind: Kind
    words: list[str]
    stdin: str = ""
    file: Values = field(default_factory=dict)  # of a deploy
    reverted: int = 0  # the changeset of a revert
    message: str = ""
    began: int = 0
    ended: int = 0
    ran: Ran = field(init=False)

    @property
    def is_deploy(self) -> bool:
        return self.kind in ("merge", "replace")

    @property
    def is_forced(self) -> bool:
        return "--keep-rejected" in self.words

    @property
    def may_have_typo(self) -> bool:
        return self.kind == "revert" or str(BAD_RATE) in " ".join([*self.words, self.stdin])

    def __str__(self) -> str:
        ran = self.ran
        return (
            f"{self.message} ({' '.join(self.words)} {self.stdin}), from revision {self.began} to "
            f"{self.ended}, exit code {ran.code}: {' '.join((ran.out + ran.err).split())}"
        )


def _pause(seconds: float) -> None:
    threading.Event().wait(seconds)


def _settings_type(validation_s: Callable[[], float]) -> type:
    @dataclass
    class Settings:
        enabled: bool = True
        rate: int = 1
        banner: str = ""
        region: str = ""

        def __post_init__(self) -> None:
            _pause(validation_s())
            if not is_valid(vars(self)):
                raise ValueError("the rate is negative")

    return Settings


class _Team:
    """Chooses commands, and runs them. Like commits, each file is an edit of the one before."""

    def __init__(self, node: Node, client: Client, chance: Random) -> None:
        self.commands: list[Command] = []
        self._node = node
        self._client = client
        self._chance = chance
        self._file: Values = {name: values[0] for name, values in CHOICES.items()}
        self._last_setting: tuple[str, object] = "rate", 1
        self._cli = CommandLine(node.url)

    def start(self) -> None:
        self._run(self._deploy("merge", self._file), 0)

    def play_round(self) -> None:
        """Race some commands with one that is likely to be refused, and then repair."""
        chance = self._chance
        first = chance.choice([self._merge, self._merge, self._replace, self._transaction])
        others = [self._merge, self._merge, self._replace, self._put, self._put, self._transaction]
        others += [self._delete, self._override, self._revert, self._forced_typo]
        racing = [first(is_bad=chance.random() < 0.5)]
        chosen = chance.choices(others, k=chance.choice([1, 1, 2, 3]))
        racing += [choose(is_bad=chance.random() < 0.1) for choose in chosen]
        delays_s = [0, *(chance.uniform(0, chance.choice([0.1, 0.8, 0.8])) for _ in chosen)]
        with ThreadPoolExecutor(len(racing)) as pool:
            list(pool.map(self._run, racing, delays_s))
        _pause(chance.choice([0, 1.5]))
        last = self._run(self._deploy("merge", self._file), 0)
        if last.ran.code or self._client.value(f"{PREFIX}rate", None) == BAD_RATE:
            self._run(self._deploy("replace", self._file), 0)

    def _run(self, command: Command, delay_s: float) -> Command:
        _pause(delay_s)
        command.message = f"command {len(self.commands)}"
        self.commands.append(command)
        command.began = self._node.revision
        words = (*command.words, "-m", command.message, "-o", "json")
        command.ran = self._cli(*words, stdin=command.stdin.encode(), code=None)
        command.ended = self._node.revision
        return command

    def _setting(self) -> tuple[str, object]:
        """Choose a key and its value, which half of the time repeats the last choice."""
        if self._chance.random() < 0.5:
            name = self._chance.choice(list(CHOICES))
            values = [value for value in CHOICES[name] if value is not None]
            self._last_setting = name, self._chance.choice(values)
        return self._last_setting

    def _next_file(self, *, is_bad: bool) -> Values:
        for name in self._chance.sample(list(CHOICES), self._chance.randint(0, 1) + is_bad):
            value = self._chance.choice(
                [each for each in CHOICES[name] if each != self._file[name]]
            )
            self._file = self._file | {name: value}
            if value is not None:
                self._last_setting = name, value
        return self._file | ({"rate": BAD_RATE} if is_bad else {})

    def _deploy(self, kind: Kind, file: Values) -> Command:
        present = {name: value for name, value in file.items() if value is not None}
        words = ["import", "-", "--format", "json", "--prefix", PREFIX, f"--{kind}"]
        return Command(kind, words, json.dumps(present), present)

    def _merge(self, *, is_bad: bool) -> Command:
        return self._deploy("merge", self._next_file(is_bad=is_bad))

    def _replace(self, *, is_bad: bool) -> Command:
        return self._deploy("replace", self._next_file(is_bad=is_bad))

    def _put(self, *, is_bad: bool) -> Command:
        name, value = ("rate", BAD_RATE) if is_bad else self._setting()
        return Command("edit", ["put", PREFIX + name, json.dumps(value)])

    def _forced_typo(self, *, is_bad: bool) -> Command:
        return Command("edit", [*self._put(is_bad=True).words, "--keep-rejected"])

    def _override(self, *, is_bad: bool) -> Command:
        return Command("edit", [*self._put(is_bad=is_bad).words, "--ttl", "1"])

    def _delete(self, *, is_bad: bool) -> Command:
        return Command("edit", ["del", PREFIX + self._setting()[0]])

    def _transaction(self, *, is_bad: bool) -> Command:
        values = dict([self._setting(), ("rate", BAD_RATE) if is_bad else self._setting()])
        self._file = self._file | dict([self._last_setting])  # The next commit follows it.
        puts: list[Any] = [{"put": {"key": PREFIX + k, "value": v}} for k, v in values.items()]
        return Command("edit", ["txn", "-"], json.dumps({"then": puts}))

    def _revert(self, *, is_bad: bool) -> Command:
        recent = [change.changeset for change in self._client.history(prefix=PREFIX, limit=4)]
        number = self._chance.choice(recent)
        return Command("revert", ["revert", str(number)], reverted=number)


def _play(node: Node, clock: VirtualClock, seed: int) -> tuple[list[Command], list[PastChange]]:
    chance, delays = Random(seed), Random(-seed)

    def validation_s() -> float:
        return delays.uniform(0, delays.choice([0.01] * 10 + [0.5] * 9 + [4]))

    def latency_s(path: str) -> float:
        """Delay reverts and checks the most, so that other writes overtake them."""
        is_slow = delays.random() < (0.8 if path.startswith(("/changesets/", "/checks")) else 0.1)
        return delays.uniform(0, 0.5 if is_slow else 0.005)

    with Client(node.url, timeout_s=60) as client, ExitStack() as applications:
        team = _Team(node, client, chance)
        team.start()
        for name in ("shop", "billing")[: 1 + seed % 2]:
            kind = _settings_type(validation_s)
            own = applications.enter_context(Client(node.url, timeout_s=60))
            applications.enter_context(own.mirror(PREFIX, type=kind, application=(name, "v1")))
        _pause(1)
        node.latency_s = latency_s
        for _ in range(ROUNDS):
            clock.restart_limit()
            team.play_round()
        return team.commands, list(client.history(prefix=PREFIX))[::-1]


def play(seed: int) -> tuple[list[Command], list[PastChange]]:
    """Return the commands of a run, and the history of its keys from the oldest change."""
    with (
        pytest.MonkeyPatch.context() as patch,
        virtual_time(patch) as clock,
        running_node() as node,
    ):
        patch.setattr(recorder, "_random", Random(seed))
        patch.setattr(time, "thread_time", lambda: 0.0)  # A mirror paces itself by its CPU time.
        return _play(node, clock, seed)
