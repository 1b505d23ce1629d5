"""The names of records for people, and the identifiers that a write's response gives to them."""

import re
from collections.abc import Iterable
from functools import lru_cache
from hashlib import blake2b
from typing import Final, NamedTuple

from kvorum.errors import InvalidRequest
from kvorum.schemas.verdicts import RecordName, parse_verdict_key, release_name

HIDDEN_NAME: Final = "an application"
"""What a caller who may not read the whole prefix gets instead of a name."""
EVERY_FOLLOWER: Final = "*"
_ID: Final = re.compile(r"[0-9a-f]{10}")
_FOLLOWERS_MAX: Final = 40
"""Beyond this many items, a response has ``EVERY_FOLLOWER``, which keeps its header small."""


@lru_cache(maxsize=4096)
def parts_of_record(record: str) -> RecordName:
    """Return the names in the key of a verdict, which must be valid."""
    name = parse_verdict_key(record)
    assert name is not None, "records are validated when their stream or watch opens"
    return name


@lru_cache(maxsize=4096)
def name_of(record: str) -> str:
    name = parts_of_record(record)
    return release_name(name.application, name.release)


@lru_cache(maxsize=4096)
def follower_id(prefix_or_record: str) -> str:
    return blake2b(prefix_or_record.encode(), digest_size=5).hexdigest()


def encode_followers(prefixes: Iterable[str] | None, accepting: Iterable[str]) -> str:
    """Identify the followed prefixes that a write concerns, and the records that accept it.

    ``prefixes`` is None if they are not all known.
    """
    if prefixes is None:
        return EVERY_FOLLOWER
    items = sorted(map(follower_id, (*prefixes, *accepting)))
    return ",".join(items) if len(items) <= _FOLLOWERS_MAX else EVERY_FOLLOWER


class Followers(NamedTuple):
    """The decoded followers of one or more writes. Without any, all prefixes are concerned."""

    items: frozenset[str]

    @classmethod
    def decode(cls, text: str) -> Followers:
        """Raise ``InvalidRequest`` for other text, which would select no mirror at all."""
        items = frozenset(filter(None, map(str.strip, text.split(","))))
        if not all(item == EVERY_FOLLOWER or _ID.fullmatch(item) for item in items):
            raise InvalidRequest(
                "followers must be values of the header Kvorum-Followers, joined by commas"
            )
        return cls(items)

    def concerns(self, prefix: str) -> bool:
        return not self.items or EVERY_FOLLOWER in self.items or follower_id(prefix) in self.items

    def was_accepted_by(self, record: str) -> bool:
        return follower_id(record) in self.items
