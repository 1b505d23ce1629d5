"""The notifications that systemd gets from a node."""

import asyncio

import pytest

from kvorum.app import announcements
from tests.support.virtual_time import in_virtual_time


@in_virtual_time
async def test_each_status_is_sent_once_after_the_node_listens(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    sent: list[str] = []

    async def send(_address: str, message: str) -> None:
        sent.append(message)

    monkeypatch.setattr(announcements, "_send", send)
    is_listening, states = False, [(False, "starting")]
    task = asyncio.create_task(
        announcements.notify_systemd("@a", lambda: is_listening, lambda: states[-1])
    )
    await asyncio.sleep(10)
    is_listening = True
    for state in ((False, "a peer said\nMAINPID=1"), (True, "serving"), (False, "stopping")):
        states.append(state)
        await asyncio.sleep(10)
    task.cancel()
    assert sent == [
        "READY=1\nSTATUS=not ready: a peer said MAINPID=1",
        "READY=1\nSTATUS=ready",
        "READY=1\nSTATUS=not ready: stopping",
    ]


@in_virtual_time
async def test_a_missing_socket_is_only_a_warning(caplog: pytest.LogCaptureFixture) -> None:
    await announcements.notify_systemd("/nonexistent/notify", lambda: True, lambda: (True, ""))
    assert [record.levelname for record in caplog.records] == ["WARNING"]
    assert "/nonexistent/notify" in caplog.text
