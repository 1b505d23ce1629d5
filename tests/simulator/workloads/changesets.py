"""The workload of changesets and of reused request IDs, and the checks of its invariants.

1. Each write joins the changeset that the reference model chooses, or is refused with it.
2. A changeset is read whole or not at all, from the store's history or from a retained one.
3. A request ID that has a fingerprint never acknowledges another request.

The keys are those of the retention workload, so some changesets lie in a declared prefix, and some
span several.
"""

import asyncio
from collections.abc import Callable
from functools import partial

from msgspec.structs import astuple

from kvorum.errors import (
    Conflict,
    InvalidRequest,
    OutcomeUnknown,
    Rejected,
    RequestIdReused,
)
from kvorum.mvcc.commands import DeleteOp, PutOp, WriteOp
from kvorum.mvcc.format_level import CHANGESETS_LEVEL
from kvorum.mvcc.history.net_changes import NetChanges
from kvorum.mvcc.types import Label, Outcome, Record, Status
from kvorum.node.service import KvService
from kvorum.node.types import ATTEMPT
from tests.simulator.history import WrongAnswer
from tests.simulator.oracle import Oracle
from tests.simulator.plain_store import Kept
from tests.simulator.told import Write
from tests.simulator.workloads.base import Workload

_PREFIXES = (b"r/a/", b"r/b/", b"c/")
_RECENT = 8

type _Net = dict[bytes, tuple[Kept | None, Kept | None]]
"""Each key's record before and after a changeset."""


class Changesets(Workload):
    def start(self) -> None:
        self._checks: list[Callable[[Oracle], None]] = []
        self._numbers = [1]
        self._revision = 1
        self.add_client(self._write_several, pause_s=0.5)
        self.add_client(self._write_several, self._continue_any, self._reuse_id, pause_s=0.5)
        self.add_client(self._read, pause_s=0.2)

    def check(self, oracle: Oracle) -> None:
        for check in self._checks:
            check(oracle)

    # --- Writes ---

    async def _write_several(self) -> None:
        label = Label(0, self.random.choice(("", "deploy", "откат")))
        home = self.random.choice(_PREFIXES)
        for _ in range(self.random.randint(1, 4)):
            prefix = home if self.random.random() < 0.85 else self.random.choice(_PREFIXES)
            outcome = await self._write_in(label, prefix)
            if outcome is not None and outcome.changeset and not label.changeset:
                label = Label(outcome.changeset, label.message)
                self._numbers.append(outcome.changeset)
            elif label.changeset and self.random.random() < 0.15:
                await self._compact(label.changeset)
            await asyncio.sleep(self.random.random() * 0.2)

    async def _compact(self, number: int) -> None:
        """Discard the start of a changeset, which may still be continued."""
        await self.write(lambda service, id_: service.compact(id_, number))

    async def _continue_any(self) -> None:
        """Name a revision that may be old, in the future, another author's, or a continuation."""
        nearby = max(1, self._revision + self.random.choice((-30, -3, -2, -1, 0, 1000)))
        number = self.random.choice((nearby, nearby, self.random.choice(self._numbers)))
        await self._write_in(Label(number, "late"), self.random.choice(_PREFIXES))

    async def _write_in(self, label: Label, prefix: bytes) -> Outcome | None:
        request_id, random = self.new_id(), self.random
        keys = list(dict.fromkeys(prefix + b"%d" % random.randrange(12) for _ in range(3)))
        ops: list[WriteOp] = [random.choice((PutOp(key, b"1"), DeleteOp(key))) for key in keys]
        kind = random.randrange(5)

        async def ask(service: KvService) -> Outcome:
            try:
                await service.formats.require(CHANGESETS_LEVEL, "a changeset")
            except Conflict as error:  # Below, that error means a refused continuation.
                raise Rejected(str(error)) from error
            if kind == 0:
                return await service.delete(request_id, keys[0], label)
            if kind == 1:
                return await service.put(request_id, keys[0], b"2", ttl_ms=3000, label=label)
            if kind == 2 and (record := service.local_store().get(keys[0])) and record.lease:
                return await service.revoke_lease(request_id, record.lease, label)
            return await service.write(request_id, (), ops, label=label)

        try:
            outcome = await self.call(ask)
        except Conflict:
            self._expect("refused continuations", partial(_check_refused, request_id))
            return None
        except Rejected, OutcomeUnknown, InvalidRequest:
            return None
        self.cluster.told.writes.append(Write(request_id, outcome.status, outcome.revision))
        self._revision = max(self._revision, outcome.revision)
        self._expect("changeset writes", partial(_check_joined, outcome))
        return outcome

    async def _reuse_id(self) -> None:
        first = await self.write(lambda service, id_: service.put(id_, b"c/reused", b"1"))
        if first is None or not first.fingerprint:
            return

        async def ask(service: KvService) -> Outcome:
            ATTEMPT.set((first.request_id, 0))  # The ID must not be executed after its eviction.
            return await service.put(first.request_id, b"c/reused", b"2")

        try:
            second = await self.call(ask)
        except RequestIdReused:
            self.counts["reused request IDs"] += 1
        except Rejected, OutcomeUnknown, InvalidRequest:
            pass
        else:
            self._expect("reused request IDs", partial(_fail_as_reused, second))

    # --- Reads ---

    async def _read(self) -> None:
        recent = self._numbers[-_RECENT:]
        number = self.random.choice((*recent, self.random.randint(1, self._revision)))

        async def ask(service: KvService) -> tuple[int, NetChanges | None, int]:
            await service.catch_up()
            earliest = service.revision
            await service.find_changeset(number)
            read = await service._held_changesets.read(number)
            if read is None and number > service.local_store().compacted_revision:
                raise WrongAnswer(f"changeset {number} is in the history")
            return earliest, read, service.revision

        if (answer := await self.attempt(ask)) and answer[1] is not None:
            self._expect("changeset reads", partial(_check_read, number, *answer))

    def _expect(self, name: str, check: Callable[[Oracle], None]) -> None:
        self._checks.append(check)
        self.counts[name] += 1


def _check_refused(request_id: str, oracle: Oracle) -> None:
    result = oracle.results.get(request_id)
    if result is None or result.status is not Status.CHANGESET_REFUSED:
        raise WrongAnswer(f"{request_id} was refused, but the log says {result}")


def _check_joined(outcome: Outcome, oracle: Oracle) -> None:
    label = oracle.changesets.labels.get(outcome.revision) if outcome.changed else None
    expected = 0 if label is None else label.changeset or outcome.revision
    if outcome.changeset != expected:
        raise WrongAnswer(f"the client received {outcome}, but its changeset is {expected}")


def _fail_as_reused(outcome: Outcome, _oracle: Oracle) -> None:
    raise WrongAnswer(f"another request with a used ID received {outcome}")


def _check_read(
    number: int, earliest: int, read: NetChanges | None, latest: int, oracle: Oracle
) -> None:
    """Require that a read shows the changeset as of some revision during the call."""
    assert read is not None, "only successful reads are checked"
    revisions = oracle.changesets.revisions_of(number)
    # A paused entry has a revision, but no history yet.
    is_complete = [
        r <= earliest and oracle.made_by[r] < oracle.made_by[earliest] for r in revisions
    ]
    counts = range(max(1, sum(is_complete)), sum(r <= latest for r in revisions) + 1)
    expected = [net_changes(revisions[:count], oracle) for count in counts]
    if not any(_is_equal(read, net) for net in expected):
        raise WrongAnswer(f"changeset {number} is {read.changes}, but the log says {expected}")
    if read.changes and read.message != oracle.changesets.label_of(number).message:
        raise WrongAnswer(f"changeset {number} has the message {read.message!r}")


def _is_equal(read: NetChanges, net: _Net) -> bool:
    return [change.key for change in read.changes] == sorted(net) and all(
        change.before == _record(net[change.key][0])
        and change.has_left(_record(net[change.key][1]))
        for change in read.changes
    )


def net_changes(revisions: list[int], oracle: Oracle) -> _Net:
    net: _Net = {}
    for revision in revisions:
        for key, after in oracle.store.events[revision - 1].items():
            before = oracle.store.replaced[revision - 1].get(key)
            is_chained = key in net and net[key][1] == before
            net[key] = net[key][0] if is_chained else before, after
    return net


def _record(kept: Kept | None) -> Record | None:
    return None if kept is None else Record(*astuple(kept))
