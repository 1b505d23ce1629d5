"""The logic of the coordination recipes. No I/O.

The methods of the client state each recipe's guarantee. This module builds their calls and keeps
their state, so that the sync and async clients share it.
"""

from copy import deepcopy
from dataclasses import replace
from random import SystemRandom
from typing import Any

from kvorum.client import calls
from kvorum.client.errors import ClientError, Conflict, LeaseNotFound, NotFound, PreconditionFailed
from kvorum.client.leasing import lease_clock
from kvorum.client.model import MISSING, Duration, KeyValue
from kvorum.client.request import Call, to_seconds
from kvorum.client.values import decode

# --- update ----------------------------------------------------------------------------------

_PLAIN = (dict, list, tuple, str, bytes, int, float, bool, type(None), object)
_BACKOFF_S_MIN = 0.002
_BACKOFF_S_MAX = 0.1


class Update:
    """The state of a compare-and-set loop on one key."""

    def __init__(self, key: str, default: Any, kind: Any, timeout_s: Duration) -> None:
        self._key = key
        self._default = default
        self._kind = type(default) if kind is None and type(default) not in _PLAIN else kind
        self._deadline_s = lease_clock() + to_seconds(timeout_s)
        self._found: KeyValue | None = None
        self._conflicts = 0

    def read(self) -> Call[Any]:
        """Build the read of the current value, whose result is the default if there is none."""
        get = calls.get(self._key)

        def found(item: KeyValue) -> Any:
            self._found = item
            return decode(item, self._kind)

        def missing(error: ClientError) -> Any:
            if not isinstance(error, NotFound) or self._default is MISSING:
                raise error
            self._found = None
            return deepcopy(self._default)

        return replace(get, read=lambda response: found(get.read(response)), on_error=missing)

    def write(self, value: object) -> Call[Any]:
        """Build the conditional write, whose result is false if the key changed after the read."""
        old = self._found or KeyValue(self._key, b"", 0, 0, 0)
        content_type = old.content_type if isinstance(value, bytes) and not old.is_json else ""
        put = calls.put(
            self._key,
            value,
            content_type=content_type,
            lease=old.lease,
            if_revision=old.mod_revision,
        )
        return replace(put, takes_request_id=False, on_error=_none_if_outdated)

    def backoff_s(self) -> float:
        """Return a random delay before the next attempt, or raise ``Conflict`` if time is up."""
        self._conflicts += 1
        if lease_clock() >= self._deadline_s:
            raise Conflict(
                f"{self._key!r} was not updated, because other writers changed it first "
                f"{self._conflicts} times: raise timeout_s, or use increment() for a counter"
            )
        limit_s = min(_BACKOFF_S_MIN * 2.0 ** min(self._conflicts, 16), _BACKOFF_S_MAX)
        return SystemRandom().uniform(0, limit_s)


def _none_if_outdated(error: ClientError) -> Any:
    """Ignore the error of a write whose key has changed, or has expired with its lease."""
    if not isinstance(error, PreconditionFailed | LeaseNotFound):
        raise error
