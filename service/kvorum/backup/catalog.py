"""The backup process's view of its target, which it keeps up to date without listing it again."""

from collections.abc import Iterable
from threading import Lock

from kvorum.backup.files import (
    File,
    FileDamaged,
    TimelineOrigin,
    dated,
    decode_origin,
    encode_origin,
    files_of,
    origin_name,
    origin_owner,
)
from kvorum.backup.ports import Clock
from kvorum.backup.targets import Target, Upload
from kvorum.backup.timelines import Timeline, timelines_of
from kvorum.util.reporting import Reporter, ToolError

LIST_MS = 300_000
"""The interval of listings per 1,000 files, which is one request to an object store."""
_PAGE_NAMES = 1000
_RECENT_MS = (600_000, 3_600_000, 86_400_000)


def read_origin(target: Target, name: str) -> TimelineOrigin:
    try:
        return decode_origin(name, b"".join(target.read(name)))
    except ValueError as error:
        raise FileDamaged(f"{target.shown(name)}: {error}") from error


def origins_among(names: Iterable[str], files: Iterable[File]) -> set[str]:
    """Return the names of the origins and supplements of the timelines that have ``files``."""
    owners = {(file.prefix, file.timeline) for file in files}
    return {name for name in names if name.endswith(".origin") and origin_owner(name) in owners}


class Catalog:
    """The files with one prefix: a listing, plus what this process has changed since.

    It is thread-safe. Methods raise ToolError.
    """

    def __init__(self, target: Target, prefix: str, clock: Clock, reporter: Reporter) -> None:
        self._target, self._prefix, self._clock, self._reporter = target, prefix, clock, reporter
        self._lock, self._listing = Lock(), Lock()
        self._files: set[File] = set()
        self._added: set[File] = set()  # since the current listing started
        self._origins: dict[str, TimelineOrigin] = {}  # by file name; some may not be stored yet
        self._stored_origins: set[str] = set()
        self._unconfirmed: set[File] = set()
        self._stale_ms: int | None = None  # when the next listing is due

    @property
    def is_stale(self) -> bool:
        return self._stale_ms is None or self._clock.monotonic_ms() >= self._stale_ms

    def recent(self) -> list[Timeline]:
        """List only the newest files. Their relations are unknown, and the clock may hide some."""
        for age_ms in _RECENT_MS:
            after = dated(self._prefix, self._clock.unix_ms() - age_ms)
            if files := self._parsed(self._target.names(f"{self._prefix}-", after)):
                return timelines_of(files, {})
        return []

    def refresh(self) -> None:
        """List the target, to notice files that others have added or deleted."""
        with self._listing:
            with self._lock:
                self._added.clear()
            names = self._target.names(f"{self._prefix}-")
            files = self._parsed(names)
            stored = origins_among(names, files)
            for name in sorted(stored - self._origins.keys()):
                try:
                    self._origins[name] = read_origin(self._target, name)
                except ToolError as error:  # Its timeline then seems unrelated, which is safe.
                    self._reporter.warn(f"cannot read what a restored cluster continues: {error}")
                    if isinstance(error, FileDamaged):
                        stored.remove(name)
            with self._lock:
                self._files, self._stored_origins = self._added.union(files), stored
            self._stale_ms = self._clock.monotonic_ms() + LIST_MS * (1 + len(names) // _PAGE_NAMES)

    def timelines(self, *unstored: File) -> list[Timeline]:
        with self._lock:
            files = (self._files - self._unconfirmed).union(unstored)
        return timelines_of(files, self._origins.copy())

    def expect(self, file: File) -> None:
        """Ignore a file in listings until it is added. A failed upload may leave it unverified."""
        with self._lock:
            self._unconfirmed.add(file)

    def add(self, file: File) -> None:
        """Note that a file was stored."""
        with self._lock:
            self._files.add(file)
            self._added.add(file)
            self._unconfirmed.discard(file)

    def remove(self, file: File) -> None:
        self._target.remove(file.name)
        with self._lock:
            self._files.discard(file)
            self._added.discard(file)

    def set_origin(self, timeline: str, origin: TimelineOrigin, supplement: str = "") -> None:
        self._origins[origin_name(self._prefix, timeline, supplement)] = origin

    def store_origin(self, timeline: str) -> None:
        """Store a timeline's origin and supplements, unless the target has them."""
        for name, origin in self._origins.copy().items():
            if name not in self._stored_origins and origin_owner(name) == (self._prefix, timeline):
                self._target.keep(Upload([encode_origin(name, origin)]), name, lambda _done: None)
                self._stored_origins.add(name)

    def _parsed(self, names: Iterable[str]) -> list[File]:
        return [file for file in files_of(names) if file.prefix == self._prefix]
