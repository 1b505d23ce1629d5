"""The formats that all members of a cluster can read, as one number: the cluster's *level*.

A node writes nothing into log, snapshots or data directory that belongs to a higher level than
the one in force. The log raises it, once every member runs a program that knows the next one, so
an upgrade node by node may be taken back until its last step. A level is never lowered.

=====  ===========================================================================
level  what it adds
=====  ===========================================================================
3      the formats of the first release
4      outcomes are bounded by bytes, too (:mod:`kvorum.mvcc.outcome_table`)
5      users, roles and tokens (:mod:`kvorum.mvcc.users`)
6      stores that begin at revision 1 (:class:`kvorum.mvcc.commands.Begin`), and alarms
       (:class:`kvorum.mvcc.commands.SetAlarm`)
7      client addresses of members (:class:`kvorum.mvcc.commands.Advertise`)
=====  ===========================================================================
"""

from typing import Final

FIRST_LEVEL: Final = 3
NEWEST_LEVEL: Final = 7
"""The highest one that this program knows."""

OUTCOMES_BYTES_LEVEL: Final = 4
USERS_LEVEL: Final = 5
BEGIN_LEVEL: Final = 6
ALARMS_LEVEL: Final = 6
CLIENT_ADDRESSES_LEVEL: Final = 7


def encode_level(level: int) -> bytes:
    """For the entry of the log that raises it."""
    return bytes((level,))


def decode_level(data: bytes) -> int:
    """Raises ``ValueError`` for a level that this program does not know."""
    level = data[0] if len(data) == 1 else 0
    if not FIRST_LEVEL <= level <= NEWEST_LEVEL:
        raise ValueError(
            f"format level {level}: this release knows {FIRST_LEVEL} to {NEWEST_LEVEL}; "
            "use the one that wrote it"
        )
    return level
