"""Calls can be copied, and responses can be decoded by several threads at once."""

import sys
import threading
from typing import Any

from msgspec import Struct, defstruct

from kvorum.client.request import from_json

THREADS, SHAPES = 6, 60


def shapes() -> list[type[Struct]]:
    """Create new nested Struct types that have never been decoded."""
    made = [defstruct("Inner", [("x", int, 0)])]
    for number in range(SHAPES):
        made.append(defstruct(f"Outer{number}", [("inner", made[-1] | None, None), ("y", str, "")]))
    return made


def test_threads_may_create_a_decoder_for_one_type_concurrently() -> None:
    """Without a lock, the process crashes."""
    interval = sys.getswitchinterval()
    sys.setswitchinterval(1e-6)
    found: list[str] = []
    try:
        for _ in range(10):
            outer, barrier = shapes()[-1], threading.Barrier(THREADS)

            def decode(outer: type[Struct] = outer, barrier: threading.Barrier = barrier) -> None:
                barrier.wait()
                response: Any = from_json(b'{"y": "told", "inner": {"y": "in"}}', outer)
                found.append(response.y)

            threads = [threading.Thread(target=decode) for _ in range(THREADS)]
            for thread in threads:
                thread.start()
            for thread in threads:
                thread.join()
    finally:
        sys.setswitchinterval(interval)
    assert found == ["told"] * 10 * THREADS
