"""``/command/{id}``: what became of a request."""

from typing import Annotated

from msgspec import UNSET, Meta, Raw, Struct, UnsetType

from kvorum.mvcc.types import READ_MISSING_MESSAGE, SUCCESS_MESSAGE, Outcome
from kvorum.node.types import ReadResult
from kvorum.rest.http.answer import Answer, json_answer
from kvorum.rest.http.common_schemas import (
    CommonAnswer,
    ContentType,
    CreateRevision,
    Lease,
    Message,
    ModRevision,
    Revision,
    Success,
    ValueBase64,
    Version,
)
from kvorum.rest.http.paths import parse_command
from kvorum.rest.http.request_handler import Exchange, Routes
from kvorum.rest.keys.shown_value import record_fields


class CommandInfo(Struct, frozen=True, gc=False, kw_only=True, rename="camel", omit_defaults=True):
    """What became of a request; the revisions are those of a read that found its key."""

    found: Annotated[bool, Meta(description="Whether this request is known (still).")]
    value: Annotated[
        Raw, Meta(description="The value that was read; null for a write and for raw bytes.")
    ]
    value_base64: ValueBase64 | UnsetType = UNSET
    content_type: ContentType | UnsetType = UNSET
    message: Message
    success: Success
    changed: Annotated[
        int | UnsetType,
        Meta(
            description="How many keys the write put or deleted. A transaction that did `else` has "
            "no `success`, but may have written all the same."
        ),
    ] = UNSET
    revision: Revision | UnsetType = UNSET
    create_revision: CreateRevision | UnsetType = UNSET
    mod_revision: ModRevision | UnsetType = UNSET
    version: Version | UnsetType = UNSET
    lease: Lease | UnsetType = UNSET


class CommandAnswer(CommonAnswer, frozen=True, kw_only=True):
    """What became of a request."""

    info: CommandInfo


UNKNOWN_MESSAGE = "request not found"

_NULL = Raw(b"null")


async def _find(exchange: Exchange) -> Answer:
    """200 in any case, as in the original: ``found`` tells.

    A node that does not know the request catches up with everything acknowledged so far before it
    says so, unless ``stale``. Raises ``Rejected`` if it cannot. The id is taken from the raw path:
    it may contain an encoded slash.
    """
    service = exchange.service
    request_id = parse_command(exchange.scope["raw_path"])
    stale = exchange.query.is_stale()
    known = service.find_command(request_id)
    if known is None and not stale:
        await service.catch_up()
        known = service.find_command(request_id)
    return json_answer(CommandAnswer(**exchange.leading(), info=_info(known)))


COMMAND_ROUTES: Routes = (("GET", "/command", _find), ("GET", "/command/{request_id:path}", _find))


def _info(known: Outcome | ReadResult | None) -> CommandInfo:
    if known is None:
        return CommandInfo(found=False, value=_NULL, message=UNKNOWN_MESSAGE, success=False)
    if isinstance(known, Outcome):
        return CommandInfo(
            found=True,
            value=_NULL,
            message=known.message,
            success=known.success,
            changed=known.changed,
            revision=known.revision,
        )
    return _read_info(known)


def _read_info(result: ReadResult) -> CommandInfo:
    record = result.record
    if record is None:
        return CommandInfo(
            found=True,
            value=_NULL,
            message=READ_MISSING_MESSAGE,
            success=False,
            revision=result.revision,
        )
    fields = record_fields(record)
    fields.setdefault("value", _NULL)
    return CommandInfo(
        found=True,
        message=SUCCESS_MESSAGE,
        success=True,
        revision=result.revision,
        **fields,
    )
