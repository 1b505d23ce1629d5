"""What a transaction asks for."""

from msgspec import Struct

from kvorum.mvcc.commands import Compare
from kvorum.node.txn_results import TxnOp


class TxnRequest(Struct, frozen=True, gc=False):
    compares: tuple[Compare, ...]
    then: tuple[TxnOp, ...]
    orelse: tuple[TxnOp, ...]
