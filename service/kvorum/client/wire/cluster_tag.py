"""Which cluster a client belongs to. No I/O.

Every response names its cluster with a *tag*, ``ID:UID``. The client remembers the first tag that
it sees and sends it with each request. A node with any other tag responds with 421 before the
request has an effect, and the client then decides from that tag what has happened:

=======================  ==================================  ========
the node's tag           meaning                             decision
=======================  ==================================  ========
adds a UID               the cluster was upgraded            follow
lacks the UID, ``none``  the node has not caught up          try later
another ID, same UID     a restore or ``kvorum recover``     follow
the UID with a suffix    a restore at other peer addresses   see below
anything else            another cluster, or a new one       skip
=======================  ==================================  ========

A restore at other addresses may be a copy that runs beside the original, such as staging. It is
followed only at an endpoint that used to lead to the original. Data without a UID passes its
cluster ID on as the UID. No restore is followed at an address that DNS has not just returned
(:mod:`kvorum.client.wire.dialing`).

A server that sends no tag, such as another service at a reused address, checks none either. So an
endpoint is probed before its first request, and skipped if it responds without a tag.
"""

import re
from typing import NamedTuple

from msgspec import Struct

from kvorum.client.errors import InvalidRequest
from kvorum.client.log import log

NO_TAG = "none"
"""The tag of a node without data."""

_UID = re.compile(r"[A-Za-z0-9._-]{0,80}")


class Mismatch(NamedTuple):
    """Why an endpoint cannot be used. Unless ``is_foreign``, it may only need to catch up."""

    reason: str
    is_foreign: bool


def cluster_id_of(tag: str) -> str:
    return tag.partition(":")[0]


def uid_of(tag: str) -> str:
    return tag.partition(":")[2]


class SourceCluster(Struct):
    """The cluster that keys come from. During an outage, a client may know only its endpoints."""

    endpoints: tuple[str, ...]
    uid: str

    def matches(self, other: SourceCluster) -> bool:
        if self.uid and other.uid:
            return self.uid == other.uid
        return not set(self.endpoints).isdisjoint(other.endpoints)


class KnownCluster:
    """The cluster that a client first reached, or that ``pinned_uid`` names.

    Threads can share it without a lock. If an update is lost, the next response repeats it.
    """

    def __init__(self, pinned_uid: str = "") -> None:
        if not _UID.fullmatch(pinned_uid):
            raise InvalidRequest(
                f"{pinned_uid!r} is not a cluster UID; use the clusterUid that "
                "`kvorum status -o json` shows"
            )
        self.pinned_uid = pinned_uid
        self.tag = ""
        """The tag to send with requests, or "" until a node has sent one."""
        self.after_index = 0
        """A log index that the cluster has reached, which dates the attempts of later writes."""
        self._confirmed: set[str] = set()  # Endpoints that have led to this cluster.
        self._lineage: set[str] = set()  # The IDs and UIDs, without suffix, that it has had.
        self._warnings: dict[str, str] = {}  # The last one for each endpoint.

    @property
    def uid(self) -> str:
        """The cluster's UID, or "" if it has none or none is known yet."""
        return self.pinned_uid or uid_of(self.tag)

    def needs_probe(self, endpoint: str) -> bool:
        """Return whether a request to ``endpoint`` might be served without a check of its tag."""
        return endpoint not in self._confirmed and bool(self.uid)

    def is_confirmed(self, endpoint: str, tag: str) -> bool:
        """Return whether ``endpoint`` has already led to the cluster with this, the known tag."""
        return tag == self.tag and endpoint in self._confirmed

    def observe(self, endpoint: str, tag: str) -> Mismatch | None:
        """Learn from a node's tag, which is "" if it sent none. Return None to accept it."""
        if tag != self.tag or self.pinned_uid:
            mismatch = self._mismatch(endpoint, tag)
            if mismatch is not None:
                self._warn(endpoint, mismatch)
                return mismatch
            if tag == NO_TAG:
                return None
            self._switch_to(endpoint, tag)
        self._confirmed.add(endpoint)
        return None

    def is_unchanged(self, tag: str) -> bool:
        """Return whether ``tag`` names the known cluster itself, rather than a restore of it."""
        if not self.tag:
            return uid_of(tag) == self.pinned_uid
        return cluster_id_of(tag) == cluster_id_of(self.tag) and self.uid in ("", uid_of(tag))

    def defer_restore(self, endpoint: str, tag: str) -> bool:
        """Return whether ``tag``, from a remembered address, names a restore. If so, log that."""
        if not self._continues(endpoint, tag):
            return False
        reason = (
            f"last resolved to an address of cluster {tag}, which may be a copy of {self.tag}, "
            "and DNS has not confirmed that address"
        )
        self._warn(endpoint, Mismatch(reason, is_foreign=True))
        return True

    def _mismatch(self, endpoint: str, tag: str) -> Mismatch | None:
        expected = f"UID {self.pinned_uid}" if self.pinned_uid else self.tag
        if not tag:
            reason = f"is not a node of cluster {expected}: its response names no cluster"
            return Mismatch(reason, is_foreign=True) if self.needs_probe(endpoint) else None
        if not expected or self._continues(endpoint, tag):
            return None
        has_same_id = cluster_id_of(tag) == cluster_id_of(self.tag)
        if tag == NO_TAG or (not uid_of(tag) and (has_same_id or not self.tag)):
            reason = f"does not know its cluster's UID yet, so it may not be cluster {expected}"
            return Mismatch(reason, is_foreign=False)
        why = " (the cluster was created again)" if has_same_id else ""
        return Mismatch(f"belongs to cluster {tag}, not to {expected}{why}", is_foreign=True)

    def _continues(self, endpoint: str, tag: str) -> bool:
        """Return whether ``tag`` names the known cluster, or one that has taken its place."""
        uid, own_id, own_uid = uid_of(tag), cluster_id_of(self.tag), uid_of(self.tag)
        if self.pinned_uid:
            return uid == self.pinned_uid
        if cluster_id_of(tag) == own_id:
            return not own_uid or uid == own_uid
        if not uid:
            return False
        is_copy = uid.partition(".")[0] in self._lineage
        return uid in (own_id, own_uid) or (is_copy and endpoint in self._confirmed)

    def _switch_to(self, endpoint: str, tag: str) -> None:
        if tag and self.tag and cluster_id_of(tag) != cluster_id_of(self.tag):
            log.warning(
                "%s: the cluster has changed from %s to %s, "
                "one of which was restored or recovered from the other. Following it",
                *(endpoint, self.tag, tag),
            )
            self.after_index = 0  # Its log may be shorter.
        self._lineage.update((cluster_id_of(tag), uid_of(tag).partition(".")[0]))
        self.tag = tag or self.tag

    def _warn(self, endpoint: str, mismatch: Mismatch) -> None:
        if mismatch.is_foreign and self._warnings.get(endpoint) != mismatch.reason:
            self._warnings[endpoint] = mismatch.reason
            log.warning("%s %s. Skipping this endpoint", endpoint, mismatch.reason)
