"""What an etcd snapshot lacks of a backup's header. Using it does not load etcd's protocol."""

from typing import Final

from kvorum.raft.membership import Membership
from kvorum.raft.types import EntryId, Index, Term
from kvorum.storage.snapshot_file import Head

INDEX: Final = 1
"""The log index of the loaded state. The new cluster's log does not continue etcd's."""

ETCD_HEAD: Final = Head("etcd", EntryId(Term(1), Index(INDEX)), Membership(()))
"""The stand-in header for an etcd snapshot, which does not contain its cluster's ID."""
