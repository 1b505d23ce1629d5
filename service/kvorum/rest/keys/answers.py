"""Results of ``/key/{key}`` as answers: pure functions."""

from typing import TypedDict
from urllib.parse import unquote_to_bytes

import msgspec
from msgspec import UNSET, Raw, UnsetType

from kvorum.mvcc.types import (
    MISMATCH_MESSAGE,
    READ_MISSING_MESSAGE,
    SUCCESS_MESSAGE,
    Outcome,
    Record,
    missing_key_message,
)
from kvorum.node.status import Leadership
from kvorum.node.types import ReadResult, Staleness
from kvorum.rest.http.answer import JSON_TYPE, Answer, Headers, replay_headers
from kvorum.rest.http.paths import KEY_PREFIX, command_location
from kvorum.rest.http.problems import (
    KEY_NOT_FOUND,
    PRECONDITION_FAILED,
    VALUE_MISMATCH,
    Context,
    encoded,
    new_problem,
    refusal_of,
)
from kvorum.rest.keys.preconditions import entity_tag
from kvorum.rest.keys.schemas import AcceptedAnswer, KeyValue, ReadAnswer, WriteAnswer
from kvorum.rest.keys.shown_value import record_fields

_encode = msgspec.json.Encoder().encode

_VARY = (b"vary", b"accept")
_HARMLESS = (
    (b"content-security-policy", b"sandbox; default-src 'none'"),
    (b"x-content-type-options", b"nosniff"),
)
"""A browser must not run what somebody stored: its origin is the node's."""


def write_answer(
    outcome: Outcome, leadership: Leadership, previous: KeyValue | UnsetType | None = UNSET
) -> Answer:
    """200: it is applied."""
    body = WriteAnswer(
        is_leader=leadership.is_leader,
        leader_id=leadership.leader_id,
        request_id=outcome.request_id,
        success=True,
        message=outcome.message,
        revision=outcome.revision,
        previous=previous,
    )
    return Answer(200, _encode(body), headers=replay_headers(outcome))


def read_answer(result: ReadResult, record: Record, leadership: Leadership) -> Answer:
    """200 with the value; a stale read's answer says how old it may be."""
    if record.content_type or record.lease or result.staleness is not None:
        body = _full_body(result, record, leadership)
    else:  # nearly always: fields that are not set need not be filled in
        body = ReadAnswer(
            is_leader=leadership.is_leader,
            leader_id=leadership.leader_id,
            request_id=result.request_id,
            success=True,
            message=SUCCESS_MESSAGE,
            value=Raw(record.value),
            revision=result.revision,
            create_revision=record.create_revision,
            mod_revision=record.mod_revision,
            version=record.version,
        )
    etag = b'"%d"' % record.mod_revision
    return Answer(200, _encode(body), JSON_TYPE, ((b"etag", etag), _VARY))


def _full_body(result: ReadResult, record: Record, leadership: Leadership) -> ReadAnswer:
    return ReadAnswer(
        is_leader=leadership.is_leader,
        leader_id=leadership.leader_id,
        request_id=result.request_id,
        success=True,
        message=SUCCESS_MESSAGE,
        revision=result.revision,
        **record_fields(record),
        **age_fields(result.staleness),
    )


def raw_answer(record: Record, revision: int) -> Answer:
    """200 with the value's own bytes."""
    headers: Headers = (
        (b"etag", entity_tag(record.mod_revision, as_bytes=True)),
        _VARY,
        (b"kvorum-revision", b"%d" % revision),
        (b"kvorum-mod-revision", b"%d" % record.mod_revision),
        (b"kvorum-create-revision", b"%d" % record.create_revision),
        (b"kvorum-version", b"%d" % record.version),
        *_HARMLESS,
    )
    media_type = record.content_type.encode("ascii") if record.content_type else JSON_TYPE
    return Answer(200, record.value, media_type, headers)


def unchanged_answer(tag: bytes) -> Answer:
    """304: the client has it."""
    return Answer(304, b"", headers=((b"etag", tag), _VARY))


def accepted_answer(request_id: str, leadership: Leadership) -> Answer:
    """202 of RFC 7240: the request was taken, its outcome is found elsewhere."""
    body = AcceptedAnswer(
        is_leader=leadership.is_leader, leader_id=leadership.leader_id, request_id=request_id
    )
    headers = (
        (b"location", command_location(request_id).encode("ascii")),
        (b"preference-applied", b"respond-async"),
    )
    return Answer(202, _encode(body), headers=headers)


def not_found_answer(result: ReadResult, context: Context) -> Answer:
    """404 to a read; only ``detail`` names the key, which programs do not expect in ``message``."""
    key = unquote_to_bytes(context.path).removeprefix(KEY_PREFIX)
    return encoded(
        new_problem(
            KEY_NOT_FOUND,
            missing_key_message(key),
            context,
            request_id=result.request_id,
            success=False,
            message=READ_MISSING_MESSAGE,
            revision=result.revision,
            **age_fields(result.staleness),
        )
    )


def missing_answer(outcome: Outcome, key: bytes, context: Context) -> Answer:
    """404 to a write that is a transaction for its conditions, and met no key."""
    message = missing_key_message(key)
    return refusal_of(outcome, context, kind=KEY_NOT_FOUND, message=message)


def mismatch_answer(outcome: Outcome, context: Context) -> Answer:
    """409 to such a PATCH."""
    return refusal_of(outcome, context, kind=VALUE_MISMATCH, message=MISMATCH_MESSAGE)


def precondition_failed_answer(
    outcome: Outcome, record: Record | UnsetType | None, context: Context
) -> Answer:
    """412, with what the key held; ``record`` UNSET: nobody knows any more."""
    mod_revision: int | UnsetType = UNSET
    if record is UNSET:
        found = "the key had changed"
    elif record is None:
        found, mod_revision = "the key does not exist", 0
    else:
        mod_revision = record.mod_revision
        found = f"the key exists, last written at revision {mod_revision}"
    message = f"If-Match or If-None-Match does not hold: {found}"
    return refusal_of(
        outcome, context, kind=PRECONDITION_FAILED, message=message, mod_revision=mod_revision
    )


class Age(TypedDict, total=False):
    """Fields of the answer to a stale read."""

    last_contact_ms: int | None
    behind_ms: int | None
    applied_index: int
    commit_index: int


def age_fields(staleness: Staleness | None) -> Age:
    """None of them for a linearizable read."""
    if staleness is None:
        return {}
    return {
        "last_contact_ms": staleness.last_contact_ms,
        "behind_ms": staleness.behind_ms,
        "applied_index": staleness.applied_index,
        "commit_index": staleness.commit_index,
    }
