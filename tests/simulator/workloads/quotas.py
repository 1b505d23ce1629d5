"""The workload of teams that set quotas, and fill their folders and those of locks.

The reference store decides every outcome, also in the reserve of a full store. In the end, the
declared prefixes and the largest folders of every node must have the model's sizes.
"""

from msgspec.structs import replace

from kvorum.mvcc.commands import DeleteOp, PutOp, QuotaCommand, RemoveQuota, SetQuota
from kvorum.mvcc.format_level import TEAMS_LEVEL
from kvorum.mvcc.types import Exceeded, Outcome, Status
from kvorum.node.kv.txn_results import Transaction
from kvorum.node.service import KvService
from kvorum.schemas.space import Limit
from tests.simulator.oracle import Oracle
from tests.simulator.workloads.base import Workload

_FOLDERS = (b"q1/", b"q1/a/", b"q2/", b"q3/")
_LOCKS = (b"_locks/q1%2F", b"_elections/q1%2Fa%2F", b"_locks/q2%2F")
# Some are nested, and one is also a prefix that the workload of retention declares.
_PREFIXES = (b"q1/", b"q1/a/", b"q2/", b"q", b"r/a/")


class Quotas(Workload):
    def start(self) -> None:
        self.add_client(self._set, self._set, self._remove, pause_s=0.8)
        self.add_client(self._put, self._put, self._move, self._flip, pause_s=0.15)

    def check(self, oracle: Oracle) -> None:
        self.counts["quotas"] += len(oracle.store.quotas.limits)

    def _key(self) -> bytes:
        return self.random.choice((*_FOLDERS, *_LOCKS)) + b"%d" % self.random.randrange(3)

    def _value(self) -> bytes:
        return b"1" * self.random.choice((1, 16, 20, 60, 300))

    async def _change(self, command: QuotaCommand) -> None:
        async def ask(service: KvService, request_id: str) -> Outcome:
            await service.formats.require(TEAMS_LEVEL, "a quota")
            return await service.propose(replace(command, request_id=request_id))

        await self.write(ask)

    async def _set(self) -> None:
        prefix, quota_bytes = self.random.choice(_PREFIXES), self.random.choice((600, 1100, 2000))
        await self._change(SetQuota("", prefix, quota_bytes))

    async def _remove(self) -> None:
        await self._change(RemoveQuota("", self.random.choice(_PREFIXES)))

    async def _put(self) -> None:
        key, value = self._key(), self._value()
        self._note(await self.write(lambda service, id_: service.put(id_, key, value)))

    async def _flip(self) -> None:
        key, value = self._key(), self.random.choice((b"1", b"true", b"false"))
        self._note(await self.write(lambda service, id_: service.put(id_, key, value)))

    async def _move(self) -> None:
        old, new = self._key(), self._key()
        ops = (DeleteOp(old),) if old == new else (DeleteOp(old), PutOp(new, self._value()))
        self._note(
            await self.write(lambda service, id_: service.propose(Transaction(id_, (), ops)))
        )

    def _note(self, outcome: Outcome | None) -> None:
        if outcome is not None and outcome.status is Status.FULL:
            self.counts["writes without space"] += 1
            if isinstance(outcome.result, Exceeded) and outcome.result.limit is Limit.LOCKS:
                self.counts["locks without space"] += 1
