"""A request to restore a running cluster.

A request is a *command* that its Job brings to the nodes. It exists only as long as that Job, so
no change of the release can start it. It names the data that it replaces, and expires
(:mod:`.plan`). Nodes close it unless the Job keeps renewing it (:mod:`.participant`), and a
closed request stays closed (:mod:`.lineage`).
"""

import hashlib
import re
import secrets
from datetime import UTC, datetime
from typing import Final, Self

from msgspec import Struct

VALID_S: Final = 30 * 60
"""How long a manifest can start a restore. It covers a review and the pull of an image."""
UNKNOWN_UID: Final = "unknown"
"""Stands for the UID of data that has none, or that no node can read."""

_FORM: Final = re.compile(r"(.+)-([^-]+)-(\d{8}T\d{4}Z)", re.ASCII)
_TIME: Final = "%Y%m%dT%H%MZ"
EMPTY = "empty"
"""Stands for a cluster ID where a node has no data."""
_COMMAND = "/command"


class ReplaceToken(Struct, frozen=True):
    """``UID-ID-EXPIRY``, such as ``9c1f04be6a7d3e52-743e7173a74fcb7b-20261123T1630Z``.

    A token names one cluster's data for a short time. It prevents accidents, and is no credential.
    The UID distinguishes clusters whose pods have the same names. Every restore changes the cluster
    ID, so a request that has run does not match again.
    """

    cluster_uid: str
    cluster_id: str
    expires_s: float  # since 1970

    @classmethod
    def issue(cls, cluster_uid: str, cluster_id: str, now_s: float) -> Self:
        return cls(cluster_uid or UNKNOWN_UID, cluster_id, (now_s + VALID_S) // 60 * 60)

    @classmethod
    def parse(cls, text: str) -> Self | None:
        """Return None if the text has another form."""
        if (found := _FORM.fullmatch(text)) is None:
            return None
        try:
            expiry = datetime.strptime(found[3], _TIME).replace(tzinfo=UTC)
        except ValueError:
            return None
        return cls(found[1], found[2], expiry.timestamp())

    @property
    def expiry(self) -> datetime:
        return datetime.fromtimestamp(self.expires_s, UTC)

    def __str__(self) -> str:
        return f"{self.cluster_uid}-{self.cluster_id}-{self.expiry.strftime(_TIME)}"


def _hash(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


class RestoreRequest(Struct, frozen=True, order=True, kw_only=True):
    """``NAME@REPLACES/command``. Stored histories also have requests with other endings.

    The ID of the restored cluster starts with hashes of the request. Every member therefore knows
    that it was carried out, even one that joins later with an empty disk.
    """

    text: str
    name: str
    replaces: str  # the data that may be replaced: a token, or EMPTY
    token: ReplaceToken | None  # set if ``replaces`` is one
    is_command: bool
    digest: str  # the hash by which a history refers to this request
    id_hash: str  # of the request's ID, which is the text before the slash

    @classmethod
    def parse(cls, text: str) -> Self:
        request_id = text.partition("/")[0]
        name, _, replaces = request_id.partition("@")
        return cls(
            text=text,
            name=name,
            replaces=replaces,
            token=ReplaceToken.parse(replaces),
            is_command=text.endswith(_COMMAND),
            digest=_hash(text)[:16],
            id_hash=_hash(request_id)[:6],
        )

    @classmethod
    def command(cls, name: str, replaces: ReplaceToken) -> Self:
        return cls.parse(f"{name}@{replaces}{_COMMAND}")

    @classmethod
    def bootstrap(cls, attempt: str) -> Self:
        """Return a command that only fills empty nodes. Each Job has its own, and so can retry."""
        return cls.parse(f"bootstrap-{_hash(attempt)[:8]}@{EMPTY}{_COMMAND}")

    def __str__(self) -> str:
        return self.text

    @property
    def is_bootstrap(self) -> bool:
        return self.replaces == EMPTY

    def cancellation(self, why: str) -> str:
        """Return the reason for closing this request that nodes recognize as a cancellation."""
        return f"restore {self.name} was cancelled: {why}"

    def new_cluster_id(self) -> str:
        return self._prefix + secrets.token_hex(3)

    def created(self, cluster_id: str) -> bool:
        return cluster_id.startswith(self._prefix)

    @property
    def _prefix(self) -> str:
        return self.id_hash + self.digest[:4]


INQUIRY = RestoreRequest.parse(f"inquiry{_COMMAND}")
"""The request of `kvorum rollout restore-job` itself. It names no data, so it cannot run."""


def directory_uid(cluster_id: str, address: str) -> str:
    """Return the UID of the data directory that is staged on a voter."""
    return _hash(f"{cluster_id} {address}")[:16]
