"""The workload of changesets and of reused request IDs, and the checks of its invariants.

1. Each write joins the changeset that the reference model chooses, or is refused with it.
2. A changeset is read whole or not at all, from the store's history or from a retained one.
3. A request ID that has a fingerprint never acknowledges another request.
4. A revert writes only keys that have the changeset's value, and gives them their earlier one.

The keys are those of the retention workload, so some changesets lie in a declared prefix, and some
span several.
"""

import asyncio
from collections.abc import Callable
from functools import partial

from msgspec.structs import astuple

from kvorum.errors import (
    Compacted,
    Conflict,
    InvalidRequest,
    OutcomeUnknown,
    Rejected,
    RequestIdReused,
)
from kvorum.mvcc.changesets import Label
from kvorum.mvcc.commands import DeleteOp, PutOp, WriteOp
from kvorum.mvcc.format_level import CHANGESETS_LEVEL
from kvorum.mvcc.types import Outcome, Record, Status
from kvorum.node.kv.reverts import RevertPage, RevertPosition
from kvorum.node.service import KvService
from kvorum.node.types import ATTEMPT, ChangesetRead
from tests.simulator.history import WrongAnswer
from tests.simulator.oracle import Oracle
from tests.simulator.plain_store import Kept
from tests.simulator.told import Write
from tests.simulator.workloads.base import Workload

_PREFIXES = (b"r/a/", b"r/b/", b"c/")
_RECENT = 8
_PLANNING_S = 0.005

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
        self.add_client(self._revert, pause_s=0.5)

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

    async def _revert(self) -> None:
        """Revert a changeset, sometimes while another client writes one of its keys."""
        number = self.random.choice(self._numbers[-_RECENT:])
        if number == 1:  # It is another workload's.
            return
        preview = await self.attempt(lambda service: service.reverts.preview(number, None))
        clients = [self._revert_pages(number)]
        if preview is not None and preview.items and self.random.random() < 0.5:
            clients.append(self._interfere(self.random.choice(preview.items).key))
        await asyncio.gather(*clients)

    async def _interfere(self, key: bytes) -> None:
        """Write a key at about the time between a step's plan and its transaction."""
        await asyncio.sleep(self.random.random() * _PLANNING_S)
        await self.write(lambda service, id_: service.put(id_, key, b"3"))

    async def _revert_pages(self, number: int) -> None:
        """Send a revert's steps. One that has lost a race is repeated, on any node."""
        start = None
        while page := await self.attempt(partial(_step, self.new_id(), number, start)):
            if page.outcome is not None and page.outcome.changed:
                self._expect("reverts", partial(_check_revert, page))
            if page.rest is None:
                return
            self.counts["reverts that lost a race"] += 1
            start = page.rest

    # --- Reads ---

    async def _read(self) -> None:
        recent = self._numbers[-_RECENT:]
        number = self.random.choice((*recent, self.random.randint(1, self._revision)))

        async def ask(service: KvService) -> tuple[int, ChangesetRead | None, int]:
            await service.catch_up()
            earliest = service.revision
            try:
                return earliest, await service.read_changeset(number), service.revision
            except Compacted:
                if number > service.local_store().compacted_revision:
                    raise WrongAnswer(f"changeset {number} is in the history") from None
                return earliest, None, service.revision

        if (answer := await self.attempt(ask)) and answer[1] is not None:
            self._expect("changeset reads", partial(_check_read, number, *answer))

    def _expect(self, name: str, check: Callable[[Oracle], None]) -> None:
        self._checks.append(check)
        self.counts[name] += 1


async def _step(
    request_id: str, number: int, start: RevertPosition | None, service: KvService
) -> RevertPage:
    return await service.reverts.step(request_id, number, start, None)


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
    number: int, earliest: int, read: ChangesetRead | None, latest: int, oracle: Oracle
) -> None:
    """Require that a read shows the changeset as of some revision during the call."""
    assert read is not None, "only successful reads are checked"
    found = {change.key: (_kept(change.before), _kept(change.after)) for change in read.changes}
    revisions = oracle.changesets.revisions_of(number)
    # A paused entry has a revision, but no history yet.
    is_complete = [
        r <= earliest and oracle.made_by[r] < oracle.made_by[earliest] for r in revisions
    ]
    counts = range(max(1, sum(is_complete)), sum(r <= latest for r in revisions) + 1)
    expected = [_net_changes(revisions[:count], oracle) for count in counts]
    if found not in expected:
        raise WrongAnswer(f"changeset {number} is {found}, but the log says {expected}")
    if found and read.message != oracle.changesets.label_of(number).message:
        raise WrongAnswer(f"changeset {number} has the message {read.message!r}")


def _check_revert(page: RevertPage, oracle: Oracle) -> None:
    assert page.outcome is not None, "only reverts that wrote are checked"
    changes = {change.key: change for change in page.changeset.changes}
    for key, sides in _net_changes([page.outcome.revision], oracle).items():
        expected = changes[key].after, changes[key].before
        if list(map(_content, sides)) != list(map(_content, expected)):
            raise WrongAnswer(f"the revert of {changes[key]} made the change {sides}")


def _content(record: Record | Kept | None) -> tuple[bytes, str] | None:
    return None if record is None else (record.value, record.content_type)


def _net_changes(revisions: list[int], oracle: Oracle) -> _Net:
    net: _Net = {}
    for revision in revisions:
        for key, after in oracle.store.events[revision - 1].items():
            before = oracle.store.replaced[revision - 1].get(key)
            is_chained = key in net and net[key][1] == before
            net[key] = net[key][0] if is_chained else before, after
    return net


def _kept(record: Record | None) -> Kept | None:
    return None if record is None else Kept(*astuple(record))
