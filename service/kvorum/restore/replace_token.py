"""The token with which a restore request names one cluster's data for a short time.

:mod:`kvorum.restore.consent` checks it. It prevents accidents, and is no credential. The UID
distinguishes clusters whose pods have the same names, and the cluster ID changes with every
restore.
"""

import re
from datetime import UTC, datetime
from typing import Final, Self

from msgspec import Struct

VALID_S: Final = 30 * 60
"""How long a manifest can start a restore. It covers a review and the pull of an image."""
UNKNOWN_UID: Final = "unknown"
"""Stands for the UID of data that has none, or that no node can read."""

_FORM: Final = re.compile(r"(.+)-([^-]+)-(\d{8}T\d{4}Z)", re.ASCII)
_TIME: Final = "%Y%m%dT%H%MZ"


class ReplaceToken(Struct, frozen=True):
    """``UID-ID-EXPIRY``, such as ``9c1f04be6a7d3e52-743e7173a74fcb7b-20261123T1630Z``."""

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
