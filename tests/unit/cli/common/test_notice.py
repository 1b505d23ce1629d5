"""An interrupt is an interrupt, at whatever moment of a wait it comes."""

import signal
import sys
import threading
import time
from types import FrameType

import pytest

from kvorum.cli.output import InterruptibleEvent

OVERLOOKED_S = 20.0


class Interrupt:
    """KeyboardInterrupt at the given call or return within the first function that is called."""

    def __init__(self, moment: int) -> None:
        self._left = moment
        self._outermost: FrameType | None = None
        self.has_come = False

    def __call__(self, frame: FrameType, event: str, _value: object) -> None:
        self._outermost = self._outermost or frame
        self._left -= 1
        if self._left == 0:
            self.has_come = True
            raise KeyboardInterrupt
        if event == "return" and frame is self._outermost:
            sys.setprofile(None)


def test_an_interrupt_at_any_moment_of_a_wait() -> None:
    moment = 0
    has_come = True
    while has_come:
        moment += 1
        notice, interrupt = InterruptibleEvent(), Interrupt(moment)
        notice.set()
        error: BaseException | None = None
        sys.setprofile(interrupt)
        try:
            notice.wait(5)
        except BaseException as raised:  # noqa: BLE001 - which one it is matters
            error = raised
        sys.setprofile(None)
        has_come = interrupt.has_come
        assert isinstance(error, KeyboardInterrupt) == has_come, (moment, error)
    assert moment > 3, "there are some moments"


def test_what_another_thread_gives_ends_one_wait() -> None:
    notice = InterruptibleEvent()
    threading.Thread(target=notice.set).start()
    assert notice.wait(60)
    assert not notice.wait(0.001)


def test_an_interrupt_right_before_it_blocks() -> None:
    """It is seen soon, not when another signal comes. Some of these hit the moment."""
    for number in range(100):
        notice, begins = InterruptibleEvent(), threading.Event()

        def press(begins: threading.Event = begins, steps: int = number) -> None:
            begins.wait()
            for _ in range(steps % 60):
                pass
            signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGINT)

        thread = threading.Thread(target=press)
        thread.start()
        began_s = time.monotonic()
        with pytest.raises(KeyboardInterrupt):
            _wait(notice, begins)
        thread.join()
        assert time.monotonic() - began_s < OVERLOOKED_S, "only the end of the wait showed it"


def _wait(notice: InterruptibleEvent, begins: threading.Event) -> None:
    begins.set()
    notice.wait(OVERLOOKED_S)
