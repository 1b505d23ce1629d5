"""Options and parsed requests. They are here because compiled modules cannot define Structs."""

from msgspec import Struct

from kvorum.mvcc.commands import Compare
from kvorum.mvcc.types import KeyRange
from kvorum.node.api import TxnOp
from kvorum.rest.browser import BrowserRules

CHARACTER_BYTES_MAX = 4
"""The size of the longest UTF-8 character."""


class RestOptions(Struct, frozen=True, kw_only=True):
    """The settings of the REST API."""

    version: str
    key_bytes_max: int = 4096
    value_bytes_max: int = 1536 * 1024
    log_bytes_max: int = 8 << 20
    """The approximate size limit of one ``/cluster/log`` response."""
    unfinished_bytes_max: int = 256 << 20
    """The limit on all incomplete request bodies together."""
    browsers: BrowserRules = BrowserRules()


class ParsedHead(Struct, frozen=True, gc=False):
    """The headers that the fast path uses. ``content_type`` and ``accept`` are empty if usual."""

    length: int
    content_type: bytes = b""
    accept: bytes = b""
    authorization: bytes = b""
    idempotency_key: bytes = b""
    if_match: bytes = b""
    if_none_match: bytes = b""
    cluster: bytes = b""
    after_index: bytes = b""
    traceparent: str = ""
    tracestate: str = ""
    unknown_host: bytes = b""
    changeset: bytes | None = None
    message: bytes | None = None
    check: bytes | None = None
    is_forwarded: bool = False


class ParsedRequest(Struct, frozen=True, gc=False):
    """A request that the fast path has parsed. Its URL's parts are still percent-encoded.

    ``name`` is the lease ID, or the name of the lock or election, in the path.
    """

    method: str
    route: str
    head: ParsedHead
    body: bytes
    key: bytes = b""
    query: bytes = b""
    name: bytes = b""


class NewValue(Struct, frozen=True, gc=False):
    """A value to store. An empty ``content_type`` means JSON."""

    value: bytes
    content_type: str = ""
    lease: str = ""
    ttl_ms: int = 0


class KeyWrite(Struct, frozen=True, gc=False):
    """A write to one key: a put, a swap (with ``expected``) or a delete (without ``new``)."""

    key: bytes
    new: NewValue | None = None
    expected: bytes | None = None
    conditions: tuple[Compare, ...] = ()
    previous: bool = False
    """Whether the response includes the key as it was before."""


class Selection(Struct, frozen=True, gc=False):
    """A range of keys. ``is_single`` is true if it was given as one key."""

    range: KeyRange
    is_single: bool = False

    @property
    def end(self) -> bytes | None:
        """The range end for store commands: None for one key, and b"" for an unbounded range."""
        return None if self.is_single else self.range.end or b""


class Cursor(Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True):
    """The position in a listing. ``last`` is the last key of the previous page."""

    format: int
    revision: int
    keys: KeyRange
    reverse: bool
    last: bytes

    @property
    def rest(self) -> KeyRange:
        """The part of the range that has not been listed yet."""
        if self.reverse:
            return KeyRange(self.keys.start, self.last)
        return KeyRange(self.last + b"\0", self.keys.end)


class LevelCursor(Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True):
    """The position in a listing with folders, which always shows the current revision."""

    format: int
    prefix: bytes
    delimiter: bytes
    start: bytes


class ListQuery(Struct, frozen=True, gc=False, kw_only=True):
    """The parameters of ``GET /keys``. A ``revision`` or ``preview`` of 0 means absent."""

    selection: Selection | None
    limit: int
    cursor: bytes
    reverse: bool
    keys_only: bool
    count_only: bool
    offset: int | None
    delimiter: bytes
    contains: bytes
    preview: int
    revision: int
    stale: bool
    ignore_case: bool = False

    @property
    def value_bytes_max(self) -> int | None:
        """The number of bytes of each value that the response can use, or None for all."""
        if self.keys_only:
            return 0
        return self.preview * CHARACTER_BYTES_MAX if self.preview else None


class Listing(Struct, frozen=True, gc=False):
    """A listing of ``whole``, of which ``rest`` has not been returned yet."""

    whole: KeyRange
    rest: KeyRange
    revision: int
    reverse: bool


class TxnRequest(Struct, frozen=True, gc=False):
    compares: tuple[Compare, ...]
    then: tuple[TxnOp, ...]
    orelse: tuple[TxnOp, ...]
