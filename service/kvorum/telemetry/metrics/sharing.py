"""Metrics of who uses the cluster's shared space: folders, declared prefixes and users."""

from collections.abc import Callable, Mapping, Sequence
from heapq import nlargest
from operator import attrgetter, itemgetter
from typing import Final

from msgspec import Struct

from kvorum.telemetry.metrics.meters import (
    ANONYMOUS_USER,
    NO_FOLDER,
    Label,
    SampledTopic,
    Series,
    user_label,
)

FOLDERS_MAX: Final = 20
_USERS_MAX: Final = 32


class PrefixSample(Struct, frozen=True):
    """The keys of a folder or a declared prefix. The keys without a folder have an empty prefix."""

    prefix: bytes
    size_bytes: int
    keys: int
    quota_bytes: int | None = None
    lock_bytes: int | None = None


class SharingSample(Struct, frozen=True, kw_only=True):
    """``leases`` and ``watches`` are counts by user name, which is "" for anonymous clients."""

    folders: Sequence[PrefixSample]
    declared: Sequence[PrefixSample]
    leases: Mapping[str, int]
    watches: Mapping[str, int]


_FOLDER = Label("prefix", f"one of the {FOLDERS_MAX} largest folders, or `{NO_FOLDER}`")
_DECLARED = Label("prefix", "a prefix with a quota or a retained history")
_USER = Label("user", f"one of the {_USERS_MAX} users with the most, or `{ANONYMOUS_USER}`")


class SharingMetrics(SampledTopic[SharingSample]):
    title = "Folders, quotas and owners"

    def _declare(self) -> None:
        self.gauges(
            "kvorum_folder_bytes",
            "Size of a folder's keys, as counted in kvorum_store_bytes.",
            _FOLDER,
            lambda sample: _by_prefix(sample.folders, attrgetter("size_bytes")),
        )
        self.gauges(
            "kvorum_folder_keys",
            "Number of keys in a folder.",
            _FOLDER,
            lambda sample: _by_prefix(sample.folders, attrgetter("keys")),
        )
        self.gauges(
            "kvorum_prefix_bytes",
            "Size of a declared prefix's keys, as counted for its quota.",
            _DECLARED,
            lambda sample: _by_prefix(sample.declared, attrgetter("size_bytes")),
        )
        self.gauges(
            "kvorum_prefix_keys",
            "Number of keys with a declared prefix.",
            _DECLARED,
            lambda sample: _by_prefix(sample.declared, attrgetter("keys")),
        )
        self.gauges(
            "kvorum_prefix_quota_bytes",
            "Value of kvorum_prefix_bytes that no write may exceed; absent without a quota.",
            _DECLARED,
            lambda sample: _by_prefix(sample.declared, attrgetter("quota_bytes")),
        )
        self.gauges(
            "kvorum_prefix_lock_bytes",
            "Size of the locks and elections whose names start with a prefix. Its quota limits "
            "this separately; absent without a quota.",
            _DECLARED,
            lambda sample: _by_prefix(sample.declared, attrgetter("lock_bytes")),
        )
        self.gauges(
            "kvorum_user_leases",
            "Leases of the whole cluster, by the user that granted them. Keys' own TTLs do not "
            "count.",
            _USER,
            lambda sample: _by_user(sample.leases),
        )
        self.gauges(
            "kvorum_user_watches",
            "Open watches on this node, by user.",
            _USER,
            lambda sample: _by_user(sample.watches),
        )


def _by_prefix(
    samples: Sequence[PrefixSample], value_of: Callable[[PrefixSample], int | None]
) -> Series:
    return [
        ((sample.prefix.decode(errors="surrogateescape") or NO_FOLDER,), value)
        for sample in samples
        if (value := value_of(sample)) is not None
    ]


def _by_user(counts: Mapping[str, int]) -> Series:
    most = nlargest(_USERS_MAX, counts.items(), key=itemgetter(1, 0))
    return [((user_label(user),), count) for user, count in most]
