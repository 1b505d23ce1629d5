"""The controller for inspecting the Raft log, compacting history and taking backups."""

import asyncio
from collections.abc import AsyncGenerator, Iterator
from typing import Annotated, Any, ClassVar, assert_never

from litestar import Controller, get, post
from litestar.connection import ASGIConnection
from litestar.params import JSONBody
from msgspec import UNSET, Raw, UnsetType

from kvorum.errors import Compacted, InvalidRequest
from kvorum.mvcc import commands
from kvorum.mvcc.types import Status
from kvorum.mvcc.users.auth import OPERATOR, described
from kvorum.net.asgi import NO_STORE, Headers, encode_json
from kvorum.node.api import Action, Backup, LogEntry
from kvorum.rest import schemas
from kvorum.rest.errors import COMPACTED, CONFLICT, command_error, replay_headers
from kvorum.rest.framework import Consistency, Kv, Request, RequestId, Response, Stream, in_query
from kvorum.rest.headers import REVISION_MAX
from kvorum.rest.keys import NULL, as_json, key_text, to_base64, to_seconds
from kvorum.rest.middleware import context_of
from kvorum.rest.openapi import BODY_ERRORS, READ_ERRORS, errors, header, write_route
from kvorum.rest.schemas import BYTES_TYPE, JsonValue, Model, common_fields, doc, leader_fields
from kvorum.rest.txn import RELATIONS, TARGETS

_CHUNK_BYTES = 256 << 10
_LOG_ITEM_OVERHEAD_BYTES = 200
_OPERATOR_NAMES = {relation: name for name, relation in RELATIONS.items()}
_TARGET_NAMES = {field: name for name, field in TARGETS.items()}


class LogMembership(Model, frozen=True):
    """The member ids from this entry on."""

    voters: list[str]
    outgoing: Annotated[list[str], doc("During joint consensus: the old voters.")]
    learners: list[str]
    heirs: Annotated[list[str], doc("Learners that will replace a voter that lost its disk.")]


class LogCommand(Model, frozen=True, kw_only=True, omit_defaults=False):
    """A command in the log. Values that do not apply to its type are null."""

    id: Annotated[str, doc("Request id of the command.", "2a599fd1f6949ec5-1")]
    key: Annotated[str, doc("The key that it writes, or empty.", "colour")]
    sub_key: Annotated[str, doc("Always empty.", "")] = ""
    old_value: JsonValue
    new_value: JsonValue
    type: Annotated[
        str,
        doc(
            "`set`, `compare_and_set` or `delete`. For all other types, `newValue` is an object "
            "with the details: `put` (with a lease, TTL or content type), `txn`, `increment`, "
            "`lease_grant`, `lease_keepalive`, `lease_revoke`, `compact`, `set_retention`, "
            "`remove_retention`, `forget_key`, `introduce` (the SELF_ID "
            "and data directory id of the member `key`), `advertise` (its client address) and "
            "`progress` (the term and log index that each member has reached).",
            "set",
        ),
    ]


class LogItem(Model, frozen=True):
    """A command and its log entry. An entry can contain many commands."""

    index: Annotated[int, doc("Index of the log entry.", 118)]
    term: Annotated[int, doc("Term of the log entry.", 3)]
    committed: Annotated[bool, doc("Whether this node knows that it is committed.")]
    command: LogCommand | None
    membership: LogMembership | UnsetType = UNSET


class ClusterLogResponse(schemas.NodeResponse, frozen=True, kw_only=True):
    """A page of the log."""

    entries: list[LogItem]
    first_index: Annotated[int, doc("First log index. Earlier entries are in a snapshot.", 1)]
    last_index: Annotated[int, doc("Last log index on this node.", 118)]
    next_from: Annotated[int | None, doc("`from` of the next page, or null on the last page.", 101)]


class CompactBody(schemas.RequestBody, frozen=True):
    """The history to keep. Give exactly one of the two fields."""

    example: ClassVar = {"keepRevisions": 1000}

    revision: Annotated[int | UnsetType, doc("Oldest revision to keep.", 9000, minimum=1)] = UNSET
    keep_revisions: Annotated[
        int | UnsetType, doc("Number of past revisions to keep.", 1000, minimum=0)
    ] = UNSET


class CompactResponse(schemas.IdentifiedResponse, frozen=True, kw_only=True):
    """The history before `compactedRevision` is discarded."""

    compacted_revision: Annotated[int, doc("Oldest revision that can be read.", 9000)]


LogFrom = Annotated[
    int, in_query("Index of the first entry. A lower value starts at `firstIndex`.", "from", ge=1)
]
LogLimit = Annotated[int, in_query("Maximum number of log entries to return.", ge=1, le=1000)]
ChangesAfter = Annotated[
    int | None, in_query("The last revision that the caller has. Default: the current one.", ge=0)
]
UsersIndex = Annotated[
    int | None,
    in_query("Omit the users if their last change is at this log index.", "usersIndex", ge=0),
]


async def _may_compact(connection: ASGIConnection[Any, Any, Any, Any], _handler: object) -> None:
    """Reject a compaction request unless the caller has the operator role.

    This is checked up front, because a request with nothing to compact submits no command.
    """
    context_of(connection.scope).kv.check_role(OPERATOR, Action("compact"))


class MaintenanceController(Controller):
    @get("/cluster/log", operation_id="clusterLog", tags=["cluster"], responses=errors())
    async def log(
        self,
        request: Request,
        kv: Kv,
        first_index: LogFrom = 1,
        limit: LogLimit = schemas.PAGE_LIMIT,
    ) -> ClusterLogResponse:
        """Read this node's Raft log.

        Returns one item per command, so several items can have the same `index`. An entry that
        starts a term or changes the membership has `command: null`. A large page ends early;
        continue at `nextFrom`.
        """
        page = kv.cluster_log(first_index, limit)
        items, size, next_from = list[LogItem](), 0, page.next_index
        for entry in page.entries:
            if items and size >= request.options.log_bytes_max:
                next_from = entry.index
                break
            for item in _log_items(entry):
                items.append(item)
                size += _LOG_ITEM_OVERHEAD_BYTES
                if (command := item.command) is not None:
                    size += len(command.key) + len(command.old_value) + len(command.new_value)
        return ClusterLogResponse(
            **leader_fields(kv),
            entries=items,
            first_index=page.first_index,
            last_index=page.last_index,
            next_from=next_from,
        )

    @post(
        "/compact",
        operation_id="compact",
        tags=["operations"],
        guards=[_may_compact],
        **write_route(*BODY_ERRORS, CONFLICT, COMPACTED),
    )
    async def compact(
        self, kv: Kv, request_id: RequestId, data: JSONBody[CompactBody]
    ) -> Response[CompactResponse]:
        """Compact the history.

        Revisions before `revision` can no longer be read or watched, and leave the histories of
        folders too. They stay in the history of a retained prefix, which `POST /retention/forget`
        erases. Compacting is optional, because the `HISTORY_*` settings limit the history.
        """
        if data.revision is not UNSET and data.keep_revisions is UNSET:
            revision, is_explicit = _in_range(data.revision, "revision", 1), True
        elif data.keep_revisions is not UNSET and data.revision is UNSET:
            keep, is_explicit = _in_range(data.keep_revisions, "keepRevisions", 0), False
            await kv.catch_up()
            revision = max(0, kv.store_info().revision - keep)
        else:
            raise InvalidRequest("give either revision, the oldest to keep, or keepRevisions")
        headers: Headers = ()
        if is_explicit or revision > kv.store_info().oldest_revision:
            outcome = await kv.compact(request_id, revision, is_derived=not is_explicit)
            if outcome.status is Status.COMPACTED and is_explicit:
                oldest = kv.store_info().oldest_revision
                raise Compacted(
                    f"revision {revision} is compacted already; the oldest one is {oldest}",
                    oldest_revision=oldest,
                )
            if outcome.changed:  # Compaction changes no keys, so another request used this id.
                raise command_error(outcome, expected=())
            if outcome.status not in (Status.SUCCESS, Status.COMPACTED):
                raise command_error(outcome, expected=(Status.FUTURE_REVISION,))
            headers = replay_headers(outcome)
        oldest = kv.store_info().compacted_revision
        body = CompactResponse(**common_fields(kv, request_id), compacted_revision=oldest)
        return Response(body, headers)

    @get(
        "/snapshot",
        operation_id="snapshot",
        tags=["operations"],
        media_type=BYTES_TYPE,
        responses=errors(*READ_ERRORS),
        response_description="A snapshot file.",
        response_headers=[
            header(
                "Content-Disposition", "A file name.", 'attachment; filename="kvorum-118.snapshot"'
            ),
            header("Kvorum-Revision", "The backup includes at least this revision.", 42),
        ],
    )
    async def snapshot(self, kv: Kv, consistency: Consistency = "linearizable") -> Stream[bytes]:
        """Download a backup.

        The file contains all keys and leases. `kvorum snapshot restore` creates a new cluster from
        it. A response that is shorter than its `Content-Length` is not a valid backup.
        """
        backup = await kv.open_backup(stale=consistency == "stale")
        headers = (
            (b"content-type", BYTES_TYPE.encode()),
            (b"content-length", b"%d" % backup.size_bytes),
            (b"content-disposition", b'attachment; filename="%b"' % backup.name.encode("ascii")),
            (b"cache-control", NO_STORE),
            (b"kvorum-revision", b"%d" % backup.revision),
        )
        return Stream(_chunks(backup), backup.close, headers)

    @get(
        "/changes",
        operation_id="changes",
        tags=["operations"],
        media_type=BYTES_TYPE,
        responses=errors(COMPACTED, *READ_ERRORS),
        response_description="A batch of changes.",
    )
    async def changes(
        self, kv: Kv, after: ChangesAfter = None, users_index: UsersIndex = None
    ) -> Stream[bytes]:
        """Download the changes after a revision.

        This is the feed of `kvorum backup --follow`, in the binary format that
        service/kvorum/backup/README.md specifies. It includes every write acknowledged before the
        request. Applications should use `GET /watch`.
        """
        frames = await kv.changes(after, users_index)
        headers = ((b"content-type", BYTES_TYPE.encode()), (b"cache-control", NO_STORE))
        return Stream(_paced(frames), lambda: None, headers)


def _in_range(number: int, name: str, low: int) -> int:
    if not low <= number <= REVISION_MAX:
        raise InvalidRequest(f"{name} must be {low} to {REVISION_MAX}, not {str(number)[:40]}")
    return number


async def _paced(frames: Iterator[bytes]) -> AsyncGenerator[bytes]:
    for frame in frames:
        yield frame
        await asyncio.sleep(0)  # A long batch must not stall the event loop.


async def _chunks(backup: Backup) -> AsyncGenerator[bytes]:
    offset = 0
    while offset < backup.size_bytes:
        chunk = await backup.read(offset, min(_CHUNK_BYTES, backup.size_bytes - offset))
        if not chunk:
            raise OSError(f"{backup.name} ends at byte {offset} of {backup.size_bytes}")
        offset += len(chunk)
        yield chunk


# --- Commands as JSON ------------------------------------------------------------------


def _log_items(entry: LogEntry) -> list[LogItem]:
    membership: LogMembership | UnsetType = UNSET
    if entry.membership is not None:
        membership = LogMembership(
            voters=list(entry.membership.voters),
            outgoing=list(entry.membership.outgoing),
            learners=list(entry.membership.learners),
            heirs=list(entry.membership.learners_to_promote),
        )
    logged: list[LogCommand | None] = [
        _log_command(commands.unwrapped(command)) for command in entry.commands
    ]
    return [
        LogItem(entry.index, entry.term, entry.committed, command, membership)
        for command in logged or [None]
    ]


def _log_command(command: commands.PlainCommand) -> LogCommand:  # noqa: C901, PLR0912, PLR0915 - one case per command
    key, old = "", NULL
    new: object
    match command:
        case commands.Put() if command.content_type or command.lease or command.ttl_ms:
            kind, key, new = "put", key_text(command.key), _put_details(command)
        case commands.Put():
            kind, key, new = "set", key_text(command.key), Raw(command.value)
        case commands.CompareAndSet():
            kind, key, new = "compare_and_set", key_text(command.key), Raw(command.value)
            old = Raw(command.expected)
        case commands.Delete():
            kind, key, new = "delete", key_text(command.key), None
        case commands.IncrementWithTtl():
            kind, key = "increment", key_text(command.key)
            new = {"by": command.by, "ttlSeconds": to_seconds(command.ttl_ms)}
        case commands.Increment():
            kind, key, new = "increment", key_text(command.key), {"by": command.by}
        case commands.Introduce():
            kind, key, new = "introduce", command.member, {"name": command.name, "uid": command.uid}
        case commands.Advertise():
            kind, key, new = "advertise", command.member, {"etcdAddress": command.etcd_address}
        case commands.RecordProgress():
            reached = (
                (member, records[0].position) for member, records in command.progress.items()
            )
            kind = "progress"
            new = {member: {"term": at.term, "index": at.last_index} for member, at in reached}
        case commands.Txn() | commands.EtcdTxn():
            kind, new = "txn", _txn_details(command)
        case commands.LeaseGrant(_, lease, ttl_ms):
            kind, new = "lease_grant", {"lease": lease, "ttlSeconds": to_seconds(ttl_ms)}
        case commands.LeaseKeepAlive(_, lease):
            kind, new = "lease_keepalive", {"lease": lease}
        case commands.LeaseKeepAlives(_, leases):
            kind, new = "lease_keepalive", {"leases": leases}
        case commands.LeaseRevoke(_, lease):
            kind, new = "lease_revoke", {"lease": lease}
        case commands.ChangeUsers(_, change):
            kind, new = "users", described(change)
        case commands.Compact(_, revision):
            kind, new = "compact", {"revision": revision}
        case commands.SetRetention() | commands.RemoveRetention() | commands.ForgetKey():
            kind, key, new = _retention_details(command)
        case commands.SetQuota() | commands.RemoveQuota():
            kind, key, new = _quota_details(command)
        case commands.PinChangeset(_, changeset, is_finished):
            kind, new = "pin_changeset", {"changeset": changeset, "isFinished": is_finished}
        case commands.Begin():
            kind, new = "begin", {}
        case commands.SetAlarm(_, member, is_on):
            kind, new = "set_alarm", {"member": member, "isOn": is_on}
        case _:
            assert_never(command)
    return LogCommand(
        id=command.request_id, key=key, old_value=old, new_value=Raw(encode_json(new)), type=kind
    )


def _quota_details(command: commands.QuotaCommand) -> tuple[str, str, dict[str, Any]]:
    if isinstance(command, commands.RemoveQuota):
        return "remove_quota", key_text(command.prefix), {}
    return "set_quota", key_text(command.prefix), {"bytesMax": command.quota_bytes}


def _retention_details(command: commands.RetentionCommand) -> tuple[str, str, dict[str, Any]]:
    """Return the type, the key or prefix, and the details of a change of retained history."""
    if isinstance(command, commands.ForgetKey):
        return "forget_key", key_text(command.key), {}
    if isinstance(command, commands.RemoveRetention):
        return "remove_retention", key_text(command.prefix), {}
    limits = {"bytesMax": command.bytes_max, "ageSecondsMax": command.age_s_max or None}
    return "set_retention", key_text(command.prefix), limits | {"onlyRaise": command.only_raises}


def _put_details(put: commands.Put | commands.PutOp) -> dict[str, Any]:
    fields: dict[str, Any] = {"value": Raw(put.value)}
    if put.content_type:
        fields = {"valueBase64": to_base64(put.value), "contentType": put.content_type}
    if put.lease:
        fields["lease"] = put.lease
    if put.ttl_ms:
        fields["ttlSeconds"] = to_seconds(put.ttl_ms)
    return fields


def _txn_details(txn: commands.Txn | commands.EtcdTxn | commands.NestedOp) -> dict[str, Any]:
    return {
        "compare": [_compare_details(compare) for compare in txn.compares],
        "then": [_operation_details(op) for op in txn.then],
        "else": [_operation_details(op) for op in txn.orelse],
    }


def _compare_details(compare: commands.Compare) -> dict[str, Any]:
    fields = _selector(compare.key, compare.end)
    fields |= {"target": _TARGET_NAMES[compare.field], "op": _OPERATOR_NAMES[compare.relation]}
    operand = compare.operand
    if isinstance(operand, int):
        return fields | {"value": operand}
    if compare.field is commands.Field.LEASE:
        return fields | {"value": key_text(operand)}
    # An operand has no content type, so this is only a guess for display.
    if as_json(operand) is None:
        return fields | {"valueBase64": to_base64(operand)}
    return fields | {"value": Raw(operand)}


def _operation_details(op: commands.EtcdOp) -> dict[str, Any]:
    if isinstance(op, commands.NestedOp):
        return {"txn": _txn_details(op)}
    if isinstance(op, commands.ReadOp):
        return {"get": {"revision": op.revision}}
    if isinstance(op, commands.UpdateOp):
        kept = {"keepsValue": op.keeps_value, "keepsLease": op.keeps_lease}
        return {"put": _operation_details(op.put)["put"] | kept}
    if isinstance(op, commands.PutOp):
        return {"put": {"key": key_text(op.key)} | _put_details(op)}
    return {"delete": _selector(op.key, op.end) | ({"limit": op.limit} if op.limit else {})}


def _selector(key: bytes, end: bytes | None) -> dict[str, Any]:
    if end is None:
        return {"key": key_text(key)}
    return {"start": key_text(key), "end": key_text(end)}
