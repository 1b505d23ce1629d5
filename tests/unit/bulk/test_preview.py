"""The temporary database of an import's preview."""

import sys
from threading import Thread

import pytest

from kvorum.bulk.planning.preview import Preview


def test_a_preview_can_be_freed_by_another_thread(monkeypatch: pytest.MonkeyPatch) -> None:
    """The garbage collector runs in any thread, such as one of the client's."""
    errors = []
    monkeypatch.setattr(sys, "unraisablehook", errors.append)
    previews = [Preview()]
    thread = Thread(target=previews.clear)
    thread.start()
    thread.join()
    assert [error.exc_value for error in errors] == []
