"""Transactions whose operations concern one key each, and batches."""

from kvorum.mvcc.commands import WriteOp
from kvorum.mvcc.types import Outcome, Status
from kvorum.node.service import KvService
from kvorum.node.txn_results import is_light
from kvorum.rest.direct.pending_request import DirectRequest
from kvorum.rest.direct.plain_request import PlainRequest
from kvorum.rest.http.answer import Answer
from kvorum.rest.http.options import RestOptions
from kvorum.rest.http.route_labels import BATCH_ROUTE, TXN_ROUTE
from kvorum.rest.txns.answers import CARRIED_OUT, batch_answer, refused_answer, txn_answer
from kvorum.rest.txns.requests import parse_batch, parse_txn, txn_bytes_max
from kvorum.rest.txns.txn_request import TxnRequest


class DirectTxn(DirectRequest[Outcome]):
    """What it reads is looked up when it is answered, all in one go."""

    __slots__ = ("_wanted",)

    route = TXN_ROUTE

    def __init__(self, wanted: TxnRequest) -> None:
        self.method = "POST"
        self._wanted = wanted

    def _ask(self, service: KvService) -> None:
        wanted = self._wanted
        service.txn_for(self, self.request_id, wanted.compares, wanted.then, wanted.orelse)

    def answer(self) -> Answer:
        outcome, wanted = self.result, self._wanted
        assert outcome is not None, "it is asked for when there is one"
        if outcome.status not in CARRIED_OUT:
            return refused_answer(outcome, self.service.store_info(), self.context())
        result = self.service.txn_result(outcome, wanted.then, wanted.orelse)
        return txn_answer(outcome, result.results, self.service.leadership())


class DirectBatch(DirectRequest[Outcome]):
    __slots__ = ("_writes",)

    route = BATCH_ROUTE

    def __init__(self, writes: tuple[WriteOp, ...]) -> None:
        self.method = "POST"
        self._writes = writes

    def _ask(self, service: KvService) -> None:
        service.txn_for(self, self.request_id, (), self._writes, ())

    def answer(self) -> Answer:
        outcome = self.result
        assert outcome is not None, "it is asked for when there is one"
        if outcome.status is not Status.SUCCESS:
            return refused_answer(outcome, self.service.store_info(), self.context())
        return batch_answer(outcome, self.service.leadership())


class DirectTxns:
    """Reads them; None for what is left to the general way, and raises for what is wrong."""

    def __init__(self, options: RestOptions) -> None:
        self._options = options
        self._bytes_max = txn_bytes_max(options)

    def read(self, plain: PlainRequest) -> DirectRequest[Outcome] | None:
        if len(plain.body) > self._bytes_max:
            return None
        wanted = parse_txn(plain.body, self._options)
        light = is_light(wanted.then) and is_light(wanted.orelse)
        return DirectTxn(wanted) if light else None

    def read_batch(self, plain: PlainRequest) -> DirectRequest[Outcome] | None:
        if len(plain.body) > self._bytes_max:
            return None
        return DirectBatch(parse_batch(plain.body, self._options))
