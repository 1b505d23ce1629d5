"""The keys that a command has written, by which it finds their mirrors."""

from collections.abc import Collection
from typing import NamedTuple

from kvorum.bulk.key_changes import NAMED_KEYS_MAX
from kvorum.util.text import common_prefix, printable


class WrittenKeys(NamedTuple):
    """``keys``, and any others below ``prefix``. A ``revision`` of 0 means the newest settings."""

    keys: Collection[str]
    prefix: str | None
    revision: int = 0

    @property
    def names(self) -> list[str]:
        return [*self.keys] if self.prefix is None else [*self.keys, self.prefix]

    @property
    def only_key(self) -> str | None:
        return self.names[0] if len(self.keys) == 1 and self.prefix is None else None

    @property
    def common_prefix(self) -> str:
        return common_prefix(self.names)

    def overlaps(self, prefix: str) -> bool:
        is_inside = self.prefix is not None and prefix.startswith(self.prefix)
        return is_inside or any(name.startswith(prefix) for name in self.names)

    def may_include(self, shown_key: str) -> bool:
        """Return whether a key that a node has escaped may be among them."""
        if len(self.keys) >= NAMED_KEYS_MAX:  # A large command names only some of its keys.
            return True
        is_below = self.prefix is not None and shown_key.startswith(printable(self.prefix))
        return is_below or printable(shown_key) in map(printable, self.keys)
