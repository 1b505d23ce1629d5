"""An in-memory store with full history, as one side of a migration."""

import asyncio
from collections.abc import AsyncGenerator, Sequence

from kvorum.migration.etcd_store import (
    Change,
    Entry,
    LeaseExpired,
    Mark,
    Page,
    RevisionCompacted,
    Unreachable,
    WriteRejected,
)

PAGE_KEYS = 3
LONGEST_KEY = 20


class MemoryStore:
    """An in-memory store that rejects keys longer than 20 bytes."""

    operations_max = 4
    takes_any_key = False

    def __init__(self, name: str) -> None:
        self.name = name
        self.history: list[Change] = []
        self.oldest = 0
        """States before this revision are compacted."""
        self.leases: dict[str, float] = {}
        self.is_out_of_reach = False
        self.loses_answers = 0
        """The number of writes that are applied but get no response."""
        self.pages_read = 0
        self.compacts_after_pages = 0
        self._changed = asyncio.Condition()

    def state(self, revision: int = 0) -> dict[bytes, Entry]:
        found: dict[bytes, Entry] = {}
        for change in self.history[: revision or None]:
            for entry in change.entries:
                found.pop(entry.key, None)
                if entry.value is not None:
                    found[entry.key] = entry._replace(revision=change.revision)
        return dict(sorted(found.items()))

    @property
    def values(self) -> dict[bytes, bytes | None]:
        """Return the values by key, without migration markers."""
        state = self.state().values()
        return {entry.key: entry.value for entry in state if not entry.key.startswith(b"_moves/")}

    async def change(self, *entries: Entry) -> int:
        async with self._changed:
            self.history.append(Change(len(self.history) + 1, entries))
            self._changed.notify_all()
        return len(self.history)

    async def put(self, **values: str) -> int:
        entries = (Entry(key.encode(), value.encode()) for key, value in values.items())
        return await self.change(*entries)

    async def end(self, lease: str) -> None:
        del self.leases[lease]
        bound = [entry.key for entry in self.state().values() if entry.lease == lease]
        await self.change(*(Entry(key, None) for key in bound))

    async def cluster_id(self) -> str:
        return self.name

    async def count(self) -> int:
        return len(self.state())

    async def revision(self) -> int:
        return len(self.history)

    async def page(
        self, after: bytes | None = None, *, revision: int = 0, keys_only: bool = False
    ) -> Page:
        self._check()
        self.pages_read += 1
        if self.compacts_after_pages and self.pages_read > self.compacts_after_pages:
            self.oldest, self.compacts_after_pages = len(self.history) + 1, 0
            await self.put(new="1")
        if revision and revision < self.oldest:
            raise RevisionCompacted
        found = [entry for entry in self.state(revision).values() if entry.key > (after or b"")]
        entries = found[:PAGE_KEYS]
        if keys_only:
            entries = [entry._replace(value=b"") for entry in entries]
        return Page(revision or len(self.history), entries, len(found) > PAGE_KEYS)

    async def get(self, key: bytes) -> Entry | None:
        self._check()
        return self.state().get(key)

    async def write(self, entries: Sequence[Entry], mark: Mark) -> int | None:
        self._check()
        assert len(entries) <= self.operations_max
        assert len({entry.key for entry in entries}) == len(entries), "a key is written twice"
        if any(len(entry.key) > LONGEST_KEY for entry in entries):
            raise WriteRejected("the key is too long")
        if any(entry.lease and entry.lease not in self.leases for entry in entries):
            raise LeaseExpired
        found = self.state().get(mark.key)
        if (found.revision if found else 0) != mark.revision:
            return None
        made = await self.change(*entries, Entry(mark.key, mark.value))
        if self.loses_answers:
            self.loses_answers -= 1
            raise Unreachable(f"{self.name} is silent")
        return made

    async def changes(self, revision: int) -> AsyncGenerator[Sequence[Change]]:
        self._check()
        while True:
            async with self._changed:
                while len(self.history) < revision:
                    await self._changed.wait()
            if revision < self.oldest:
                raise RevisionCompacted
            news = self.history[revision - 1 :]
            yield news
            revision += len(news)

    async def ttl_s(self, lease: str) -> float:
        self._check()
        return self.leases.get(lease, 0)

    async def hold(self, lease: str, ttl_s: float) -> bool:
        self._check()
        is_new = lease not in self.leases
        self.leases[lease] = ttl_s
        return is_new

    def _check(self) -> None:
        if self.is_out_of_reach:
            raise Unreachable(f"{self.name} is out of reach")
