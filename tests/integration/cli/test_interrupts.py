"""A real SIGINT ends a command's wait."""

import signal
import threading
import time

import pytest

from kvorum.cli.signals import InterruptibleEvent

pytestmark = pytest.mark.system

OVERLOOKED_S = 20.0


def test_an_interrupt_right_before_it_blocks() -> None:
    """The interrupt is noticed promptly. Some of the iterations hit the critical moment."""
    for number in range(100):
        notice, begins = InterruptibleEvent(), threading.Event()

        def press(begins: threading.Event = begins, steps: int = number) -> None:
            begins.wait()
            for _ in range(steps % 60):
                pass
            signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGINT)

        thread = threading.Thread(target=press)
        thread.start()
        start_s = time.monotonic()
        with pytest.raises(KeyboardInterrupt):
            _wait(notice, begins)
        thread.join()
        assert time.monotonic() - start_s < OVERLOOKED_S, "only the end of the wait showed it"


def _wait(notice: InterruptibleEvent, begins: threading.Event) -> None:
    begins.set()
    notice.wait(OVERLOOKED_S)
