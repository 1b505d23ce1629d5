"""The workload of commands that interpret values: counters and comparisons of JSON."""

from kvorum.mvcc.commands import Compare, CompareAndSet, Field, PutOp, Relation
from kvorum.mvcc.requests.results import incremented_value
from kvorum.mvcc.types import Outcome
from tests.simulator.history import WrongAnswer
from tests.simulator.oracle import Oracle
from tests.simulator.workloads.base import Workload

_COUNTERS = (b"v/hits", b"v/hits", b"v/window", b"v/document")
_DOCUMENT = b"v/document"
_SPELLINGS: tuple[tuple[bytes, ...], ...] = (
    (b"100", b"1e2", b"100.0", b"99.5"),
    (b"0", b"-0.0", b"-12", b"-0.12E+2", b"-3e-2"),
    (b"1e99999999999999999999", b"0.1e100000000000000000000", b"1e-99999999999999999999"),
    (b'"a"', b'"\\u0061"', b'"b"', b"9223372036854775807"),
    (b'{"a":[1,true],"b":null}', b'{ "b": null, "a": [1.0, true] }', b'{"a":[1,1],"b":null}'),
    (b"[" + b"[]," * 120 + b"[]]", b"[" + b"[], " * 120 + b"[]]", b"[]"),
)
"""Groups of JSON texts, each with equal values that are spelled differently, and similar ones."""


class Values(Workload):
    """The reference model decides every status. The values of increments are checked here."""

    def start(self) -> None:
        self._increments: list[tuple[bytes, Outcome]] = []
        self._group = _SPELLINGS[0]
        self.add_client(self._increment, pause_s=0.4)
        self.add_client(self._put, self._swap, self._compare, self._compare, pause_s=0.25)

    def check(self, oracle: Oracle) -> None:
        for key, outcome in self._increments:
            stored = oracle.value_at(key, outcome.revision)
            if stored is None or int(stored) != incremented_value(outcome):
                raise WrongAnswer(f"an increment returned {outcome}, but the log says {stored!r}")

    async def _increment(self) -> None:
        key, by = self.random.choice(_COUNTERS), self.random.choice((1, 1, 5, -3))
        ttl_ms = 1000 if key == b"v/window" else 0
        outcome = await self.write(lambda service, id_: service.increment(id_, key, by, ttl_ms))
        if outcome is not None and outcome.success:
            self._increments.append((key, outcome))
            self.counts["increments"] += 1

    async def _put(self) -> None:
        self._group = self.random.choice(_SPELLINGS)
        value, content_type = self._text(), "text/plain" if self.random.random() < 0.1 else ""
        await self.write(lambda kv, id_: kv.put(id_, _DOCUMENT, value, content_type=content_type))

    async def _swap(self) -> None:
        expected, value = self._text(), self._text()
        await self.write(lambda kv, id_: kv.propose(CompareAndSet(id_, _DOCUMENT, expected, value)))

    async def _compare(self) -> None:
        field = self.random.choice((Field.VALUE, Field.VALUE, Field.VALUE, Field.LEASE))
        compare = Compare(_DOCUMENT, field, self.random.choice(tuple(Relation)), self._text())
        put = PutOp(_DOCUMENT, self._text())
        await self.write(lambda service, id_: service.write(id_, [compare], [put]))

    def _text(self) -> bytes:
        return self.random.choice(self._group)
