"""What can be asked of a state: nothing here changes it."""

from collections.abc import Collection, Mapping, Sequence

from kvorum.mvcc.apply.quota import Quota
from kvorum.mvcc.introductions import Introduction, Introductions
from kvorum.mvcc.leases.all_leases import Leases
from kvorum.mvcc.leases.lease import Lease
from kvorum.mvcc.outcome import Outcome
from kvorum.mvcc.outcome_table import OutcomeTable
from kvorum.mvcc.store.reads import StoreReads
from kvorum.mvcc.store.store import Store
from kvorum.mvcc.users.table import UsersTable


class StateReads:
    """The reading half of the state machine, which sets what it stands on.

    ``get``, ``get_at``, ``range``, ``count`` and ``events`` are those of its
    :class:`~kvorum.mvcc.store.store.Store`. A revision below ``compacted_revision`` raises
    :class:`~kvorum.errors.Compacted`, one above ``revision``
    :class:`~kvorum.errors.FutureRevision`.
    """

    __slots__ = ("_leases", "_level", "_members", "_outcomes", "_quota", "_store", "users")

    _leases: Leases
    _level: int
    _members: Introductions
    _outcomes: OutcomeTable
    _quota: Quota
    _store: Store
    users: UsersTable
    """To be read only; another one after a snapshot was installed, so do not keep it."""

    @property
    def store(self) -> StoreReads:
        """Its keys; another one after a snapshot was installed, so do not keep it."""
        return self._store

    @property
    def level(self) -> int:
        """What the state may consist of (:mod:`kvorum.mvcc.format_level`)."""
        return self._level

    @property
    def revision(self) -> int:
        return self._store.revision

    @property
    def compacted_revision(self) -> int:
        """The state at this revision is the oldest that can be read."""
        return self._store.compacted_revision

    @property
    def history_revisions(self) -> int:
        """How many revisions are kept beside the oldest one."""
        return self._store.history_revisions

    @property
    def history_bytes(self) -> int:
        return self._store.history_bytes

    @property
    def newest_event_ms(self) -> int | None:
        """The log's time when the newest revision was made, None if that is forgotten."""
        return self._store.newest_event_ms

    def outcomes_since(self, born_min_ms: int, least: int) -> int:
        """How many outcomes are no older than that, but ``least`` if there are fewer."""
        return self._outcomes.count_since(born_min_ms, least)

    @property
    def time_ms(self) -> int:
        """The log's own time, as of the last batch that brought some."""
        return self._outcomes.now_ms

    @property
    def key_count(self) -> int:
        return len(self._store)

    @property
    def size_bytes(self) -> int:
        """What all keys that are present count for the quota (:mod:`kvorum.mvcc.store.charge`)."""
        return self._store.size_bytes

    @property
    def is_full(self) -> bool:
        """Puts are refused: one was too much for the quota, or somebody raised an alarm."""
        return self._quota.is_full or bool(self._quota.alarms)

    @property
    def alarms(self) -> Collection[int]:
        """Members for which somebody said that the store is full."""
        return self._quota.alarms

    @property
    def lease_count(self) -> int:
        return self._leases.alive(self.time_ms)

    @property
    def outcome_count(self) -> int:
        return len(self._outcomes)

    @property
    def members(self) -> Mapping[str, Introduction]:
        """Who introduced themselves, by member id; read it, do not keep it."""
        return self._members.introductions

    def etcd_address_of(self, member: str) -> str:
        """Return the address that a member last advertised for etcd's API, or ""."""
        return self._members.etcd_addresses.get(member, "")

    def lease(self, lease_id: str) -> Lease | None:
        """None if it never was, or is dead; read it, do not keep it."""
        return self._leases.get(lease_id, self.time_ms)

    def leases(self, after: str, limit: int) -> Sequence[Lease]:
        """Those alive with greater ids, by id; read them, do not keep them."""
        return self._leases.page(after, limit, self.time_ms)

    @property
    def newest_leases(self) -> Sequence[Lease]:
        """The last ones that came, the newest last; some may be gone."""
        return self._leases.newest

    def outcome(self, request_id: str) -> Outcome | None:
        """None if the id was never executed here, or so long ago that it was dropped."""
        return self._outcomes.get(request_id)
