"""The refreshing terminal display of `kvorum status` and `kvorum top`."""

import os
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from select import select
from shutil import get_terminal_size
from time import monotonic
from typing import TextIO
lazy import termios  # not on Windows
lazy import tty

from kvorum.cli.signals import SIGNAL_POLL_S, InterruptibleEvent
from kvorum.cli.stdio import Console

PLAIN, BOLD, RED, YELLOW = "\x1b[0m", "\x1b[1m", "\x1b[1;31m", "\x1b[33m"
_HOME, _ERASE_LINE, _ERASE_BELOW = "\x1b[H", "\x1b[2K", "\x1b[J"

type Line = tuple[str, str]
"""A style, and a text that fits the terminal's width."""


def show_live(
    console: Console,
    render: Callable[[os.terminal_size], Iterable[Line]],
    refresh: Callable[[], None],
    interval_s: float,
) -> None:
    """Draw the screen and refresh its data in turn, until the user presses q or Ctrl-C."""
    has_color = not os.environ.get("NO_COLOR")
    with suppress(KeyboardInterrupt), _keyboard(console.stdin) as keyboard:
        while True:
            lines = (
                f"{_ERASE_LINE}{style if has_color else ''}{text}{PLAIN}"
                for style, text in render(get_terminal_size())
            )
            console.say(_HOME + "\n".join(lines) + _ERASE_BELOW)
            console.flush()
            if keyboard is None:
                InterruptibleEvent().wait(interval_s)
            elif _quits_within(keyboard, interval_s):
                return
            refresh()


@contextmanager
def _keyboard(stdin: TextIO) -> Iterator[int | None]:
    """Provide a descriptor that delivers keys without Enter, or None if there is none."""
    if sys.platform == "win32" or not stdin.isatty() or _is_in_background(stdin.fileno()):
        yield None
        return
    modes = termios.tcgetattr(stdin)
    tty.setcbreak(stdin, termios.TCSANOW)
    try:
        yield stdin.fileno()
    finally:
        with suppress(termios.error):  # The terminal was closed.
            termios.tcsetattr(stdin, termios.TCSANOW, modes)


def _is_in_background(terminal: int) -> bool:
    """Return whether changing the terminal's modes would suspend this process."""
    with suppress(OSError):  # Only the controlling terminal has job control.
        return os.tcgetpgrp(terminal) != os.getpgrp()
    return False


def _quits_within(keyboard: int, seconds: float) -> bool:
    end_s = monotonic() + seconds
    while True:
        left_s = max(0.0, end_s - monotonic())
        if select([keyboard], [], [], min(left_s, SIGNAL_POLL_S))[0]:
            if os.read(keyboard, 1) in (b"q", b"Q", b""):
                return True
        elif left_s <= SIGNAL_POLL_S:
            return False
