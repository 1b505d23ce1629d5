"""Makes the node's service for each one who asks: the same parts, with other rights."""

from functools import partial
from itertools import count

from kvorum.node.access import NODE, Rights
from kvorum.node.audit import Audit, AuditedReads, AuditedService, AuditedWrites, Telling
from kvorum.node.auth.admin import Users, UsersParts, obstacle
from kvorum.node.auth.login import Passwords
from kvorum.node.context import ServiceParts
from kvorum.node.health import FirstUsers, Readiness
from kvorum.node.lock_queue import ClaimQueues
from kvorum.node.reads import AnsweredReads, ReadService
from kvorum.node.service import KvService
from kvorum.node.writes import WriteService


class Services:
    def __init__(self, parts: ServiceParts, audit: Audit | None) -> None:
        self.parts = parts
        self.audit = audit
        self.passwords = Passwords()
        self.first_users = FirstUsers(
            parts.options, parts.core, parts.machine, peers=parts.peers, name_of=parts.name_of
        )
        self._readiness = Readiness(
            parts.core,
            parts.machine,
            leadership=parts.leadership,
            awaits_revision=lambda: parts.first_revision.is_awaited,
            first_users=self.first_users,
            fence=parts.fence,
            stall=parts.stall,
            drain=parts.drain,
            availability=parts.availability,
        )
        self._recent = AnsweredReads()
        self._awaited = AnsweredReads()
        self._queues = ClaimQueues(parts.hub.open)
        self._request_ids = count(1)
        self._users = UsersParts(
            machine=parts.machine,
            passwords=self.passwords,
            now_ms=parts.log_time.now_ms,
            obstacle=lambda: obstacle(parts.core, parts.peers, parts.name_of),
            new_request_id=self.new_request_id,
            pause=parts.narrowing.pause,
            wait_ms=int(2 * parts.options.request_timeout_s * 1000),  # doubled in a slow cluster
            key_bytes_max=parts.options.key_bytes_max,
        )

    def new_request_id(self) -> str:
        """An id that no other request of any node has."""
        return f"{self.parts.options.incarnation:x}-{next(self._request_ids):x}"

    def _committed(self) -> int:
        """Also if this node lags."""
        state = self.parts.core.state
        return max(state.log.commit, state.leader_commit)

    def make(self, rights: Rights) -> KvService:
        """What may be done with it is what ``rights`` allow."""
        parts = self.parts
        telling = None if self.audit is None or rights is NODE else Telling(self.audit, rights)
        new_writes = WriteService if telling is None else partial(AuditedWrites, telling)
        new_service = KvService if telling is None else partial(AuditedService, telling)
        writes = new_writes(
            parts.options,
            parts.machine,
            parts.proposals,
            parts.fence,
            committed=self._committed,
            rights=rights,
        )
        new_reads = partial(AuditedReads, telling) if telling and telling.has_reads else ReadService
        reads = new_reads(
            parts.options,
            parts.core,
            parts.machine,
            parts.reads,
            leadership=parts.leadership,
            fence=parts.fence,
            log_time=parts.log_time,
            recent=self._recent,
            awaited=self._awaited,
            rights=rights,
        )
        return new_service(
            parts,
            rights,
            writes=writes,
            reads=reads,
            users=Users(self._users, rights, writes, reads.catch_up),
            readiness=self._readiness,
            queues=self._queues,
            new_request_id=self.new_request_id,
            make=self.make,
        )
