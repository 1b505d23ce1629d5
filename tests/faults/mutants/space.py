"""Mutants of the reserve of a full store, and of the quotas of prefixes."""

from kvorum.mvcc.space.quota import Quota
from kvorum.mvcc.space.reserve import Reserve
from tests.faults.mutants.mutant import Edit, Mutant

SPACE = (
    Mutant(
        "largest-folder-takes-the-reserve",
        "the folder that has filled the store may use the reserve too",
        ("shared space",),
        (Edit(Quota, "_admit_to_store", " and exceeded.largest not in +growths", ""),),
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
)
