"""The file in which a mirror keeps its last valid keys, to start from them during an outage."""

import logging
import os
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import Protocol

import msgspec
from msgspec import Struct, field

from kvorum.client.interruptions import raise_interruption, suppress_failures
from kvorum.client.model import KeyValue
from kvorum.client.request import encode, from_json
from kvorum.client.wire.cluster_tag import SourceCluster

_log = logging.getLogger("kvorum.client")


class Reader(Protocol):
    """The client that reads the keys."""

    is_for_tests: bool

    def origin(self) -> SourceCluster: ...


class SavedKeys(Struct):
    """The keys below ``prefix`` at one revision, which a mirror read at the Unix time ``time_s``.

    A stored file can lack ``origin`` and ``time_s``.
    """

    prefix: str
    revision: int
    items: list[KeyValue]
    origin: SourceCluster | None = None
    time_s: float = 0.0


class CachedKeys(SavedKeys, omit_defaults=True):
    """The content of a cache file.

    ``other_keys`` are what the type's sources read below other prefixes. Unlike the file, a copy in
    the cluster lacks them, because its readers may have no permission for them.
    """

    other_keys: dict[str, list[KeyValue]] = field(default_factory=dict)


class CacheFile:
    """A file that several processes may share. Its errors are logged, and never stop the mirror."""

    def __init__(self, path: str | Path, prefix: str, reader: Reader) -> None:
        self.path = Path(path).absolute()  # A daemon changes its directory.
        self._prefix = prefix
        self._reader = reader
        self._is_failing = False

    def load(self) -> CachedKeys | None:
        """Return the saved keys, or None if the file is missing, unusable or another cluster's."""
        try:
            saved = from_json(self.path.read_bytes(), CachedKeys)
        except FileNotFoundError:
            return None
        except (OSError, ValueError, msgspec.DecodeError) as error:
            raise_interruption(error)
            reason = str(error)
        else:
            if saved.prefix != self._prefix:
                reason = f"it is for {saved.prefix!r}"
            elif saved.origin and not saved.origin.matches(self._reader.origin()):
                reason = f"it is from another cluster, at {','.join(saved.origin.endpoints)}"
            else:
                return saved
        _log.warning("ignoring the cache file %s: %s", self.path, reason)
        return None

    def save(self, keys: SavedKeys, other_keys: dict[str, list[KeyValue]]) -> None:
        """Replace the file atomically. Only its owner can read it, since keys may hold secrets."""
        origin = self._reader.origin()
        cached = CachedKeys(keys.prefix, keys.revision, keys.items, origin, keys.time_s, other_keys)
        try:
            if not (self._reader.is_for_tests and self._may_be_another_clusters(origin)):
                self._replace(encode(cached))
        except OSError as error:
            raise_interruption(error)
            if not self._is_failing:
                _log.warning("cannot write the cache file %s: %s", self.path, error)
            self._is_failing = True
        else:
            self._is_failing = False

    def discard(self) -> None:
        """Delete the file, unless it may be another cluster's."""
        with suppress_failures(OSError):  # load() reports a file that is not accessible.
            if not self._may_be_another_clusters(self._reader.origin()):
                self.path.unlink()

    def _may_be_another_clusters(self, own: SourceCluster) -> bool:
        with suppress_failures(FileNotFoundError, ValueError, msgspec.DecodeError):
            origin = from_json(self.path.read_bytes(), SavedKeys).origin
            return origin is None or not origin.matches(own)
        return False

    def _replace(self, data: bytes) -> None:
        descriptor, name = tempfile.mkstemp(prefix=f".{self.path.name}.", dir=self.path.parent)
        try:
            with os.fdopen(descriptor, "wb") as file:
                file.write(data)
            Path(name).replace(self.path)
        finally:
            with suppress(FileNotFoundError):
                Path(name).unlink()
