"""SIGHUP: a daemon is to read its files again, or the terminal in which it was started is gone."""

import asyncio
import os
import signal
from collections.abc import Callable
from typing import Final

_LOOK_S: Final = 10.0
_CLOSING_S: Final = 1.0
"""That a shell may need to exit after it has told its jobs."""


class Terminal:
    """The one of this process, unless it was told to outlive it, as by ``nohup``."""

    def __init__(self) -> None:
        self._counts = signal.getsignal(signal.SIGHUP) is not signal.SIG_IGN and _is_there()

    @property
    def is_closed(self) -> bool:
        """Whoever sat there is done with what was started there."""
        return self._counts and not _is_there()

    def end_with_it(self, end: Callable[[], None]) -> None:
        """Upon the signal: calls ``end`` if it is closed now, or once the shell is gone."""

        def look() -> None:
            if self.is_closed:
                end()

        look()
        asyncio.get_running_loop().call_later(_CLOSING_S, look)

    async def forget_if_left(self) -> None:
        """Who leaves the shell and lets the node run gives no signal: later ones mean the files."""
        while _is_there():  # noqa: ASYNC110 - nobody tells of it
            await asyncio.sleep(_LOOK_S)
        await asyncio.sleep(_LOOK_S)  # the signal may be on its way
        self._counts = False


def _is_there() -> bool:
    try:
        os.close(os.open("/dev/tty", os.O_RDONLY | os.O_NOCTTY))
    except OSError:
        return False
    return True


def heed_early() -> None:
    """Until a node takes over: nobody is to be ended by a signal that others take for harmless."""
    if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN:
        return
    terminal = Terminal()

    def on_hang_up(number: int, _frame: object) -> None:
        if terminal.is_closed:
            signal.signal(number, signal.SIG_DFL)
            signal.raise_signal(number)

    signal.signal(signal.SIGHUP, on_hang_up)
