"""Two races of a deploy with a take-back, which are too narrow to rely on random runs.

In each, the deploy's file has a value of the rejected change, so the deploy does not write it.
The take-back then resets that key, so the deploy must fail.
"""

import json
from collections.abc import Callable
from typing import Any
from unittest.mock import patch

import pytest

from kvorum.bulk.deploys.bases import StoredBase
from kvorum.cli.stdio import Exit
from kvorum.client import Client, txn
from kvorum.schemas.verdicts import take_back_message
from tests.integration.client.interruptions.node import running_node
from tests.support.cli.command_line import CommandLine
from tests.support.client.virtual_clock import virtual_time

type TakeBack = Callable[[str], object]
"""Takes back one key of the rejected change."""


def _merge(cli: CommandLine, file: dict[str, int], code: int) -> None:
    words = ("import", "-", "--format", "json", "--prefix", "pay/", "--merge")
    cli(*words, stdin=json.dumps(file).encode(), code=code)


def _take_back_before_the_base(cli: CommandLine, take_back: TakeBack) -> None:
    start = StoredBase.start

    def start_late(*arguments: Any) -> bool:
        take_back("a")
        take_back("b")
        return start(*arguments)

    with patch.object(StoredBase, "start", start_late):
        _merge(cli, {"a": 2, "b": 2, "c": 2}, Exit.CONFLICT)


def _deploy_between_two_pages(cli: CommandLine, take_back: TakeBack) -> None:
    take_back("a")
    _merge(cli, {"a": 1, "b": 2, "c": 2}, Exit.CONFLICT)


RACES = (_take_back_before_the_base, _deploy_between_two_pages)


def race_take_back(seed: int) -> None:
    with (
        pytest.MonkeyPatch.context() as monkeypatch,
        virtual_time(monkeypatch),
        running_node() as node,
        Client(node.url) as client,
    ):
        cli = CommandLine(node.url)
        _merge(cli, {"a": 1, "b": 1, "c": 1}, Exit.DONE)
        rejected = client.batch([txn.put("pay/a", 2), txn.put("pay/b", 2)]).revision
        message = take_back_message(rejected)
        RACES[seed - 1](cli, lambda name: client.put(f"pay/{name}", 1, message=message))
