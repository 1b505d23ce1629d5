"""The set of prefixes agrees with a plain search."""

from random import Random

from kvorum.mvcc.types import KeyRange, prefix_range
from kvorum.node.auth.security import MergedRanges
from kvorum.node.mirrors.prefixes import Prefixes


def word(random, length_min=0):
    return bytes(random.choices(b"ab\xff", k=random.randint(length_min, 3)))


def overlap(one, other):
    return one.start in other or other.start in one


def test_lookups_agree_with_a_plain_search():
    random, prefixes = Random(1), Prefixes()
    for _ in range(2000):
        chosen = sorted({word(random) for _ in range(random.randrange(6))})
        prefixes.replace(chosen)
        key = word(random, 1)
        above = [prefix for prefix in chosen if key.startswith(prefix)]
        assert (prefixes.above(key), prefixes.covers(key)) == (above, bool(above))
        end = word(random, 1)
        keys = KeyRange(key, end if end > key else None)
        overlapping = [prefix for prefix in chosen if overlap(prefix_range(prefix), keys)]
        assert prefixes.overlapping(keys) == overlapping
        assert MergedRanges(map(prefix_range, chosen)).overlaps(keys) == bool(overlapping)
