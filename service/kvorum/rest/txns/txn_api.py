"""``/txn`` and ``/batch``: several keys at one revision."""

from kvorum.mvcc.types import Outcome, Status
from kvorum.rest.http.answer import Answer
from kvorum.rest.http.request_handler import Exchange, Routes
from kvorum.rest.http.route_labels import BATCH_ROUTE, TXN_ROUTE
from kvorum.rest.txns.answers import CARRIED_OUT, batch_answer, refused_answer, txn_answer
from kvorum.rest.txns.requests import parse_batch, parse_txn, txn_bytes_max


async def _txn(exchange: Exchange) -> Answer:
    body = await exchange.json_body(txn_bytes_max(exchange.options))
    wanted = parse_txn(body, exchange.options)
    service, request_id = exchange.service, exchange.begin()
    result = await service.txn(request_id, wanted.compares, wanted.then, wanted.orelse)
    if result.outcome.status not in CARRIED_OUT:
        return _refused(result.outcome, exchange)
    return txn_answer(result.outcome, result.results, service.leadership())


async def _batch(exchange: Exchange) -> Answer:
    body = await exchange.json_body(txn_bytes_max(exchange.options))
    operations = parse_batch(body, exchange.options)
    outcome = await exchange.service.write(exchange.begin(), (), operations)
    if outcome.status is not Status.SUCCESS:
        return _refused(outcome, exchange)
    return batch_answer(outcome, exchange.service.leadership())


def _refused(outcome: Outcome, exchange: Exchange) -> Answer:
    return refused_answer(outcome, exchange.service.store_info(), exchange.context())


TXN_ROUTES: Routes = ("POST", TXN_ROUTE, _txn), ("POST", BATCH_ROUTE, _batch)
