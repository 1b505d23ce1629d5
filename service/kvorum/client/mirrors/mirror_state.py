"""The state of a mirror, which the sync and async clients share."""

import logging
import math
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from copy import copy
from datetime import timedelta
from functools import cache, partial
from pathlib import Path
from typing import Any, NamedTuple

from msgspec.structs import replace

from kvorum.client.coordination.clock import lease_clock
from kvorum.client.errors import (
    ClientError,
    InvalidRequest,
    TypeMismatch,
    Unavailable,
)
from kvorum.client.mirrors.instance_calls import Identity
from kvorum.client.mirrors.mirror_cache import CacheFile, Reader, SavedKeys
from kvorum.client.mirrors.mirror_record import MirrorRecord
from kvorum.client.mirrors.mirror_report import ValidationReport, changed_keys, report_of
from kvorum.client.mirrors.type_validator import RememberingValidator, TypeValidator
from kvorum.client.mirrors.validator import Invalid, Result, Unchecked, Valid, Validator
from kvorum.client.model import MISSING, Change, KeyValue
from kvorum.client.request import Response, to_text, whole_seconds
from kvorum.client.typed_settings.fields import Fields, KeysByPrefix
from kvorum.client.wire.feeds import WatchFeed, WatchOptions, silence_limit_s
from kvorum.schemas.verdicts import Remark, is_record
from kvorum.util.text import printable

_LOGGED_KEYS_MAX = 50

_log = logging.getLogger("kvorum.client")


type Callback = Callable[[], object]


class Accepted[T](NamedTuple):
    """Valid keys, and the result of their validation."""

    keys: SavedKeys
    result: Valid[T]


class Validated[T](NamedTuple):
    """The stored keys that were validated last, their result, and the newest valid keys."""

    newest: SavedKeys
    result: Result[T]
    accepted: Accepted[T] | None


class Pulse:
    """Whether a watch delivers. A clock decides, so a paused or blocked reader is cut off too."""

    def __init__(self) -> None:
        self._until_s = -math.inf

    @property
    def is_alive(self) -> bool:
        return lease_clock() < self._until_s

    def beat(self, lasts_s: float) -> None:
        self._until_s = lease_clock() + lasts_s

    def end(self) -> None:
        self._until_s = -math.inf


class _MirrorFeed(WatchFeed):
    def __init__(self, options: WatchOptions, pulse: Pulse) -> None:
        super().__init__(options)
        self._beat = partial(pulse.beat, silence_limit_s(options.heartbeat_s))

    def opened(self, head: Response) -> None:
        self._beat()
        super().opened(head)

    def accept(self, event: str, data: str) -> Change | None:
        self._beat()
        return super().accept(event, data)


class MirrorState[T]:
    """The value of a mirror and its callbacks. Only the mirror's background loop changes it.

    ``value`` is ``MISSING`` until there is one, and ``revision`` is 0 unless it came from keys.
    ``validator`` has no keys. With an ``identity``, the running mirror is an instance. With
    ``is_deferred``, the mirror's owner takes the keys from ``validated``, and applies them later.
    """

    def __init__(
        self,
        prefix: str,
        validator: Validator[T],
        heartbeat_s: int | timedelta,
        *,
        cache: CacheFile | None = None,
        record: MirrorRecord | None = None,
        identity: Identity | None = None,
        default: T = MISSING,
        is_deferred: bool = False,
    ) -> None:
        self.prefix = prefix
        self.validator = validator
        self.record = record
        self.identity = identity
        self.is_deferred = is_deferred
        self.value: T = MISSING
        self.revision = 0
        self.error: TypeMismatch | None = None
        self.validated: Validated[T] | None = None
        self.on_change: list[Callable[[T], object]] = []
        self.on_error: list[Callable[[TypeMismatch], object]] = []
        self._default = default
        self._heartbeat_s = whole_seconds(heartbeat_s)
        self._cache = cache
        self._stored = validator.copy()  # With the keys as of ``_read_revision``.
        self._items: dict[str, KeyValue] = {}  # The same keys, if anything needs them.
        self._keeps_items = cache is not None or record is not None or is_deferred
        self._read_revision = 0
        self._accepted: Accepted[T] | None = None  # The keys of ``value``.
        self._valid_revision = 0  # The last revision at which those were the stored keys.
        self._unlogged_source = ""  # The copy or file that ``value`` has just been taken from.
        # What each source last read. One in a cached function reads only in the first validation.
        self._other_keys: dict[str, list[KeyValue]] = {}
        self._unchecked_cache: SavedKeys | None = None  # It needs the keys of another prefix.
        self._warned: set[Remark] = set()
        self._report: Callable[[], ValidationReport | None] = lambda: None

    def current(self) -> T:
        """Return the value, or raise the reason why there is none."""
        if self.value is not MISSING:
            return self.value
        if (error := self.error) is not None:
            raise copy(error)  # Raising the same one would extend its traceback each time.
        raise Unavailable(
            f"the keys below {self.prefix!r} have not been read yet. To start during an outage, "
            "give the mirror a cache_file, which must hold the last values of every prefix that "
            "its type reads, or a default"
        )

    def feed(self, pulse: Pulse) -> WatchFeed:
        """Return the feed of the changes after the last ones that were applied."""
        options = WatchOptions(
            prefix=self.prefix,
            from_revision=self._read_revision + 1,
            heartbeat_s=self._heartbeat_s,
            headers=() if self.record is None else (self.record.watch_header,),
        )
        return _MirrorFeed(options, pulse)

    def checkpoint(self) -> Callable[[], None]:
        """Return a function that undoes all later reads, for the pytest plugin."""
        saved = self.value, self.revision, self.error, self._accepted, self._valid_revision

        def roll_back() -> None:
            self.value, self.revision, self.error, self._accepted, self._valid_revision = saved
            self._unchecked_cache = None
            if self._cache is not None:
                self._cache.discard()

        return roll_back

    @property
    def has_accepted(self) -> bool:
        """Whether ``value`` comes from valid keys, instead of standing in for unknown ones."""
        return self._accepted is not None

    @property
    def valid_keys(self) -> SavedKeys | None:
        """The keys of ``value``. Their revision is 0 if the cluster has lost it."""
        return None if self._accepted is None else self._accepted.keys

    @property
    def report(self) -> ValidationReport | None:
        """The report on the last validation, which is made on first use. Any thread can read it."""
        return self._report()

    def fall_back(self) -> None:
        """Unless there is a value, take the cached one, or else the application's default."""
        with suppress(ClientError):  # The mirror's first read meets it again, and reports it.
            if self.value is MISSING and self._cache and (saved := self._cache.load()):
                self._unchecked_cache = saved
                self._take_cache(saved.other_keys)
                if saved.other_keys:  # They may be outdated, such as a revoked password.
                    self._unchecked_cache = saved
        if self.value is MISSING:
            self.value = self._default

    def load(self, items: Iterable[KeyValue], revision: int) -> Result[T]:
        """Replace all keys, and validate them for :meth:`publish`.

        Like that method and :meth:`apply`, this raises the ``ClientError`` of a validator that
        cannot read another prefix. The value then stays, and the keys must be loaded again.
        """
        keys = {item.key: item for item in items if not is_record(item.key)}
        self._stored = self.validator.updated(keys)
        self._items = keys if self._keeps_items else {}
        self._read_revision = revision
        if self._accepted is not None and self._valid_revision > revision:
            # The cluster has lost that revision, so any copy that it has counts as newer.
            self._accepted = self._accepted._replace(keys=replace(self._accepted.keys, revision=0))
            self._valid_revision = 0
        return self._validate(self._stored)

    def apply(self, changes: Sequence[Change]) -> list[Callback] | None:
        """Apply consecutive revisions with one validation, and return the callbacks to run.

        If several revisions make valid keys invalid, apply none and return None. The caller then
        applies them in parts, so that the value is the last valid one, and the verdict names the
        revision that is at fault.
        """
        events = [
            (change.revision, event)
            for change in changes
            for event in change.events
            if not is_record(event.key)
        ]
        if not events:
            self._read_revision = changes[-1].revision
            return []
        written = {event.key: event.item for _revision, event in events}
        first, last = events[0][0], events[-1][0]
        may_split = self.error is None and first != last
        changed = self._stored.copy() if may_split else self._stored
        changed.update(written)
        result = self._validate(changed)
        if may_split and isinstance(result, Invalid):
            return None
        if self.error is None:
            # The keys were valid until now. Their own revision may have been compacted long ago.
            self._valid_revision = first - 1
        self._stored = changed
        for key, item in written.items():
            self._keep(key, item)
        self._read_revision = last
        callbacks = self.publish(result)
        self._read_revision = changes[-1].revision
        return callbacks

    def publish(
        self, result: Result[T], copies: Iterable[SavedKeys] = (), *, is_first: bool = False
    ) -> list[Callback]:
        """Take the keys if they are valid, or else a newer copy. Return the callbacks."""
        previous = self.value
        previous_keys = self.valid_keys
        items = list(self._items.values())
        keys = SavedKeys(self.prefix, self._read_revision, items, time_s=time.time())
        self._warn(() if isinstance(result, Unchecked) else result.warnings)
        callbacks: list[Callback] = []
        if isinstance(result, Valid):
            self._accept(result, keys)
            self._save(keys)
            self.error = None
        else:
            self._take_cache()
            self.take_newest(copies)
            callbacks += self._reject(self._error_of(result))
            self._log_source(keys)
        if self.record is not None and not isinstance(result, Unchecked):
            # If a date has passed or another prefix has changed, no revert of these keys helps.
            is_revertible = isinstance(result, Valid) or self._is_still_valid()
            valid_revision = self._valid_revision if is_revertible else 0
            self._report = cache(partial(report_of, keys, result, self.valid_keys, valid_revision))
        self.validated = Validated(keys, result, self._accepted)
        if not is_first and self.valid_keys is not previous_keys and self.value != previous:
            callbacks += (partial(callback, self.value) for callback in self.on_change)
        return callbacks

    def take_newest(self, copies: Iterable[SavedKeys]) -> None:
        """Take the newest valid copy, unless the mirror's own keys are at least as new."""
        for saved in sorted(copies, key=lambda saved: -saved.revision):
            if (own := self.valid_keys) is not None and saved.revision <= own.revision:
                return
            is_taken = self._take(saved, "the copy in the cluster")
            if is_taken:
                self._save(saved)
                return

    def _validate(self, validator: Validator[T], cached: KeysByPrefix | None = None) -> Result[T]:
        result = validator.validate(cached=cached)
        if isinstance(result, Unchecked) and result.cause is not None:
            raise result.cause
        return result

    def _validator_of(self, keys: SavedKeys) -> Validator[T]:
        return self.validator.updated({item.key: item for item in keys.items})

    def _error_of(self, result: Invalid | Unchecked) -> TypeMismatch:
        if isinstance(result, Invalid):
            return result.error
        detail = f"cannot check the settings below {self.prefix}: {result.reason}"
        return TypeMismatch(printable(detail), key=self.prefix)

    def _is_still_valid(self) -> bool:
        """Return whether the keys of ``value`` are known to pass a validation now."""
        if (keys := self.valid_keys) is None:
            return False
        return isinstance(self._validator_of(keys).validate(is_question=True), Valid)

    def _keep(self, key: str, item: KeyValue | None) -> None:
        if item is None:
            self._items.pop(key, None)
        elif self._keeps_items:
            self._items[key] = item

    def _take_cache(self, cached: KeysByPrefix | None = None) -> None:
        """Take the keys of the cache file, if they are valid and have not been validated before."""
        saved = self._unchecked_cache
        if self._cache is None or saved is None:
            return
        is_taken = self._take(saved, f"the cache file {self._cache.path}", cached)
        self._unchecked_cache = None
        if is_taken and cached is None:  # The other prefixes have just been read.
            self._save(saved)

    def _take(self, saved: SavedKeys, source: str, cached: KeysByPrefix | None = None) -> bool:
        """Take saved keys if they are valid, and return whether they are."""
        result = self._validate(self._validator_of(saved), cached)
        if not isinstance(result, Valid):
            _log.warning("ignoring %s: %s", source, printable(str(self._error_of(result))))
            return False
        self._accept(result, saved)
        self._unlogged_source = source
        return True

    def _accept(self, result: Valid[T], keys: SavedKeys) -> None:
        self.value = result.value
        self._other_keys.update(result.other_keys)
        self._unchecked_cache = None
        self.revision = keys.revision
        self._accepted = Accepted(keys, result)
        self._valid_revision = keys.revision
        self._unlogged_source = ""

    def _save(self, keys: SavedKeys) -> None:
        if self._cache is not None:
            self._cache.save(keys, self._other_keys)

    def _reject(self, error: TypeMismatch) -> list[Callback]:
        is_new = str(error) != str(self.error)
        self.error = error
        if not is_new:
            return []
        _log.warning("%s. %s", printable(str(error)), self._consequence_of_error())
        return [partial(callback, error) for callback in self.on_error]

    def _consequence_of_error(self) -> str:
        if self.is_deferred:  # The owner may never apply the keys of ``revision``.
            return (
                "Keeping the last valid ones" if self.has_accepted else "There are no earlier ones"
            )
        kept = f"Keeping the value of revision {self.revision}"
        return kept if self.has_accepted else "There is no earlier value"

    def _warn(self, warnings: Sequence[Remark]) -> None:
        for warning in warnings:
            if warning not in self._warned:
                _log.warning("below %r, %s", self.prefix, printable(warning.text))
        self._warned = set(warnings)

    def _log_source(self, keys: SavedKeys) -> None:
        """Log once how far the copy or file that stands in for ``keys`` is behind them."""
        if (valid := self.valid_keys) is None or not self._unlogged_source:
            return
        _log.warning(
            "the mirror of %r uses %s, %s. Keys that have changed since: %s",
            self.prefix,
            self._unlogged_source,
            _age_text(valid, keys.time_s),
            _listed(changed_keys(valid.items, keys.items)),
        )
        self._unlogged_source = ""


def typed_state(
    prefix: str,
    kind: Any,
    heartbeat_s: int | timedelta,
    cache_file: str | Path | None,
    reader: Reader,
    *,
    application: tuple[str, str] | None = None,
    default: Any = MISSING,
) -> MirrorState[Any]:
    """Return the state for the arguments of ``Client.mirror``. ``reader`` is the client."""
    fields = Fields(to_text(prefix, "prefix"))
    prefix = fields.prefix
    if isinstance(default, type):
        raise TypeError(f"default must be a value, such as {default.__name__}(), not a class")
    cache = None if cache_file is None else CacheFile(cache_file, prefix, reader)
    validator = TypeValidator(fields, kind)
    if application is None:
        return MirrorState(prefix, validator, heartbeat_s, cache=cache, default=default)
    if kind is None:
        raise InvalidRequest("application requires a type, which validates the settings")
    record = MirrorRecord(prefix, application, kind)
    return MirrorState(
        prefix,
        RememberingValidator(validator),
        heartbeat_s,
        cache=cache,
        record=record,
        identity=Identity(prefix, record.verdict_key),
        default=default,
    )


def _age_text(saved: SavedKeys, now_s: float) -> str:
    from kvorum.util.sizes import duration_text  # noqa: PLC0415  # It would slow every CLI start.

    if not saved.time_s:
        return "whose age is unknown"
    return f"which is {duration_text(max(now_s - saved.time_s, 0))} old"


def _listed(keys: list[str]) -> str:
    listed = printable(", ".join(keys[:_LOGGED_KEYS_MAX])) or "none"
    omitted = len(keys) - _LOGGED_KEYS_MAX
    return f"{listed} and {omitted} more" if omitted > 0 else listed
