"""The state of a mirror, which the sync and async clients share."""

import logging
import math
from collections.abc import Callable, Iterable
from contextlib import suppress
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Any, Generic, TypeVar

from kvorum.client.errors import (
    TypeMismatch,
    Unavailable,
)
from kvorum.client.feeds import WatchFeed, WatchOptions, silence_limit_s
from kvorum.client.fields import Fields
from kvorum.client.leasing import lease_clock
from kvorum.client.mirror_cache import CacheFile, Reader
from kvorum.client.model import MISSING, Change, KeyValue
from kvorum.client.request import Response, whole_seconds

T = TypeVar("T")

_log = logging.getLogger("kvorum.client")


Callback = Callable[[], object]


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


class MirrorState(Generic[T]):
    """The value of a mirror and its callbacks. Only the mirror's background loop changes it.

    ``value`` is ``MISSING`` until there is one, and ``revision`` is 0 unless it came from keys.
    """

    def __init__(
        self,
        prefix: str,
        kind: Any,
        heartbeat_s: int | timedelta,
        cache_file: str | Path | None,
        reader: Reader,
    ) -> None:
        self._fields = Fields(prefix)
        self.prefix = self._fields.prefix
        self.value: T = MISSING
        self.revision = 0
        self.error: TypeMismatch | None = None
        self.on_change: list[Callable[[T], object]] = []
        self.on_error: list[Callable[[TypeMismatch], object]] = []
        self._kind = kind
        self._heartbeat_s = whole_seconds(heartbeat_s)
        self._cache = None if cache_file is None else CacheFile(cache_file, self.prefix, reader)
        self._items: dict[str, KeyValue] = {}  # Kept only for the cache.
        self._read_revision = 0

    def current(self) -> T:
        """Return the value, or raise the reason why there is none."""
        if self.value is not MISSING:
            return self.value
        if (error := self.error) is not None:
            raise TypeMismatch(error.detail, key=error.key, field=error.field)
        raise Unavailable(
            f"the keys below {self.prefix!r} have not been read yet, and the mirror has "
            "neither a cache_file with their last values nor a default for every field"
        )

    def feed(self, pulse: Pulse) -> WatchFeed:
        """Return the feed of the changes after the last ones that were applied."""
        first, heartbeat_s = self._read_revision + 1, self._heartbeat_s
        return _MirrorFeed(
            WatchOptions(prefix=self.prefix, from_revision=first, heartbeat_s=heartbeat_s), pulse
        )

    def fall_back(self) -> None:
        """Unless there is a value, take the cached one, or else the type's defaults."""
        if self.value is MISSING and self._cache and (saved := self._cache.load()):
            self._replace_keys(saved.items)
            try:
                self.value, self.revision = self._fields.value(self._kind), saved.revision
            except TypeMismatch as error:
                _log.warning("ignoring the cache file %s: %s", self._cache.path, error)
        if self.value is MISSING:
            with suppress(Exception):  # A field has no default, or a validator rejects them.
                self.value = Fields(self.prefix).value(self._kind)

    def load(self, items: Iterable[KeyValue], revision: int) -> list[Callback]:
        """Replace all keys, and return the callbacks to run."""
        self._replace_keys(items)
        return self._publish(revision)

    def apply(self, change: Change) -> list[Callback]:
        """Apply one revision, and return the callbacks to run."""
        for event in change.events:
            self._set(event.key, event.item)
        return self._publish(change.revision)

    def _replace_keys(self, items: Iterable[KeyValue]) -> None:
        self._fields, self._items = Fields(self.prefix), {}
        for item in items:
            self._set(item.key, item)

    def _set(self, key: str, item: KeyValue | None) -> None:
        self._fields.set(key, item)
        if item is None:
            self._items.pop(key, None)
        elif self._cache is not None:
            self._items[key] = item

    def _publish(self, revision: int) -> list[Callback]:
        self._read_revision = revision
        previous = self.value
        try:
            value: Any = self._fields.value(self._kind)
        except Exception as error:  # noqa: BLE001 - an application's validator can raise anything
            return self._reject(error)
        if self._cache is not None:
            self._cache.save(self._items.values(), revision)
        self.value, self.revision, self.error = value, revision, None
        if value == previous:
            return []
        return [partial(callback, value) for callback in self.on_change]

    def _reject(self, cause: Exception) -> list[Callback]:
        if isinstance(cause, TypeMismatch):
            error = cause
        else:
            detail = f"the keys below {self.prefix!r} are invalid: {cause!r}"
            error = TypeMismatch(detail, key=self.prefix)
            error.__cause__ = cause
        is_new, self.error = str(error) != str(self.error), error
        if not is_new:
            return []
        kept = f"Keeping the value of revision {self.revision}"
        _log.warning("%s. %s", error, kept if self.revision else "There is no earlier value")
        return [partial(callback, error) for callback in self.on_error]
