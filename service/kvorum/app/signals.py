"""SIGHUP: a daemon is to read its files again, or the terminal in which it was started is gone."""

import asyncio
import os
import signal
from collections.abc import Callable
from typing import Final

_POLL_S: Final = 10.0
_CLOSING_S: Final = 1.0
"""That a shell may need to exit after it has told its jobs."""


class Terminal:
    """The one of this process, unless it was told to outlive it, as by ``nohup``."""

    def __init__(self) -> None:
        self._is_attached = (
            signal.getsignal(signal.SIGHUP) is not signal.SIG_IGN and _has_terminal()
        )

    @property
    def is_closed(self) -> bool:
        """Whoever sat there is done with what was started there."""
        return self._is_attached and not _has_terminal()

    def stop_if_closed(self, end: Callable[[], None]) -> None:
        """Upon the signal: calls ``end`` if it is closed now, or once the shell is gone."""

        def look() -> None:
            if self.is_closed:
                end()

        look()
        asyncio.get_running_loop().call_later(_CLOSING_S, look)

    async def watch_detach(self) -> None:
        """Who leaves the shell and lets the node run gives no signal: later ones mean the files."""
        while _has_terminal():  # noqa: ASYNC110 - nobody tells of it
            await asyncio.sleep(_POLL_S)
        await asyncio.sleep(_POLL_S)  # the signal may be on its way
        self._is_attached = False


def _has_terminal() -> bool:
    try:
        os.close(os.open("/dev/tty", os.O_RDONLY | os.O_NOCTTY))
    except OSError:
        return False
    return True


def install_early_sighup_handler() -> None:
    """Until a node takes over: nobody is to be ended by a signal that others take for harmless."""
    if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN:
        return
    terminal = Terminal()

    def on_sighup(number: int, _frame: object) -> None:
        if terminal.is_closed:
            signal.signal(number, signal.SIG_DFL)
            signal.raise_signal(number)

    signal.signal(signal.SIGHUP, on_sighup)
