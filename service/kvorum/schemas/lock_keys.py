"""The keys of locks, elections, semaphores and ``once``. Only the console repeats them.

::

    _locks/NAME/LEASE              a holder or waiter of a lock
    _locks/NAME:semaphore/LEASE    the same for a semaphore of the Python client
    _locks/NAME:once               the ticks that the Python client's ``once`` has taken
    _elections/NAME/LEASE          a leader or candidate

NAME is percent-encoded, so it has neither ``/`` nor ``:``. The keys of all names with a common
start therefore have a common prefix, to which a permission or a quota can apply. Replicas decide by
those prefixes, so changing them needs a new format level.
"""

import re
from typing import Final, Literal, NamedTuple
from urllib.parse import quote, unquote

Kind = Literal["lock", "semaphore", "election"]

LOCKS: Final = "_locks/"
ELECTIONS: Final = "_elections/"
LOCK_PREFIXES: Final = (LOCKS, ELECTIONS)
_SEMAPHORE: Final = ":semaphore"
_QUEUE_PREFIX: Final = rf"({LOCKS}|{ELECTIONS})([\w.~%-]+)({_SEMAPHORE})?/".encode()


def lock_prefixes(start: str | bytes) -> list[str]:
    """Return the key prefixes of the locks and of the elections whose names have this start."""
    return [folder + quote(start, safe="") for folder in LOCK_PREFIXES]


def start_of_names(key_prefix: str) -> str:
    """Return the start of the names of the locks that have this key prefix, or "" for any other."""
    return unquote(key_prefix.removeprefix(LOCKS)) if key_prefix.startswith(LOCKS) else ""


def once_key(name: str) -> str:
    return f"{LOCKS}{quote(name, safe='')}:once"


class QueueName(NamedTuple):
    """A lock, semaphore or election."""

    kind: Kind
    name: str

    @property
    def prefix(self) -> str:
        """The start of the keys of its entries. The lease ID follows it."""
        suffix = _SEMAPHORE if self.kind == "semaphore" else ""
        return f"{folder_of_kind(self.kind)}{quote(self.name, safe='')}{suffix}/"


def folder_of_kind(kind: Kind) -> str:
    return ELECTIONS if kind == "election" else LOCKS


def queue_of(key: bytes) -> QueueName | None:
    """Return the queue among whose keys ``key`` lies, or None if no name has such keys."""
    match = re.match(_QUEUE_PREFIX, key)
    if match is None:
        return None
    folder, quoted, suffix = match.groups()
    kind: Kind = "election" if folder.decode() == ELECTIONS else "semaphore" if suffix else "lock"
    queue = QueueName(kind, unquote(quoted.decode()))
    return queue if queue.prefix.encode() == match[0] else None
