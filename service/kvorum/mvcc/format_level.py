"""The cluster's *format level*: the version of the formats that all members can read.

A node writes nothing of a higher level than the current one to its log, snapshots or data
directory. A log entry raises the level once every member supports the next one, so a rolling
upgrade can be rolled back until its last step. The level is never lowered.

Every supported peer has ``COMMON_LEVEL``, so a leader raises the level to it before its first
write. The lower levels remain because stored data has them, and old logs must replay alike.

=====  ===========================================================================
level  what it adds
=====  ===========================================================================
3      the formats of the first release
4      outcomes are bounded by bytes, too (:mod:`kvorum.mvcc.requests.outcomes`)
5      users, roles and tokens (:mod:`kvorum.mvcc.users.auth`)
6      stores that start at revision 1 (:class:`kvorum.mvcc.commands.Begin`), and alarms
       (:class:`kvorum.mvcc.commands.SetAlarm`)
7      client addresses of members (:class:`kvorum.mvcc.commands.Advertise`)
8      counters (:class:`kvorum.mvcc.commands.Increment`), bcrypt password hashes
       (:class:`kvorum.mvcc.commands.RehashPassword`), etcd's transactions
       (:class:`kvorum.mvcc.commands.EtcdTxn`), leases of any size that end at one revision,
       and members that have moved (:class:`kvorum.raft.membership.Move`)
9      the progress of members (:class:`kvorum.mvcc.commands.RecordProgress`),
       typed results in outcomes (:mod:`kvorum.mvcc.requests.results`),
       renewals of many leases at once (:class:`kvorum.mvcc.commands.LeaseKeepAlives`),
       counters with a TTL (:class:`kvorum.mvcc.commands.IncrementWithTtl`),
       the cluster's UID (:mod:`kvorum.node.bootstrap.new_cluster`),
       read indexes that may be uncommitted (:mod:`kvorum.raft.early_commit`),
       a minimum age of the history (:class:`kvorum.mvcc.commands.Stamp`),
       leases that count toward the quota (:class:`kvorum.mvcc.space.quota.Quota`)
10     the time and author of each revision (:mod:`kvorum.mvcc.history.attribution`),
       prefixes that retain their history (:mod:`kvorum.mvcc.history.retention`)
11     changesets and their messages (:mod:`kvorum.mvcc.history.changesets`),
       the fingerprints of requests (:mod:`kvorum.mvcc.requests.fingerprints`)
12     pinned changesets (:mod:`kvorum.mvcc.history.pins`),
       the deadlines of ended TTLs (:mod:`kvorum.mvcc.history.ended_leases`),
       the owners of leases (:class:`kvorum.mvcc.types.Lease`),
       a table of the cluster's records (:mod:`kvorum.mvcc.cluster.record_table`),
       the histories of folders (:mod:`kvorum.mvcc.history.folder_histories`),
       backups at this level (:func:`kvorum.mvcc.snapshot.backup_of`), with retained histories,
       messages that count toward the histories (:mod:`kvorum.mvcc.history.attribution`),
       the reserve of a full store (:mod:`kvorum.mvcc.space.reserve`),
       quotas of prefixes (:mod:`kvorum.mvcc.space.declarations`),
       the limit that rejected a write (:class:`kvorum.mvcc.types.Exceeded`)
13     quotas that also limit a prefix's locks (:mod:`kvorum.mvcc.space.declarations`),
       small values that can change at any limit (:mod:`kvorum.mvcc.space.admission`),
       folders without keys that give up their history's place to a new one
       (:mod:`kvorum.mvcc.history.folder_histories`); its backups have level 12
=====  ===========================================================================
"""

from typing import Final

FIRST_LEVEL: Final = 3
NEWEST_LEVEL: Final = 13
"""The highest level that this release supports."""
COMMON_LEVEL: Final = 13
"""The highest level of the previous minor release, which is the oldest that can be a peer."""

OUTCOMES_BYTES_LEVEL: Final = 4
USERS_LEVEL: Final = 5
BEGIN_LEVEL: Final = 6
ALARMS_LEVEL: Final = 6
CLIENT_ADDRESSES_LEVEL: Final = 7
WHOLE_LEASES_LEVEL: Final = 8
BCRYPT_LEVEL: Final = 8
PROGRESS_LEVEL: Final = 9
RESULTS_LEVEL: Final = 9
CLUSTER_UID_LEVEL: Final = 9
LEASE_QUOTA_LEVEL: Final = 9
ATTRIBUTION_LEVEL: Final = 10
RETENTION_LEVEL: Final = 10
CHANGESETS_LEVEL: Final = 11
FINGERPRINTS_LEVEL: Final = 11
TEAMS_LEVEL: Final = 12
FAIR_SHARING_LEVEL: Final = 13


def encode_level(level: int) -> bytes:
    """Encode a format level as the data of the log entry that upgrades the cluster to it."""
    return bytes((level,))


def decode_level(data: bytes) -> int:
    """Decode the format level in a log entry. Raises ``ValueError`` if it is unsupported."""
    level = data[0] if len(data) == 1 else 0
    if not FIRST_LEVEL <= level <= NEWEST_LEVEL:
        raise ValueError(
            f"format level {level}: this release knows {FIRST_LEVEL} to {NEWEST_LEVEL}; "
            "use the one that wrote it"
        )
    return level
