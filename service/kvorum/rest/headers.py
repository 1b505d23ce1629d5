"""Parsers for request headers: content negotiation, Prefer, IDs, changesets and preconditions."""

import re
from collections.abc import Iterable, Iterator
from typing import Final
from urllib.parse import unquote_to_bytes

from kvorum.errors import InvalidRequest
from kvorum.mvcc.commands import Compare, Field, Relation
from kvorum.mvcc.types import Label
from kvorum.node.api import check_mode
from kvorum.rest.errors import UNKNOWN_CODING, UNSUPPORTED_MEDIA_TYPE, RequestFailed
from kvorum.schemas.checks import CHECK_HEADER, CheckMode
from kvorum.util.text import check_message

REVISION_MAX = (1 << 63) - 1

CLUSTER: Final = b"kvorum-cluster"
"""The response header with the cluster's tag (:mod:`kvorum.node.bootstrap.new_cluster`)."""
EXPIRES_IN: Final = b"kvorum-credential-expires-in"
"""The response header that warns a caller: the seconds until its token or certificate expires."""
EXPECTED_CLUSTER: Final = b"x-kvorum-cluster"
"""The request header with the tag of the only cluster that may serve the request."""
AFTER_INDEX: Final = b"x-kvorum-after-index"
"""The request header with a log index that precedes all attempts (:mod:`kvorum.node.kv.writes`)."""
CHANGESET: Final = b"x-kvorum-changeset"
"""The request header with the changeset that a write continues, or 0 if it starts one."""
MESSAGE: Final = b"x-kvorum-message"
"""The request header with the message of a changeset, as percent-encoded UTF-8."""
CHECK: Final = CHECK_HEADER.lower().encode()
"""The request header that skips the check of a write, or lets it wait longer."""

_LIST_MARK = re.compile(rb'\\.|"|,', re.DOTALL)
_SF_STRING = re.compile(rb'"((?:[\x20-\x21\x23-\x5b\x5d-\x7e]|\\["\\])*)"')
_REQUEST_ID = re.compile(rb"[\x21-\x7e]{1,128}")
_WEIGHT = re.compile(rb"(?:^|;)\s*[qQ]=([01](?:\.[0-9]{0,3})?)\s*(?:;|$)")
_MEDIA_TYPE = re.compile(
    rb"[\w!#$&^.+-]+/[\w!#$&^.+-]+"
    rb"(?: *; *[\w!#$&^.+-]+=(?:[\w!#$%&'*^`|~.+-]+|\"[\x20\x21\x23-\x5b\x5d-\x7e]*\"))*"
)
_MEDIA_TYPE_BYTES_MAX = 200
_FORMS = (b"application/x-www-form-urlencoded", b"multipart/form-data")
_LIST_HEADERS = frozenset(
    b"accept accept-encoding if-match if-none-match prefer transfer-encoding".split()
)


def parse_check(value: bytes) -> CheckMode:
    """Parse ``X-Kvorum-Check``. Raises ``InvalidRequest``."""
    return check_mode(value.decode("latin-1"))


def combine_repeated(headers: Iterable[tuple[bytes, bytes]]) -> list[tuple[bytes, bytes]]:
    """Join the lines of each list-valued header with commas (RFC 9110 §5.3).

    Different lines of Idempotency-Key or X-Kvorum-Check are joined too, which makes them invalid.
    """
    others, lists = [], dict[bytes, list[bytes]]()
    for name, value in headers:
        if name in _LIST_HEADERS:
            lists.setdefault(name, []).extend(filter(None, (value,)))
        elif name in (b"idempotency-key", CHECK):
            if value.strip() not in lists.setdefault(name, []):
                lists[name].append(value.strip())
        else:
            others.append((name, value))
    return others + [(name, b" , ".join(values)) for name, values in lists.items()]


def _list_elements(field: bytes) -> Iterator[bytes]:
    """Split at the commas outside quoted strings (RFC 9110 §5.6), in one pass."""
    start, quoted = 0, False
    for mark in _LIST_MARK.finditer(field):
        if mark[0] == b'"':
            quoted = not quoted
        elif mark[0] == b"," and not quoted:
            yield field[start : mark.start()]
            start = mark.end()
    yield field[start:]


def _excerpt(value: bytes) -> str:
    return value[:80].decode("latin-1")


# --- Media types -----------------------------------------------------------------------


def prefers_raw(accept: bytes, stored_as: str = "") -> bool:
    """Return whether ``Accept`` (RFC 9110 §12.5.1) asks for a value's bytes instead of JSON.

    It does if it excludes JSON, or gives application/octet-stream a higher weight. ``stored_as``
    is the value's own media type; naming that asks for the bytes even if it ends in ``+json``.
    """
    if accept in (b"", b"*/*", b"application/json"):
        return False
    own_type = stored_as.partition(";")[0].strip().lower().encode()
    json_weight = bytes_weight = 0.0
    elements = [element.strip() for element in _list_elements(accept)]
    for element in filter(None, elements):
        media_range = _essence(element)
        weight = _weight(element)
        if media_range == b"application/octet-stream":
            bytes_weight = weight
        elif media_range in (b"*/*", b"application/*") or (
            _is_json(media_range) and media_range != own_type
        ):
            json_weight = max(json_weight, weight)
    return bytes_weight > json_weight or (json_weight == 0 and any(elements))


def prefers_media_type(accept: bytes, media_type: bytes) -> bool:
    """Return whether ``Accept`` names a type, without a wildcard, and prefers it to all others."""
    if media_type not in accept.lower():
        return False
    weights = {_essence(element): _weight(element) for element in _list_elements(accept)}
    weight = weights.pop(media_type, 0.0)
    return weight > max(weights.values(), default=0.0)


def _weight(element: bytes) -> float:
    match = _WEIGHT.search(element.partition(b";")[2])
    return float(match[1]) if match else 1.0


def _essence(content_type: bytes) -> bytes:
    """Return a media type in lower case and without parameters."""
    return content_type.partition(b";")[0].strip().lower()


def _is_json(media_type: bytes) -> bool:
    return media_type == b"application/json" or media_type.endswith(b"+json")


def is_raw(content_type: bytes) -> bool:
    """Return whether a request body of this type is stored as it is.

    Forms are not: tools such as curl use a form type when no type was specified.
    """
    media_type = _essence(content_type)
    return bool(content_type) and not _is_json(media_type) and media_type not in _FORMS


def is_valid_for_bytes(content_type: bytes) -> bool:
    """Return whether a raw (``valueBase64``) value may be stored with this media type.

    Unlike in a Content-Type header, ``+json`` types are allowed.
    """
    return _essence(content_type).endswith(b"+json") or is_raw(content_type)


def parse_media_type(text: bytes, name: str) -> str:
    """Validate a media type that will be stored and returned as a header."""
    text = text.strip(b" ")
    if len(text) > _MEDIA_TYPE_BYTES_MAX or not _MEDIA_TYPE.fullmatch(text):
        raise InvalidRequest(
            f"{name} {_excerpt(text)!r} must be a media type of at most {_MEDIA_TYPE_BYTES_MAX} "
            "bytes, for example image/png"
        )
    return text.decode("ascii")


def check_json_type(content_type: bytes) -> None:
    """Raise a 415 error unless the type is JSON or absent."""
    if content_type and not _is_json(media_type := _essence(content_type)):
        raise RequestFailed(
            UNSUPPORTED_MEDIA_TYPE,
            f"the body is declared as {_excerpt(media_type)}, but it must be JSON; send the header "
            "Content-Type: application/json (with curl: -H 'Content-Type: application/json')",
        )


def check_encoding(transfer_encoding: bytes, content_encoding: bytes) -> None:
    """Raise a 501 (RFC 9112 §6.1) or 415 error if the body is compressed."""
    if transfer_encoding.lower() not in (b"", b"chunked"):
        raise RequestFailed(
            UNKNOWN_CODING,
            f"Transfer-Encoding {_excerpt(transfer_encoding)} is not supported; use chunked",
        )
    if content_encoding not in (b"", b"identity"):
        raise RequestFailed(
            UNSUPPORTED_MEDIA_TYPE,
            f"Content-Encoding {_excerpt(content_encoding)} is not supported; send the body "
            "uncompressed",
        )


def parse_content_length(field: bytes) -> int | None:
    """Parse a Content-Length header. Return None if it is absent."""
    if not field:
        return None
    if not field.isdigit():
        raise InvalidRequest(f"Content-Length {_excerpt(field)!r} is not a number")
    return int(field[:20])


# --- Prefer and Idempotency-Key --------------------------------------------------------


def prefers_async(prefer: bytes) -> bool:
    """Return whether ``Prefer`` contains ``respond-async`` (RFC 7240 §4.1).

    Unknown and malformed preferences are ignored, and an empty value is the same as none (§2).
    """
    for element in _list_elements(prefer) if prefer else ():
        name, _, value = element.partition(b";")[0].partition(b"=")
        if name.strip().lower() == b"respond-async" and value.strip() in (b"", b'""'):
            return True
    return False


def parse_idempotency_key(field: bytes) -> str:
    """Parse the request id from an Idempotency-Key header, quoted (RFC 8941 §3.3.3) or bare."""
    text = field.strip()
    if text.startswith(b'"'):
        match = _SF_STRING.fullmatch(text)
        if match is None:
            raise InvalidRequest(
                "Idempotency-Key starts with a quote but is not one quoted string; "
                'write "id" or id, and escape " and \\ with a backslash inside quotes'
            )
        text = re.sub(rb"\\(.)", rb"\1", match[1])
    return parse_request_id(text, "Idempotency-Key")


def parse_after_index(field: bytes) -> int:
    """Parse the log index in an X-Kvorum-After-Index header."""
    if not field.isdigit() or len(field) > 19:
        raise InvalidRequest(
            f"X-Kvorum-After-Index {_excerpt(field)!r} is not a log index; send 0, or the "
            "Kvorum-Index of an earlier response"
        )
    return int(field)


def parse_request_id(text: bytes, name: str) -> str:
    """Validate a request id. ``name`` identifies it in the error."""
    if not _REQUEST_ID.fullmatch(text):
        raise InvalidRequest(
            f"{name} must be one value of 1 to 128 visible ASCII characters without spaces, "
            "for example a random UUID"
        )
    return text.decode("ascii")


# --- Changesets ------------------------------------------------------------------------


def parse_label(changeset: bytes | None, message: bytes | None) -> Label | None:
    """Parse the headers X-Kvorum-Changeset and X-Kvorum-Message. Return None without both."""
    if changeset is None and message is None:
        return None
    number = b"0" if changeset is None else changeset.strip()
    if not number.isdigit() or len(number) > 18:
        raise InvalidRequest(
            f"X-Kvorum-Changeset {_excerpt(number)!r} is not a number; send 0 to start a "
            "changeset, or the Kvorum-Changeset of an earlier response to continue it"
        )
    try:
        return Label(
            int(number), check_message(unquote_to_bytes((message or b"").strip()).decode())
        )
    except UnicodeDecodeError as error:
        raise InvalidRequest(
            "X-Kvorum-Message is not percent-encoded UTF-8; write a percent sign as %25"
        ) from error
    except ValueError as error:
        raise InvalidRequest(f"X-Kvorum-Message: {error}") from error


# --- Entity tags (RFC 9110 §8.8.3, §13.1) ----------------------------------------------

_TAG = re.compile(rb'(W/)?"([\x21\x23-\x7e\x80-\xff]*)"')
_TAG_LIST = re.compile(rb'\s*(?:W/)?(?:"[^"]*"|[0-9]+)(?:\s*,\s*(?:W/)?(?:"[^"]*"|[0-9]+))*\s*')
_TAG_ELEMENT = re.compile(rb'(?:W/)?(?:"([^"]*)"|([0-9]+))')
_RAW_SUFFIX = b"-bytes"


def entity_tag(mod_revision: int, *, as_bytes: bool = False) -> bytes:
    """Return a key's ETag. The raw bytes get a suffix, so caches keep the two forms apart."""
    return b'"%d%b"' % (mod_revision, _RAW_SUFFIX if as_bytes else b"")


def matches_tag(if_none_match: bytes, tag: bytes) -> bool:
    """Return whether a GET should return 304, by weak comparison (§13.1.2)."""
    if if_none_match.strip() == b"*":
        return True
    return any(match[2] == tag[1:-1] for match in _TAG.finditer(if_none_match))


def preconditions(key: bytes, if_match: bytes, if_none_match: bytes) -> tuple[Compare, ...]:
    """Convert the conditional headers of a write to comparisons."""
    if_match, if_none_match = if_match.strip(), if_none_match.strip()
    conditions = []
    if if_match == b"*":
        conditions.append(Compare(key, Field.VERSION, Relation.GREATER, 0))
    elif if_match:
        revision, *others = _revisions("If-Match", if_match)
        if others:
            raise InvalidRequest("If-Match lists several entity tags; give one")
        conditions.append(Compare(key, Field.MOD_REVISION, Relation.EQUAL, revision))
    if if_none_match == b"*":
        conditions.append(Compare(key, Field.VERSION, Relation.EQUAL, 0))
    elif if_none_match:
        conditions += [
            Compare(key, Field.MOD_REVISION, Relation.NOT_EQUAL, revision)
            for revision in _revisions("If-None-Match", if_none_match)
        ]
    return tuple(conditions)


def _revisions(name: str, field: bytes) -> list[int]:
    """Parse the revisions from the entity tags of an If-Match or If-None-Match header.

    Bare numbers are accepted, as are tags that a proxy has made weak.
    """
    if not _TAG_LIST.fullmatch(field):
        raise _invalid_tag(name, field)
    revisions = []
    for match in _TAG_ELEMENT.finditer(field):
        digits = (match[1] or match[2] or b"").removesuffix(_RAW_SUFFIX)
        revision = int(digits) if digits.isdigit() and len(digits) <= 19 else 0
        if not 1 <= revision <= REVISION_MAX:
            raise _invalid_tag(name, match[0])
        revisions.append(revision)
    return revisions


def _invalid_tag(name: str, text: bytes) -> InvalidRequest:
    return InvalidRequest(
        f"{name}: {_excerpt(text[:40])} is neither * nor a valid entity tag; send a modRevision in "
        f'quotes, as in {name}: "42"'
    )
