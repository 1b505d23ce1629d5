"""Mutants of the reserve of a full store, and of the quotas of prefixes."""

from kvorum.mvcc.space import admission, usage
from kvorum.mvcc.space.consumers import Sizes
from kvorum.mvcc.space.declarations import Allowance, DeclaredPrefixes
from kvorum.mvcc.space.quota import Quota
from kvorum.mvcc.space.reserve import Reserve
from tests.faults.mutants.mutant import Edit, Mutant

SPACE = (
    Mutant(
        "largest-folder-takes-the-reserve",
        "the folder that has filled the store may use the reserve too",
        ("shared space",),
        (Edit(admission, "_decide_in_full_store", " or exceeded.largest in growing", ""),),
    ),
    Mutant(
        "reserve-share-forgotten",
        "each write gets half of the reserve, whatever its folder has taken before",
        ("shared space",),
        (Edit(Reserve, "_share_of", "if known is not None:", "if False:"),),
    ),
    Mutant(
        "quota-skipped-by-fast-path",
        "a run of puts is not checked against the quota of its prefix",
        ("shared space",),
        (
            Edit(
                Quota,
                "has_room_for_puts",
                " and not self._may_exceed_a_prefix(puts, most_bytes)",
                "",
            ),
        ),
    ),
    Mutant(
        "elections-not-in-quota",
        "a prefix's quota limits its locks, but not its elections",
        ("shared space",),
        (Edit(Allowance, "used_bytes", " + self.second.size_bytes", ""),),
    ),
    Mutant(
        "locks-share-one-consumer",
        "in a full store, the locks of all prefixes grow or stop together",
        ("shared space",),
        (Edit(DeclaredPrefixes, "consumer_of", "allowance.name[0] is Limit.LOCKS", "False"),),
    ),
    Mutant(
        "locks-consume-twice",
        "a prefix's locks still count toward the size of the folder of all locks",
        ("shared space",),
        (Edit(Sizes, "_present_bytes", "if name in _LOCK_FOLDERS:", "if False:"),),
    ),
    Mutant(
        "old-value-not-padded",
        "only the new value counts as 16 bytes, so a small one cannot be rewritten at a quota",
        ("shared space",),
        (Edit(usage, "growth_between", " - old.padding_bytes", ""),),
    ),
    Mutant(
        "values-padded-in-old-logs",
        "a log of format level 12 is replayed with the padding of level 13",
        ("shared space",),
        (Edit(admission, "demand_of_keys", "room.level >= FAIR_SHARING_LEVEL", "True"),),
    ),
)
