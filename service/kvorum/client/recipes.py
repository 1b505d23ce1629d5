"""The logic of the coordination recipes. No I/O.

The methods of the client state each recipe's guarantee. This module builds their calls and keeps
their state, so that the sync and async clients share it.
"""

import math
import os
import re
from annotationlib import Format
from collections.abc import Callable
from contextvars import ContextVar
from copy import copy, deepcopy
from datetime import UTC, date, datetime
from inspect import signature
from random import SystemRandom
from typing import Any
from uuid import uuid4

from msgspec import Struct
from msgspec.structs import replace

from kvorum.client.coordination.clock import lease_clock
from kvorum.client.coordination.leasing import RESPONSE_S
from kvorum.client.errors import (
    ClientClosed,
    ClientError,
    Conflict,
    DeadlineExceeded,
    Full,
    InvalidRequest,
    LeaseNotFound,
    NotFound,
    NotSignedIn,
    OutcomeUnknown,
    PreconditionFailed,
    ServerFault,
    TypeMismatch,
    UnexpectedAnswer,
)
from kvorum.client.log import log
from kvorum.client.model import MISSING, Duration, KeyValue
from kvorum.client.request import Call, json_text, to_seconds, to_text
from kvorum.client.unknown_fields import Floats, with_unchanged_parts
from kvorum.client.values import decode, difference
from kvorum.client.wire import calls
from kvorum.client.wire.outage_log import OutageLog
from kvorum.schemas.lock_keys import once_key

current_worker: ContextVar[object] = ContextVar("current_worker", default=None)
"""The background work of a recipe from which the running code was called, if any."""

current_campaign: ContextVar[object] = ContextVar("current_campaign", default=None)
"""The ``run_as_leader`` call from which the running code was called, if any."""


def is_outage(error: BaseException) -> bool:
    """Return whether an error will pass once the cluster is back or the token has been replaced."""
    if isinstance(error, BaseExceptionGroup):
        return all(map(is_outage, error.exceptions))
    passing = (DeadlineExceeded, OutcomeUnknown, NotSignedIn, ServerFault, UnexpectedAnswer)
    return isinstance(error, passing) and not isinstance(error, ClientClosed)


def is_temporary(error: BaseException) -> bool:
    """Return whether a recipe's own request can succeed later: after an outage, or with space."""
    return is_outage(error) or isinstance(error, Full)


def _jitter_s(failures: int, first_s: float, limit_s: float) -> float:
    """Return a random delay whose upper bound doubles with each failure."""
    return SystemRandom().uniform(0, min(first_s * 2.0 ** min(failures, 16), limit_s))


class Retries:
    """The backoff of a background loop. It logs an outage once, and ``recovery`` at its end."""

    def __init__(self, what: str, recovery: str = "", limit_s: float = 2.0) -> None:
        self._what = what
        self._limit_s = limit_s
        self._failures = 0
        self._outage_log = OutageLog(recovery)

    def delay_s(self, error: Exception) -> float:
        if not isinstance(error, ClientError):
            log.error("%s. Retrying", self._what, exc_info=error)
        else:
            self._outage_log.failed(self._what, error)
        self._failures += 1
        return 0.05 + _jitter_s(self._failures, 0.05, self._limit_s)

    def succeeded(self) -> None:
        self._failures = 0
        self._outage_log.succeeded()


def takes_argument(function: Callable[..., object]) -> bool:
    """Return whether a function's first parameter is positional and has no default."""
    if not callable(function):
        raise TypeError(f"pass the job's function without calling it, not {function!r}")
    parameters = signature(function, annotation_format=Format.FORWARDREF).parameters
    first = list(parameters.values())[:1]
    return any(
        parameter.kind < parameter.KEYWORD_ONLY and parameter.default is parameter.empty
        for parameter in first
    )


# --- update ----------------------------------------------------------------------------------

_PLAIN = (dict, list, tuple, str, bytes, int, float, bool, type(None), object, type(MISSING))


class Update:
    """The state of a compare-and-set loop on one key."""

    def __init__(self, key: str, default: Any, kind: Any, timeout_s: Duration) -> None:
        self._key = key
        self._default = default
        self._kind = type(default) if kind is None and type(default) not in _PLAIN else kind
        self._is_mapping = self._kind is type(default) and isinstance(default, dict)
        self._started_s = lease_clock()
        self._deadline_s = self._started_s + to_seconds(timeout_s)
        self._least_s = min(to_seconds(timeout_s), RESPONSE_S)
        self._found: KeyValue | None = None
        self._argument: Any = None  # What the function was called with.
        self._floats = Floats()
        self._conflicts = 0
        self._read_s = 0.0

    @property
    def timeout_s(self) -> float:
        """The timeout of the next request. One that starts at the last moment can still succeed."""
        return max(self._deadline_s - lease_clock(), self._least_s)

    def read(self) -> Call[Any]:
        """Build the read of the current value, whose result is the default if there is none."""
        get, self._read_s = calls.get(self._key), lease_clock()

        def found(item: KeyValue | None) -> Any:
            self._found, self._floats = item, Floats()
            self._argument = self._old_value()
            return self._argument

        def missing(error: ClientError) -> Any:
            if not isinstance(error, NotFound) or self._default is MISSING:
                raise error
            return found(None)

        return self._timed(get, read=lambda response: found(get.read(response)), on_error=missing)

    def _timed(self, call: Call[Any], **changes: Any) -> Call[Any]:
        return replace(call, waited_s=lease_clock() - self._started_s, **changes)

    def _old_value(self) -> Any:
        """Return a new copy of the value that was read."""
        if self._found is None:
            return deepcopy(self._default)
        if self._kind is None and self._found.is_json:
            return self._floats.decode(self._found.raw)
        if not self._is_mapping:
            return decode(self._found, self._kind)
        mapping = copy(self._default)  # msgspec cannot build a Counter or a defaultdict.
        mapping.clear()
        mapping.update(decode(self._found, dict))
        return mapping

    def write(self, value: object) -> Call[Any]:
        """Build the conditional write, whose result is false if the key changed after the read."""
        if value is None:
            self._check_none()
        old = self._found or KeyValue(self._key, b"", 0, 0, 0)
        value, content_type = (value, "") if self._found is None else self._encoded(old, value)
        put = calls.put(
            self._key,
            value,
            content_type=content_type,
            lease=old.lease,
            if_revision=old.mod_revision,
        )
        return self._timed(put, takes_request_id=False, on_error=_none_if_outdated)

    def _encoded(self, old: KeyValue, value: object) -> tuple[object, str]:
        """Return the value to put in place of ``old``, and its content type if that is not JSON."""
        if isinstance(value, bytes | bytearray | memoryview):
            return value, "" if old.is_json else old.content_type
        if not old.is_json and self._kind in (None, str, bytes):
            # The function got the bytes or their text, so a string is no JSON string.
            return (value.encode(), old.content_type) if isinstance(value, str) else (value, "")
        if self._kind is None:
            value = self._floats.encode(value)
        elif type(value) is type(self._argument):
            value = with_unchanged_parts(old, dict if self._is_mapping else self._kind, value)
        return (value, "") if old.is_json else (json_text(value), old.content_type)

    def _check_none(self) -> None:
        """Reject a result of None that comes from a missing ``return``."""
        advice = f"{self._key!r} was not updated: return the new value from the function"
        if difference(self._old_value(), self._argument) is not None:
            raise InvalidRequest(f"{advice}, which changed its argument and returned None")
        try:
            decode(KeyValue(self._key, b"null", 0, 0, 0), dict if self._is_mapping else self._kind)
        except TypeMismatch:
            raise InvalidRequest(f"{advice}; its type does not allow None") from None

    def backoff_s(self) -> float:
        """Return a random delay before the next attempt, or raise ``Conflict`` if time is up.

        It grows from the duration of an attempt, which is how long writers can collide.
        """
        self._conflicts += 1
        if (left_s := self._deadline_s - lease_clock()) <= 0:
            raise Conflict(
                f"{self._key!r} was not updated, because other writers changed it first "
                f"{self._conflicts} times: raise timeout_s, or use increment() for a counter"
            )
        return _jitter_s(self._conflicts, lease_clock() - self._read_s, min(left_s, 1.0))


def _none_if_outdated(error: ClientError) -> Any:
    """Ignore the error of a write whose key has changed, or has expired with its lease."""
    if not isinstance(error, PreconditionFailed | LeaseNotFound):
        raise error


# --- once ------------------------------------------------------------------------------------

type Tick = int | float | str | date
"""The identity of one scheduled run: a number, a datetime, a date or a string."""

TICKS_KEPT = 256
_CALLERS_KEPT = 32
_UNSETTLED_MAX = 1024


class Ticks(Struct):
    """The stored record of one name: its greatest ticks in order, and who took the latest ones.

    Once ``ticks`` is full, a tick below all of them may have been taken and dropped.
    """

    ticks: list[int | float | str] = []
    callers: list[str] = []


class AlreadyDecided(Exception):
    """The stored record decides the result of ``once``, so that nothing has to be written."""

    def __init__(self, is_first: bool) -> None:
        self.is_first = is_first


class Once:
    """One call of ``once``, as an update of a key that the permission for its name's locks covers.

    ``unsettled`` belongs to the client, and has the caller IDs of calls that failed and may have
    taken their tick. The next call for that tick inherits them, and so recognises the write.
    """

    def __init__(self, name: str, tick: Tick, unsettled: dict[object, list[str]]) -> None:
        calls.claim_path(calls.QueueKind.LOCK, name)  # Rejects an invalid name.
        self.key = once_key(to_text(name, "name"))
        self._name = name
        self._tick = _stored_tick(tick)
        self._unsettled = unsettled
        self._id = (os.getpid(), name, self._tick)
        self._callers = unsettled.pop(self._id, [uuid4().hex[-15:]])

    def take(self, record: Ticks) -> Ticks:
        """Return the record with this tick added, or raise ``AlreadyDecided``."""
        tick, ticks = self._tick, record.ticks
        is_own = any(caller in record.callers for caller in self._callers)
        if is_own or tick in ticks:
            raise AlreadyDecided(is_own)
        if ticks and isinstance(tick, str) is not isinstance(ticks[0], str):
            raise InvalidRequest(
                f"the tick {tick!r} cannot be ordered with earlier ticks of {self._name!r}, such "
                f"as {ticks[-1]!r}: keep their type, or use another name"
            )
        if len(ticks) >= TICKS_KEPT and _order(tick) < _order(ticks[0]):
            log.warning(
                "skipped the tick %r of %r: it is below the last %d", tick, self._name, TICKS_KEPT
            )
            raise AlreadyDecided(False)
        return Ticks(
            sorted([*ticks, tick], key=_order)[-TICKS_KEPT:],
            [*record.callers, self._callers[0]][-_CALLERS_KEPT:],
        )

    def interrupted(self) -> None:
        """Remember that this call ended without a result, in case it is repeated."""
        self._unsettled.setdefault(self._id, []).extend(self._callers)
        for oldest in list(self._unsettled)[:-_UNSETTLED_MAX]:
            self._unsettled.pop(oldest, None)


def _stored_tick(tick: object) -> int | float | str:
    if isinstance(tick, datetime):  # A naive time must not depend on each worker's time zone.
        tick = (tick if tick.tzinfo else tick.replace(tzinfo=UTC)).timestamp()
    elif isinstance(tick, date):
        return tick.isoformat()
    if isinstance(tick, float) and math.isfinite(tick):
        return int(tick) if tick.is_integer() else tick
    if isinstance(tick, int) and not isinstance(tick, bool):  # A stored bool would be unreadable.
        return tick
    if isinstance(tick, str) and len(tick) <= 128:
        return tick
    raise InvalidRequest(
        f"a tick must be a number, datetime, date or string of up to 128 characters, not {tick!r}"
    )


def _order(tick: float | str) -> tuple[object, ...]:
    """Return a sort key by which numbers within strings are ordered by value: "9" before "10"."""
    if not isinstance(tick, str):
        return (tick,)
    parts = re.split(r"([0-9]+)", tick)
    return [int(part) if at % 2 else part for at, part in enumerate(parts)], tick
