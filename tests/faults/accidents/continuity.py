"""The check that advice keeps what an import of lost keys cannot bring back.

If the histories have forked, the cluster can continue only one of them. Otherwise, one node has the
newest state, and the cluster must end up with at least its revision, its users and its leases.
"""

from msgspec import Struct

from tests.faults.accidents.machine import AWAY, keys_of, mount_volumes, read_directory
from tests.simulator.checks import require

KEEPS_THE_STATE = "the advice of `kvorum status` keeps the revision, the users and the leases"


class State(Struct, frozen=True):
    revision: int
    users: frozenset
    leases: frozenset


def _summary(store, revision):
    leases = frozenset(lease.id for lease in store.leases("", 100))
    return State(revision, frozenset(store.users.users), leases)


def _stores_of(machine):
    """Yield the intact stores in a machine's memory, in its directory and on its volumes."""
    if machine.node is not None and not machine.has_damaged_memory():
        yield machine.node.machine
    disks = [machine.fs]
    if machine.lacks_volume():
        disks.append(machine.fs.after_exit())
        mount_volumes(disks[-1])
    for backup in map(read_directory, disks):
        if backup is not None and not backup.damage:
            yield backup.machine


def newest_state(site):
    """Return the state of the store that has the writes of all others, or None if none has.

    Its revision is the highest that a client has seen. A node with damaged memory that started
    without its volume gives no backup, and the advice only rescues the keys below that mount.
    """
    if any(machine.has_damaged_memory() and machine.fs.exists(AWAY) for machine in site.machines):
        return None
    stores = [store for machine in site.machines for store in _stores_of(machine)]
    held = [keys_of(store) & site.revisions.keys() for store in stores]
    writes = set().union(*held, *(machine.keys_under_mount() for machine in site.machines))
    writes &= site.revisions.keys()
    if not writes or writes not in held or writes & site.rehearsed:
        return None
    return _summary(stores[held.index(writes)], max(site.revisions[key] for key in writes))


def require_continued(newest, site, actions):
    store = site.cluster.leader.node.machine
    now = _summary(store, store.revision)
    is_kept = newest.users <= now.users and newest.leases <= now.leases
    require(is_kept and newest.revision <= now.revision, KEEPS_THE_STATE, actions, newest, now)
