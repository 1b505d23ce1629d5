"""A Ctrl-C at each function call of a ``with`` block's entry and exit leaves nothing held."""

import sys
from collections.abc import Callable, Iterator
from itertools import count
from types import FrameType
from typing import Any
from uuid import uuid4

import pytest

from kvorum.client import Client
from tests.support.wait import eventually

_MODULES = ("claims.py", "holding.py", "lease.py", "admission.py")


def is_interrupted(action: Callable[[], object], at: int) -> bool:
    """Run ``action``, and interrupt one of the calls that lock and lease code makes or gets."""
    calls = count()

    def trace(frame: FrameType, _event: str, _argument: object) -> None:
        caller = frame.f_back.f_code if frame.f_back else frame.f_code
        is_generator = frame.f_code.co_flags & 0x20  # Python may be closing it, and ignore errors.
        is_own = caller.co_filename.endswith(_MODULES) and not is_generator
        if is_own and frame.f_code.co_name not in ("__exit__", "remove") and next(calls) == at:
            raise KeyboardInterrupt

    earlier = sys.gettrace()
    sys.settrace(trace)
    try:
        action()
    except KeyboardInterrupt:
        return True
    finally:
        sys.settrace(earlier)
    return False


@pytest.fixture
def client(url: str) -> Iterator[Client]:
    with Client(url) as opened:
        yield opened


@pytest.mark.parametrize("kind", ["own lease", "shared lease", "semaphore", "release"])
def test_an_interrupted_lock_is_released(client: Client, kind: str) -> None:
    name = uuid4().hex

    def use(lock: Any) -> None:
        if kind == "release":
            lock.acquire().release()
        else:
            with lock:
                pass

    with client.lease(300) as lease:
        for at in count():
            options: dict[str, Any] = {"lease": lease} if kind == "shared lease" else {"ttl_s": 300}
            if kind == "semaphore":
                lock: Any = client.semaphore(f"{name}-{at}", 2, **options)
            else:
                lock = client.lock(f"{name}-{at}", **options)
            if not is_interrupted(lambda lock=lock: use(lock), at):
                break
            assert not lock.is_held
        assert at > 30
        eventually(
            "no entry is left",
            lambda: not [item for item in client.range(prefix="_") if name in item.key],
        )


def test_a_lease_whose_exit_is_interrupted_is_revoked(client: Client) -> None:
    ids = set()
    for at in count():
        lease = client.lease(300).__enter__()
        ids.add(lease.id)
        if not is_interrupted(lambda lease=lease: lease.__exit__(None, None, None), at):
            break
    assert at > 3
    eventually("all are revoked", lambda: ids.isdisjoint(each.id for each in client.leases.list()))
