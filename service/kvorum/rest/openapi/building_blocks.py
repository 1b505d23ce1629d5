"""What operations are put together from: answers, refusals, bodies.

Where the document refers to the schema of a body, the parts here have the struct itself;
:mod:`kvorum.rest.openapi.document` puts the reference there.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from msgspec import Struct

from kvorum.errors import PermissionDenied, Unauthenticated
from kvorum.node.auth.permissions import SIGN_IN
from kvorum.rest.http.common_schemas import Problem
from kvorum.rest.http.problems import INTERNAL, KINDS, OUTCOME_KINDS, UNEXPECTED_DETAIL, Kind

JsonObject = dict[str, Any]

ID = "2a599fd1f6949ec5-1"
LEADER = {"isLeader": True, "leaderId": "Node-1"}
COMMON = LEADER | {"requestId": ID}
"""Members that most answers have, as examples show them."""


class Refusal(Struct, frozen=True):
    """An answer of ``application/problem+json``; its status is that of its kind.

    Its example has this ``detail``, and ``extra`` beside the members that all problems have.
    ``headers`` names their components.
    """

    kind: Kind
    description: str
    detail: str
    extra: Mapping[str, Any] = {}
    headers: Mapping[str, str] = {}


CHALLENGE = {"WWW-Authenticate": "Challenge"}
_GUARDED = (
    Refusal(
        KINDS[Unauthenticated],
        "Users count, and the request does not say who sent it, or not truly.",
        SIGN_IN,
        {"isLeader": False, "leaderId": ""},
        CHALLENGE,
    ),
    Refusal(
        KINDS[PermissionDenied],
        "Users count, and this one may not do that. Nothing was applied.",
        "user 'ann' may not write the key 'colour'",
    ),
)
"""Of everything but probes and signing in."""
_OPEN = frozenset(("livez", "readyz", "login"))
_DEFECT = Refusal(INTERNAL, "A defect of this node.", UNEXPECTED_DETAIL)
_OF_OUTCOMES = frozenset(("200", "201", *(str(kind.status) for kind in OUTCOME_KINDS.values())))
"""Statuses by which a write is told what became of it."""


def operation(
    tag: str,
    name: str,
    summary: str,
    description: str,
    answers: JsonObject,
    *,
    path: str,
    refusals: Iterable[Refusal] = (),
    parameters: Iterable[str] = (),
    body: JsonObject | None = None,
    is_replayed: bool = False,
) -> JsonObject:
    """One operation, whose examples are of ``path``; every one can meet a defect as well.

    ``is_replayed``: a write that says so when it repeats the outcome of an earlier attempt.
    """
    possible = (*(() if name in _OPEN else _GUARDED), *refusals, _DEFECT)
    refused = {str(each.kind.status): _problem(each, path) for each in possible}
    responses = answers | refused
    if is_replayed:
        for status in _OF_OUTCOMES & responses.keys():
            responses[status] = _replayed(responses[status])
    found: JsonObject = {
        "tags": [tag],
        "operationId": name,
        "summary": summary,
        "description": description,
        "responses": dict(sorted(responses.items())),
    }
    if parameters:
        found["parameters"] = [{"$ref": f"#/components/parameters/{each}"} for each in parameters]
    if body:
        found["requestBody"] = body
    return found


def _replayed(answer: JsonObject) -> JsonObject:
    header = header_refs({"Idempotent-Replayed": "IdempotentReplayed"})
    return answer | {"headers": answer.get("headers", {}) | header}


def _problem(refusal: Refusal, path: str) -> JsonObject:
    example = {
        "type": refusal.kind.type_uri,
        "title": refusal.kind.title,
        "status": refusal.kind.status,
        "detail": refusal.detail,
        "instance": path,
        "error": refusal.detail,
        **LEADER,
        **refusal.extra,
    }
    return _answer(
        "application/problem+json", Problem, refusal.description, example, refusal.headers
    )


def json_answer(
    schema: type[Struct], description: str, example: JsonObject, headers: Mapping[str, str] = {}
) -> JsonObject:
    """An answer of ``application/json``; ``headers`` names their components."""
    return _answer("application/json", schema, description, example, headers)


def _answer(
    media_type: str,
    schema: type[Struct],
    description: str,
    example: JsonObject,
    headers: Mapping[str, str],
) -> JsonObject:
    answer: JsonObject = {
        "description": description,
        "content": {media_type: {"schema": schema, "example": example}},
    }
    return answer | ({"headers": header_refs(headers)} if headers else {})


def header_refs(headers: Mapping[str, str]) -> JsonObject:
    return {name: {"$ref": f"#/components/headers/{part}"} for name, part in headers.items()}


def text_answer(description: str, example: str) -> JsonObject:
    """An answer of ``text/plain``."""
    content = {"text/plain": {"schema": {"type": "string"}, "example": example}}
    return {"description": description, "content": content}


def json_body(
    schema: type[Struct] | JsonObject, example: JsonObject, description: str = ""
) -> JsonObject:
    """The body of a request."""
    return {
        "required": True,
        **({"description": description} if description else {}),
        "content": {"application/json": {"schema": schema, "example": example}},
    }
