"""Answers to the calls that are most frequent.

To make a message costs several times as much as to fill one, so each kind is made once.
"""

from kvorum.etcd.header import Headers
from kvorum.etcd.pairs import fill_pair
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.types import Record


class QuickAnswers:
    """Of one node, encoded."""

    def __init__(self, headers: Headers) -> None:
        self._headers = headers
        self._found = pb.RangeResponse(count=1)
        self._found_header = self._found.header
        self._pair = self._found.kvs.add()
        self._put = pb.PutResponse()
        self._put_header = self._put.header
        self._txn = pb.TxnResponse(succeeded=True)
        self._txn_header = self._txn.header
        self._txn_put_header = self._txn.responses.add().response_put.header

    def found(self, revision: int, key: bytes, record: Record) -> bytes:
        """To a range of one key."""
        self._headers.fill(self._found_header, revision)
        fill_pair(self._pair, key, record)
        return self._found.SerializeToString()

    def put(self, revision: int) -> bytes:
        """To a put that does not ask what was there before."""
        self._headers.fill(self._put_header, revision)
        return self._put.SerializeToString()

    def put_by_txn(self, revision: int) -> bytes:
        """To a transaction that has put one key."""
        self._headers.fill(self._txn_header, revision)
        self._txn_put_header.revision = revision
        return self._txn.SerializeToString()
