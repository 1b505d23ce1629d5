"""The file in which a mirror keeps its last valid keys, to start from them during an outage."""

import logging
import os
import tempfile
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

import msgspec
from msgspec import Struct

from kvorum.client.model import KeyValue
from kvorum.client.request import encode, from_json

_log = logging.getLogger("kvorum.client")


class Saved(Struct):
    """The keys below ``prefix`` at one revision."""

    prefix: str
    revision: int
    items: list[KeyValue]


class CacheFile:
    """A file that several processes may share. Its errors are logged, and never stop the mirror."""

    def __init__(self, path: str | Path, prefix: str) -> None:
        self.path = Path(path).absolute()  # A daemon changes its directory.
        self._prefix = prefix
        self._is_failing = False

    def load(self) -> Saved | None:
        """Return the saved keys, or None if the file is missing or unusable."""
        try:
            saved = from_json(self.path.read_bytes(), Saved)
        except FileNotFoundError:
            return None
        except (OSError, ValueError, msgspec.DecodeError) as error:
            _log.warning("ignoring the cache file %s: %s", self.path, error)
            return None
        if saved.prefix != self._prefix:
            _log.warning("ignoring the cache file %s: it is for %r", self.path, saved.prefix)
            return None
        return saved

    def save(self, items: Iterable[KeyValue], revision: int) -> None:
        """Replace the file atomically. Only its owner can read it, since keys may hold secrets."""
        try:
            self._replace(encode(Saved(self._prefix, revision, list(items))))
        except OSError as error:
            if not self._is_failing:
                _log.warning("cannot write the cache file %s: %s", self.path, error)
            self._is_failing = True
        else:
            self._is_failing = False

    def _replace(self, data: bytes) -> None:
        descriptor, name = tempfile.mkstemp(prefix=f".{self.path.name}.", dir=self.path.parent)
        try:
            with os.fdopen(descriptor, "wb") as file:
                file.write(data)
            Path(name).replace(self.path)
        finally:
            with suppress(FileNotFoundError):
                Path(name).unlink()
