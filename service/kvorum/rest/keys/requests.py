"""What a request for a key asks for beyond the plain: parameters of its query, conditions.

What belongs to another method, and what nobody knows, is refused: to ignore ``ttlSecond`` would
be to keep a key for ever.
"""

from msgspec import UNSET, Struct

from kvorum.errors import InvalidRequest
from kvorum.mvcc.commands import Compare
from kvorum.rest.http.headers import RequestHead
from kvorum.rest.http.json_body import Shape, checked_json, decoded
from kvorum.rest.http.query import Query
from kvorum.rest.keys.lease_fields import keeping, query_ttl_seconds
from kvorum.rest.keys.new_value import NewValue
from kvorum.rest.keys.preconditions import preconditions
from kvorum.rest.keys.schemas import SwapBody

_SWAP = Shape(SwapBody, '{"oldValue": any JSON, "newValue": any JSON}')


def parse_swap(body: bytes, value_bytes_max: int) -> tuple[bytes, bytes]:
    """The JSON texts of ``oldValue`` and ``newValue``; raises ``InvalidRequest``, ``TooLarge``."""
    fields = decoded(body, _SWAP)
    return (
        checked_json(fields.old_value, "oldValue", value_bytes_max),
        checked_json(fields.new_value, "newValue", value_bytes_max),
    )


_READ_KNOWN = "there are consistency and revision; many keys are read at /keys"
_PUT_KNOWN = "there are previous, lease and ttlSeconds"
_CHANGE_KNOWN = {
    "PATCH": "there is previous",
    "DELETE": "there is previous; many keys are deleted at /keys",
}


class ReadOptions(Struct, frozen=True, gc=False):
    """``revision`` 0: now."""

    stale: bool = False
    revision: int = 0


class WriteOptions(Struct, frozen=True, gc=False):
    """``compares`` must hold; the lease or time to live is for the key that is put."""

    compares: tuple[Compare, ...] = ()
    previous: bool = False
    lease: str = ""
    ttl_ms: int = 0

    def kept_by(self, new: NewValue) -> NewValue:
        """The value with what the query says of it; raises ``InvalidRequest``."""
        if not (self.lease or self.ttl_ms):
            return new
        if new.lease or new.ttl_ms:
            raise InvalidRequest(
                "lease and ttlSeconds stand in the body or in the query, not in both"
            )
        return NewValue(new.value, new.content_type, self.lease, self.ttl_ms)


NO_READ_OPTIONS = ReadOptions()
NO_WRITE_OPTIONS = WriteOptions()


def read_options(query: bytes) -> ReadOptions:
    """Of a GET; raises ``InvalidRequest``."""
    parameters = Query(query)
    parameters.refuse("previous", "lease", "ttlSeconds", instead="it belongs to a write")
    options = ReadOptions(parameters.is_stale(), parameters.revision())
    parameters.refuse_others(_READ_KNOWN)
    return options


def write_options(method: str, query: bytes, head: RequestHead, key: bytes) -> WriteOptions:
    """Of PUT, POST, PATCH and DELETE; raises ``InvalidRequest``."""
    if head.if_none_match and method == "PATCH":
        raise InvalidRequest(
            "If-None-Match has no use here: PATCH needs the key to exist; send If-Match, or use "
            "POST /txn"
        )
    compares = preconditions(head, key) if head.is_conditional else ()
    if not query:
        return WriteOptions(compares)
    parameters = Query(query)
    parameters.refuse(
        "revision", instead='to write only if the key is unchanged send If-Match: "<modRevision>"'
    )
    previous = parameters.flag("previous")
    if method not in ("PUT", "POST"):
        parameters.refuse("lease", "ttlSeconds", instead="it belongs to PUT, POST and /txn")
        parameters.refuse_others(_CHANGE_KNOWN[method])
        return WriteOptions(compares, previous)
    lease = parameters.text("lease")
    ttl_seconds = query_ttl_seconds(parameters.take("ttlSeconds"))
    parameters.refuse_others(_PUT_KNOWN)
    return WriteOptions(
        compares, previous, *keeping(UNSET if lease is None else lease, ttl_seconds)
    )
