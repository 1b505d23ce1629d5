"""JSON bodies of the key routes, and the fields that all resources share.

These structs decode requests, encode responses and define the OpenAPI schemas, so their docstrings
and descriptions are published. Field names are camelCase on the wire. The bodies of the other
resources are defined next to their controllers.
"""

from typing import Annotated, Any, ClassVar, TypedDict

from msgspec import UNSET, Meta, Raw, Struct, UnsetType, field

from kvorum.node.api import RANGE_KEYS_MAX, TXN_OPS_MAX, KvService
from kvorum.schemas.checks import CheckReport

ENVELOPE_BYTES_MAX = 4096
"""The allowance for names, braces and white space around the values in a body."""
TTL_S_MAX = 365 * 86_400
LEASE_PATTERN = "^[A-Za-z0-9._-]{1,64}$"
BYTES_TYPE = "application/octet-stream"
PAGE_LIMIT = 100
"""The default number of items in a page."""


def doc(description: str, *examples: object, **schema: Any) -> Meta:
    """Describe a field for OpenAPI. JSON Schema keywords are not enforced; handlers check them."""
    return Meta(
        description=description, examples=list(examples) or None, extra_json_schema=schema or None
    )


# --- Shared fields ---------------------------------------------------------------------

IsLeader = Annotated[bool, doc("Whether the responding node is the leader.")]
LeaderId = Annotated[str, doc("SELF_ID of the leader, or empty if none is known.", "Node-1")]
RequestId = Annotated[
    str,
    doc(
        "Id of this request. Look it up at `/command/{id}`, or use it as the `Idempotency-Key` of "
        "a retry.",
        "2a599fd1f6949ec5-1",
    ),
]
Success = Annotated[bool, doc("Whether the command succeeded.")]
Message = Annotated[
    str,
    doc(
        "`success`, or the reason for the failure: `key not found`, `old value does not match`, "
        '`key "K" doesn\'t exist`.',
        "success",
    ),
]
Revision = Annotated[int, doc("Store revision that the write created or the read observed.", 42)]
CreateRevision = Annotated[int, doc("Revision at which the key was created.", 7)]
ModRevision = Annotated[int, doc("Revision at which the key was last written.", 42)]
Version = Annotated[int, doc("Number of writes since the key was created, starting at 1.", 3)]
JsonValue = Annotated[Raw, doc("Any JSON value.", {"colour": "green"})]
Key = Annotated[str, doc("The key.", "colour")]
ValueBase64 = Annotated[str, doc("A non-JSON value in base64. Replaces `value`.", "iVBO")]
ContentType = Annotated[str, doc("Media type of a non-JSON value.", "image/png")]
Lease = Annotated[str, doc("Lease that the key is attached to, if any.", "worker-7")]
Preview = Annotated[
    str,
    doc(
        "With `preview`: the first characters of the value, which is omitted. Absent if the value "
        "is not text.",
        '{"colour":"gre',
    ),
]
SizeBytes = Annotated[int, doc("With `preview`: the size of the whole value.", 18)]
More = Annotated[bool, doc("Whether more items follow this page.")]
LastContactMs = Annotated[
    int | None,
    doc(
        "Stale reads: milliseconds since this node last heard from a leader. 0 on the leader, and "
        "null if there has been no contact since the node started.",
        12,
    ),
]
BehindMs = Annotated[
    int | None,
    doc(
        "Stale reads: the response includes every write acknowledged at least this many "
        "milliseconds ago. On a leader with a quorum this is about one heartbeat at most. Null if "
        "the node has not caught up since it started.",
        15,
    ),
]
AppliedIndex = Annotated[int, doc("Stale reads: last log index applied on this node.", 118)]
CommitIndex = Annotated[int, doc("Stale reads: last log index known to be committed.", 118)]


class Model(Struct, frozen=True, gc=False, kw_only=True, rename="camel", omit_defaults=True):
    """The base of all JSON objects."""


class RequestBody(Model, frozen=True, forbid_unknown_fields=True):
    """The base of request bodies. ``example`` appears in the OpenAPI document and in errors."""

    example: ClassVar[dict[str, Any]]
    schema_extra: ClassVar[dict[str, Any]] = {}

    @staticmethod
    def bytes_max(_value_bytes_max: int, /) -> int:
        """Return the size limit of this body, given the size limit of one value."""
        return ENVELOPE_BYTES_MAX


class NodeResponse(Model, frozen=True, kw_only=True):
    """The base of responses that name the leader."""

    is_leader: IsLeader
    leader_id: LeaderId


class IdentifiedResponse(NodeResponse, frozen=True, kw_only=True):
    """The base of responses that also carry a request id."""

    request_id: RequestId


class LeaderFields(TypedDict):
    is_leader: bool
    leader_id: str


class CommonFields(LeaderFields):
    request_id: str


def leader_fields(kv: KvService) -> LeaderFields:
    """Return the ``isLeader`` and ``leaderId`` fields of a JSON response."""
    leadership = kv.leadership()
    return {"is_leader": leadership.is_leader, "leader_id": leadership.leader_id}


def common_fields(kv: KvService, request_id: str) -> CommonFields:
    """Return the ``isLeader``, ``leaderId`` and ``requestId`` fields of a JSON response."""
    leadership = kv.leadership()
    return {
        "is_leader": leadership.is_leader,
        "leader_id": leadership.leader_id,
        "request_id": request_id,
    }


class Position(Model, frozen=True):
    """The location of a JSON syntax error. `byte` counts from 0, `line` and `column` from 1."""

    byte: int
    line: int
    column: int


class Problem(Model, frozen=True, kw_only=True):
    """An RFC 9457 problem document.

    Every 4xx, 503 and 507 means that nothing was applied. After a 500 or 504 the outcome of a
    write is unknown.
    """

    type: Annotated[str, doc("URI of the problem type.")]
    title: Annotated[str, doc("Name of the problem type.")]
    status: Annotated[int, doc("HTTP status code.")]
    detail: Annotated[str, doc("What went wrong, and what to do next.")]
    instance: Annotated[str, doc("Path of the request.", "/key/colour")]
    error: Annotated[str, doc("Same as `detail`.")]
    is_leader: IsLeader
    leader_id: LeaderId
    summary: Annotated[
        str | UnsetType,
        doc("`detail` without its advice on sending the request again, if it has any."),
    ] = UNSET
    request_id: RequestId | UnsetType = UNSET
    success: Success | UnsetType = UNSET
    message: Message | UnsetType = UNSET
    revision: Revision | UnsetType = UNSET
    position: Annotated[Position | UnsetType, doc("Location of a JSON syntax error.")] = UNSET
    mod_revision: Annotated[
        int | UnsetType, doc("Failed preconditions: the key's `modRevision`, or 0 if absent.", 42)
    ] = UNSET
    oldest_revision: Annotated[
        int | UnsetType, doc("Compacted revisions: the oldest revision available.", 9000)
    ] = UNSET
    reason: Annotated[
        str | UnsetType,
        doc(
            "Rejected requests about users: `not-found` if the user, role or token does not exist, "
            "and otherwise `conflict`.",
            "not-found",
        ),
    ] = UNSET
    cursor: Annotated[
        str | UnsetType,
        doc("Previews of a revert that exceeds a quota: the `cursor` of the preview's first page."),
    ] = UNSET
    check: CheckReport | UnsetType = UNSET
    last_contact_ms: LastContactMs | UnsetType = UNSET
    behind_ms: BehindMs | UnsetType = UNSET
    applied_index: AppliedIndex | UnsetType = UNSET
    commit_index: CommitIndex | UnsetType = UNSET


# --- One key ---------------------------------------------------------------------------
# Rules about combinations of fields are stated in prose: client generators drop the properties of
# an object whose schema has ``oneOf`` or ``not``.

_BASE64 = "^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$"
_NOT_BYTES = "^(application/json|application/x-www-form-urlencoded|multipart/form-data)$"
_NewBase64 = Annotated[str, doc("Bytes in padded base64. Replaces `value`.", pattern=_BASE64)]
_NewKey = Annotated[str, doc("The key: at most KEY_BYTES_MAX bytes.", "colour", minLength=1)]


class PutBody(RequestBody, frozen=True):
    """A value to store, as UTF-8 JSON (RFC 8259).

    Give exactly one of `value` and `valueBase64`, and at most one of `lease` and `ttlSeconds`. A
    value is stored as sent. It may have VALUE_BYTES_MAX bytes (default 1.5 MiB) and 100 levels of
    nesting.
    """

    example: ClassVar = {"value": {"colour": "green"}}

    value: JsonValue | UnsetType = UNSET
    value_base64: _NewBase64 | UnsetType = UNSET
    content_type: Annotated[
        str | UnsetType,
        doc(
            "Media type of `valueBase64`. With `value`, only the default is accepted.",
            pattern="^[A-Za-z0-9.+-]{1,60}/[A-Za-z0-9.+-]{1,60}$",
            default=BYTES_TYPE,
            **{"not": {"pattern": _NOT_BYTES}},
        ),
    ] = UNSET
    lease: Annotated[
        str | UnsetType,
        doc(
            "Lease to attach the key to. A write without it detaches the key from its lease.",
            pattern=LEASE_PATTERN,
        ),
    ] = UNSET
    ttl_seconds: Annotated[
        float | UnsetType,
        doc(
            "Delete the key after this many seconds, unless it is written again.",
            minimum=1,
            maximum=TTL_S_MAX,
        ),
    ] = UNSET

    @staticmethod
    def bytes_max(value_bytes_max: int, /) -> int:
        return value_bytes_max * 4 // 3 + 4 + ENVELOPE_BYTES_MAX  # A value in base64.


class ValueOnlyBody(Struct, frozen=True, gc=False, forbid_unknown_fields=True):
    """The usual form of :class:`PutBody`, which is quicker to decode."""

    value: Raw


class SwapBody(RequestBody, frozen=True):
    """The value that the key must have, and the value to store."""

    example: ClassVar = {"oldValue": {"colour": "green"}, "newValue": {"colour": "red"}}

    old_value: JsonValue
    new_value: JsonValue

    @staticmethod
    def bytes_max(value_bytes_max: int, /) -> int:
        return 2 * value_bytes_max + ENVELOPE_BYTES_MAX


class KeyValue(Model, frozen=True, kw_only=True):
    """A key with `value`, or with `valueBase64` and `contentType`. `keysOnly` omits both."""

    key: Key
    key_base64: Annotated[
        str | UnsetType,
        doc(
            "The bytes of a key that is not UTF-8, which only the etcd API can read and write. "
            "`key` shows invalid bytes as `\\xff`, so it may be ambiguous.",
            "dXBfL/8=",
        ),
    ] = UNSET
    value: JsonValue | UnsetType = UNSET
    value_base64: ValueBase64 | UnsetType = UNSET
    content_type: ContentType | UnsetType = UNSET
    preview: Preview | UnsetType = UNSET
    size_bytes: SizeBytes | UnsetType = UNSET
    create_revision: CreateRevision
    mod_revision: ModRevision
    version: Version
    lease: Lease | UnsetType = UNSET


class AcceptedResponse(IdentifiedResponse, frozen=True):
    """The request was accepted. Its outcome will be at `/command/{requestId}`."""


class WriteResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """The write is committed and applied."""

    success: Success
    message: Message
    revision: Revision
    previous: Annotated[
        KeyValue | UnsetType | None,
        doc(
            "With `previous=true`: the key before the write, or null if it did not exist. "
            "Absent if the request is a retry and that revision has been compacted."
        ),
    ] = UNSET


class ReadResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """The value of a key and its revisions."""

    success: Success
    message: Message
    value: JsonValue | UnsetType = UNSET
    value_base64: ValueBase64 | UnsetType = UNSET
    content_type: ContentType | UnsetType = UNSET
    revision: Revision
    create_revision: CreateRevision
    mod_revision: ModRevision
    version: Version
    lease: Lease | UnsetType = UNSET
    last_contact_ms: LastContactMs | UnsetType = UNSET
    behind_ms: BehindMs | UnsetType = UNSET
    applied_index: AppliedIndex | UnsetType = UNSET
    commit_index: CommitIndex | UnsetType = UNSET


# --- Ranges ----------------------------------------------------------------------------

_Cursor = Annotated[str, doc("Pass this as `cursor` to get the next page.", "lQEqksQGdXNlcnPCxAE")]


class KeysResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """A page of keys in order, as of `revision`."""

    items: list[KeyValue]
    more: More
    cursor: _Cursor | UnsetType = UNSET
    count: Annotated[int | UnsetType, doc("With `offset`: the number of keys in the range.")] = (
        UNSET
    )
    revision: Revision
    last_contact_ms: LastContactMs | UnsetType = UNSET
    behind_ms: BehindMs | UnsetType = UNSET
    applied_index: AppliedIndex | UnsetType = UNSET
    commit_index: CommitIndex | UnsetType = UNSET


class FolderItem(Model, frozen=True):
    """A group of keys that share a prefix."""

    prefix: Annotated[str, doc("The shared prefix, including the delimiter.", "config/app/")]
    keys: Annotated[int, doc("Number of keys with this prefix.", 1204)]
    offset: Annotated[int, doc("Position of the first of them in the requested range.", 17)]


class LevelResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """With `delimiter`: a page of the keys and folders directly below a prefix."""

    items: Annotated[list[KeyValue] | UnsetType, doc("The keys. Absent with `countOnly`.")] = UNSET
    folders: Annotated[list[FolderItem], doc("The folders, in order.")]
    count: Annotated[int, doc("Number of keys below the prefix, including folders' keys.", 1221)]
    more: More
    cursor: _Cursor | UnsetType = UNSET
    revision: Revision
    last_contact_ms: LastContactMs | UnsetType = UNSET
    behind_ms: BehindMs | UnsetType = UNSET
    applied_index: AppliedIndex | UnsetType = UNSET
    commit_index: CommitIndex | UnsetType = UNSET


class CountResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """With `countOnly`: the size of a range."""

    count: Annotated[int, doc("Number of keys in the range at `revision`.", 1200)]
    revision: Revision
    last_contact_ms: LastContactMs | UnsetType = UNSET
    behind_ms: BehindMs | UnsetType = UNSET
    applied_index: AppliedIndex | UnsetType = UNSET
    commit_index: CommitIndex | UnsetType = UNSET


class KeysDeletedResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """The result of deleting a range."""

    deleted: Annotated[int, doc("Number of keys deleted.", 3)]
    more: Annotated[bool, doc("With `limit`: whether keys remain in the range.")]
    revision: Revision


# --- Transactions ----------------------------------------------------------------------


class KeySelector(RequestBody, frozen=True):
    """The fields that select a key, a prefix or a range. An empty prefix selects every key."""

    key: _NewKey | UnsetType = UNSET
    prefix: Annotated[str | UnsetType, doc("Select keys with this prefix, or all if empty.")] = (
        UNSET
    )
    start: Annotated[str | UnsetType, doc("First key of the range, inclusive.")] = UNSET
    end: Annotated[str | UnsetType, doc("End of the range, exclusive.")] = UNSET


class ExplicitSelector(RequestBody, frozen=True):
    """The fields that select the keys of a delete or a grant. None of them may be empty."""

    key: _NewKey | UnsetType = UNSET
    prefix: Annotated[str | UnsetType, doc("Select keys with this prefix.")] = UNSET
    start: Annotated[str | UnsetType, doc("First key of the range, inclusive.")] = UNSET
    end: Annotated[str | UnsetType, doc("End of the range, exclusive.")] = UNSET
    all: Annotated[bool, doc("Select every key.")] = False


class PutOperation(PutBody, frozen=True, kw_only=True):
    """Set a key.

    Give exactly one of `value` and `valueBase64`, and at most one of `lease` and `ttlSeconds`.
    """

    key: _NewKey


class DeleteOperation(ExplicitSelector, frozen=True):
    """Delete the keys selected by `key`, by `prefix`, by `start` and `end`, or by `all`.

    Empty strings are rejected. Omit `start` or `end` to select all earlier or later keys.
    """

    limit: Annotated[
        int | UnsetType, doc("Delete at most this many keys.", minimum=1, maximum=RANGE_KEYS_MAX)
    ] = UNSET


class GetOperation(KeySelector, frozen=True):
    """Read the keys selected by `key`, by `prefix`, or by `start` and `end`."""

    limit: Annotated[
        int | UnsetType,
        doc(
            "Return at most this many keys. The limits of one branch may add up to 10,000.",
            minimum=1,
            maximum=RANGE_KEYS_MAX,
            default=PAGE_LIMIT,
        ),
    ] = UNSET


class WriteOperation(RequestBody, frozen=True):
    """Exactly one of `put` and `delete`."""

    schema_extra: ClassVar = {"minProperties": 1, "maxProperties": 1}

    put: PutOperation | UnsetType = UNSET
    delete: DeleteOperation | UnsetType = UNSET


class Operation(WriteOperation, frozen=True):
    """Exactly one of `put`, `delete` and `get`."""

    get: GetOperation | UnsetType = UNSET


COMPARE_TARGETS = ("value", "version", "createRevision", "modRevision", "lease", "exists")


class Compare(KeySelector, frozen=True, kw_only=True):
    """A condition on the keys selected by `key`, by `prefix`, or by `start` and `end`.

    For a range, it must be true of every key in the range; `exists` with `value` false requires
    an empty range. A missing key has version 0 and revisions 0.
    """

    target: Annotated[str, doc("The property to compare.", enum=list(COMPARE_TARGETS))]
    op: Annotated[
        str,
        doc(
            "JSON values are equal as in compare-and-set. `<` and `>` can be true only for two "
            "numbers or two strings. `lease` and `exists` support only `=` and `!=`.",
            enum=["=", "!=", "<", ">"],
        ),
    ] = "="
    value: Annotated[
        Raw | UnsetType,
        doc(
            "Any JSON for target `value`, an integer for `version` and revisions, an id or an "
            "empty string for `lease`, and true (the default) or false for `exists`."
        ),
    ] = UNSET
    value_base64: _NewBase64 | UnsetType = UNSET


_Branch = Annotated[
    tuple[Operation, ...], doc("No two operations may write the same key.", maxItems=TXN_OPS_MAX)
]


class _MultiKeyBody(RequestBody, frozen=True):
    @staticmethod
    def bytes_max(value_bytes_max: int, /) -> int:
        return 2 * value_bytes_max + (1 << 20)  # It must fit into one log entry.


class TxnBody(_MultiKeyBody, frozen=True):
    """A transaction: run `then` if every comparison is true, otherwise `else`, at one revision.

    The body may have twice VALUE_BYTES_MAX bytes plus 1 MiB.
    """

    schema_extra: ClassVar = {"minProperties": 1}
    example: ClassVar = {
        "compare": [
            {"key": "stock/nuts", "target": "value", "op": ">", "value": 0},
            {"key": "orders/4711", "target": "exists", "value": False},
        ],
        "then": [
            {"put": {"key": "orders/4711", "value": {"nuts": 1}}},
            {"get": {"key": "stock/nuts"}},
        ],
        "else": [{"get": {"prefix": "stock/", "limit": 10}}],
    }

    compare: Annotated[
        tuple[Compare, ...], doc("If empty, `then` always runs.", maxItems=TXN_OPS_MAX)
    ] = ()
    then: _Branch = ()
    orelse: _Branch = field(default=(), name="else")


class BatchBody(_MultiKeyBody, frozen=True):
    """Writes to apply atomically. The body may have twice VALUE_BYTES_MAX bytes plus 1 MiB."""

    example: ClassVar = {
        "operations": [
            {"put": {"key": "config/colour", "value": "green"}},
            {"put": {"key": "sessions/7", "value": {}, "ttlSeconds": 30}},
            {"delete": {"prefix": "drafts/"}},
        ]
    }

    operations: Annotated[
        tuple[WriteOperation, ...],
        doc("No two operations may write the same key.", minItems=1, maxItems=TXN_OPS_MAX),
    ]


class TxnPut(Model, frozen=True):
    """The result of a put, which has no fields."""


class TxnDeleted(Model, frozen=True):
    """The result of a delete."""

    deleted: Annotated[int, doc("Number of keys deleted.", 2)]


class TxnRead(Model, frozen=True):
    """The result of a get: the keys as they were before the transaction's writes."""

    items: list[KeyValue]
    more: Annotated[bool, doc("Whether the range has more than `limit` keys.")]


class TxnOpResult(Model, frozen=True):
    """The result of one operation, under the operation's name."""

    put: TxnPut | UnsetType = UNSET
    delete: TxnDeleted | UnsetType = UNSET
    get: TxnRead | UnsetType = UNSET


class TxnResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """The transaction is committed and applied."""

    succeeded: Annotated[bool, doc("Whether all comparisons were true, so that `then` ran.")]
    revision: Revision
    results: Annotated[
        list[TxnOpResult] | UnsetType,
        doc(
            "One result per operation that ran, in order. Absent if the reads exceed 64 MiB, "
            "or if the request is a retry and their revision has been compacted."
        ),
    ] = UNSET


class BatchResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """All operations are committed and applied, at one revision."""

    revision: Revision
    changed: Annotated[int, doc("Number of keys written or deleted.", 3)]
