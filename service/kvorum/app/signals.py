"""SIGHUP handling.

The signal has two meanings. For a daemon it means "reload your files", and the node reloads its
certificates. It is also sent when the controlling terminal closes, and then the node stops. The two
cases are told apart by checking whether the terminal still exists.

SIGHUP kills the process until this module is imported, so even asyncio is imported only when used.
"""

import os
import signal
from collections.abc import Callable
from typing import Final

_POLL_S: Final = 10.0
_CLOSING_S: Final = 1.0
"""How long a shell may take to exit after it has sent SIGHUP to its jobs."""


class Terminal:
    """The process's controlling terminal. It is ignored if SIGHUP is, as under ``nohup``."""

    def __init__(self) -> None:
        self._is_attached = (
            signal.getsignal(signal.SIGHUP) is not signal.SIG_IGN and _has_terminal()
        )

    @property
    def is_closed(self) -> bool:
        """Whether the process was attached to a terminal that has since closed."""
        return self._is_attached and not _has_terminal()

    def stop_if_closed(self, end: Callable[[], None]) -> None:
        """Call ``end`` if the terminal is closed now, or a moment later as the shell exits."""
        import asyncio  # noqa: PLC0415 - slow to import

        def check() -> None:
            if self.is_closed:
                end()

        check()
        asyncio.get_running_loop().call_later(_CLOSING_S, check)

    async def watch_detach(self) -> None:
        """Wait until the terminal closes, then mark the process as detached from it.

        If the terminal closed without a SIGHUP, a later SIGHUP then reloads instead of stopping.
        """
        import asyncio  # noqa: PLC0415 - slow to import

        while _has_terminal():  # noqa: ASYNC110 - there is no event for this
            await asyncio.sleep(_POLL_S)
        await asyncio.sleep(_POLL_S)  # a SIGHUP may still arrive
        self._is_attached = False


def _has_terminal() -> bool:
    try:
        os.close(os.open("/dev/tty", os.O_RDONLY | os.O_NOCTTY))
    except OSError:
        return False
    return True


def install_early_sighup_handler() -> None:
    """Keep SIGHUP from killing the process during start-up, unless its terminal has closed."""
    if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN:
        return
    terminal = Terminal()

    def on_sighup(number: int, _frame: object) -> None:
        if terminal.is_closed:
            signal.signal(number, signal.SIG_DFL)
            signal.raise_signal(number)

    signal.signal(signal.SIGHUP, on_sighup)
