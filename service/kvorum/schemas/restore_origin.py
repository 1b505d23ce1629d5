"""The record of the backup from which a cluster was restored.

It is one of the records of ``restore.in_place.lineage``. A Job puts it into the new cluster's
first state. `kvorum snapshot restore` must produce the same state in every release, so it puts the
record into each voter's identity, and the voters replicate it once they run. A restored cluster's
stored data may lack the record.
"""

import re
from collections.abc import Iterable
from typing import Annotated, Final, Self

from msgspec import Struct

from kvorum.schemas.member_status import doc

_FORM: Final = re.compile(r"origin-([^,]+),(\d{1,20}),([^,]*),(\d{1,20})", re.ASCII)


class RestoreOrigin(Struct, frozen=True, rename="camel"):
    """The restore that created a cluster."""

    cluster_id: Annotated[str, doc("Id of the restored cluster.", "5f0c2a9e3b7d1846")]
    first_revision: Annotated[int, doc("Revision at which it started.", 1_000_009_120)]
    backup_cluster_id: Annotated[str, doc("Id of the backup's cluster.", "743e7173a74fcb7b")]
    backup_revision: Annotated[int, doc("Revision of the backup.", 9120)]

    @classmethod
    def parse(cls, record: str) -> Self | None:
        """Return None if the record is of another kind."""
        found = _FORM.fullmatch(record)
        if found is None:
            return None
        return cls(found[1], int(found[2]), found[3], int(found[4]))

    def __str__(self) -> str:
        backup = f"{self.backup_cluster_id},{self.backup_revision}"
        return f"origin-{self.cluster_id},{self.first_revision},{backup}"


def find_origin(records: Iterable[str], cluster_id: str) -> RestoreOrigin | None:
    """Return the origin of a cluster. The records may include those of its predecessors."""
    for origin in map(RestoreOrigin.parse, records):
        if origin is not None and origin.cluster_id == cluster_id:
            return origin
    return None
