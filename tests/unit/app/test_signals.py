"""SIGHUP and the controlling terminal."""

import asyncio

import pytest

from kvorum.app import signals
from kvorum.app.signals import Terminal
from tests.support.virtual_time import in_virtual_time


@in_virtual_time
async def test_a_detached_terminal_is_ignored(monkeypatch: pytest.MonkeyPatch) -> None:
    is_there = [True]
    monkeypatch.setattr(signals, "_has_terminal", lambda: is_there[0])
    terminal = Terminal()
    watching = asyncio.create_task(terminal.watch_detach())
    await asyncio.sleep(100)
    seen = [terminal.is_closed]
    is_there[0] = False
    seen.append(terminal.is_closed)  # the signal comes at once
    await watching
    seen.append(terminal.is_closed)
    assert seen == [False, True, False]


@in_virtual_time
async def test_sighup_may_arrive_before_the_terminal_closes(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    is_there = [True]
    monkeypatch.setattr(signals, "_has_terminal", lambda: is_there[0])
    terminal, ended = Terminal(), asyncio.Event()
    terminal.stop_if_closed(ended.set)
    await asyncio.sleep(100)  # The signal was meant to reopen log files.
    assert not ended.is_set()
    terminal.stop_if_closed(ended.set)
    is_there[0] = False
    await ended.wait()
