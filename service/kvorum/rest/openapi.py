"""The OpenAPI 3.1 document, which Litestar derives from the controllers.

This module adds what Litestar lacks. Schemas come from msgspec, whose generator knows ``UNSET``,
``Raw`` and docstrings. Errors are references to shared ``components/responses``. A final pass
puts the document into the form that client generators expect.
"""

import json
import re
from inspect import cleandoc
from typing import Any, cast

import msgspec
from litestar import Litestar, Router
from litestar.datastructures import ResponseHeader
from litestar.openapi import OpenAPIConfig, ResponseSpec
from litestar.openapi.spec import License, Schema, Server, Tag
from litestar.plugins import OpenAPISchemaPlugin
from litestar.routes import HTTPRoute
from litestar.typing import FieldDefinition
from msgspec import Struct

from kvorum.net.asgi import FOR_PROGRAMS
from kvorum.rest.errors import (
    BY_STATUS,
    INTERNAL,
    INVALID,
    NO_LEADER,
    OUTCOME_UNKNOWN,
    OVERLOADED,
    PERMISSION_DENIED,
    PROBLEM_TYPES,
    REQUEST_ID_REUSED,
    TOO_LARGE,
    UNAUTHENTICATED,
    UNSUPPORTED_MEDIA_TYPE,
    ProblemType,
)
from kvorum.rest.framework import declarations
from kvorum.rest.schemas import AcceptedResponse, Problem, RequestBody
from kvorum.rest.urls import SELECT_ALL
from kvorum.schemas.checks import FOLLOWERS_HEADER, STATE_HEADER
from kvorum.version import VERSION

type Json = dict[str, Any]

_RESPONSES = "#/components/responses/"
_SCHEMAS = "#/components/schemas/"
_DESCRIPTION = (
    "A key-value store replicated with Raft. Every node accepts every request, and reads are "
    "linearizable by default."
)
_ERRORS = """\
Errors are RFC 9457 problem documents with an additional field `error`.

Every 4xx, 503 and 507 means that the write was **not applied**. After a 504, a 500 or a broken
connection its outcome is unknown. Look it up at `/command/{id}`, or retry with the same
`Idempotency-Key`, which applies it at most once.

An abandoned attempt can arrive after its outcome was evicted. To have it rejected, send
`X-Kvorum-After-Index` with the `Idempotency-Key`: 0 at first, and then the `Kvorum-Index` of the
last `attempt-too-old` error. Retry at once, unless an attempt over 15 s ago may have applied.

Every response names its cluster in the header `Kvorum-Cluster`. Send that value as
`X-Kvorum-Cluster`, and any other cluster responds with 421.

If the caller's API token or certificate is about to expire, `Kvorum-Credential-Expires-In` has the
seconds that are left.

An operation lists one problem type for each status; these are all of them:

| status | type | meaning |
|---|---|---|
"""
_TAGS = {
    "keys": "Read and write keys.",
    "watch": "Stream changes to keys.",
    "mirrors": "Ask running applications about a change, and see where it is in force.",
    "leases": "Delete keys automatically when their owner stops renewing a lease.",
    "locks": "Fair distributed locks with fencing tokens.",
    "elections": "Leader election.",
    "commands": "Look up the outcome of a request.",
    "users": "Authentication, users, roles and tokens.",
    "cluster": "Inspect the cluster and change its membership.",
    "operations": "Probes, metrics, compaction and backups.",
}
_SECURITY_SCHEMES = {
    "token": {"type": "http", "scheme": "bearer", "description": "A login token or an API token."},
    "password": {"type": "http", "scheme": "basic", "description": "A user name and password."},
}
_FORMATS = {"integer": "int64", "number": "double"}
"""Without a format, client generators choose 32 bits, which revisions and sizes exceed."""


# --- Declarations for controllers ------------------------------------------------------

BODY_ERRORS = (TOO_LARGE, UNSUPPORTED_MEDIA_TYPE)
READ_ERRORS = (OVERLOADED, NO_LEADER)
WRITE_ERRORS = (REQUEST_ID_REUSED, *READ_ERRORS, OUTCOME_UNKNOWN)


def errors(*types: ProblemType, public: bool = False) -> dict[int, ResponseSpec]:
    """Declare a route's error responses for OpenAPI.

    400 and 500 are always included, as are 401 and 403 unless the route is ``public``.
    """
    guarded = () if public else (UNAUTHENTICATED, PERMISSION_DENIED)
    return {
        problem.status: _shared(_name(problem)) for problem in (INVALID, *guarded, *types, INTERNAL)
    }


def write_route(*types: ProblemType, may_defer: bool = False) -> Json:
    """Return the route options of a write that responds with 200, and replays that to a retry.

    ``types`` are its errors, apart from those of every write. ``may_defer`` adds the 202 response.
    """
    responses = (ACCEPTED if may_defer else {}) | errors(*types, *WRITE_ERRORS)
    return {"status_code": 200, "responses": responses, "response_headers": [REPLAYED]}


def changeset_route(*types: ProblemType, may_defer: bool = False) -> Json:
    """Return :func:`write_route` for a write that can be part of a changeset."""
    headers = [REPLAYED, CHANGESET, CHECK_STATE, FOLLOWERS]
    return write_route(*types, may_defer=may_defer) | {"response_headers": headers}


def header(name: str, description: str, example: str | int) -> ResponseHeader:
    """Describe a header of a successful response for the OpenAPI document."""
    return ResponseHeader(
        name=name,
        description=description,
        value=cast("str", example),  # Litestar derives the header's type from it.
        example=example,
        documentation_only=True,
    )


def _shared(name: str) -> ResponseSpec:
    """Return a placeholder for a shared OpenAPI response, which later becomes a ``$ref``."""
    return ResponseSpec(None, description=_RESPONSES + name, generate_examples=False)


def _name(problem_type: ProblemType) -> str:
    return problem_type.name.title().replace("-", "")


ACCEPTED = {202: _shared("Accepted")}
NOT_MODIFIED = {304: _shared("NotModified")}
CHANGESET = header(
    "Kvorum-Changeset",
    "The changeset that the write is in. Present if the request named a changeset or a message, "
    "and the write changed a key.",
    46,
)
CHECK_STATE = header(
    STATE_HEADER,
    "The `CheckState` of the write. Present if a mirror follows its keys, or the request had "
    "X-Kvorum-Check. A write that an application refuses gets 422 instead.",
    "accepted",
)
FOLLOWERS = header(
    FOLLOWERS_HEADER,
    "Present if a mirror follows the keys. Pass it to `GET /mirrors` as `followers`.",
    "1f0c6a93be,8d27e4c051",
)
REPLAYED = header(
    "Idempotent-Replayed",
    "Present if this is the outcome of an earlier attempt with the same `Idempotency-Key`.",
    "true",
)
ETAG = header(
    "ETag",
    "The `modRevision` in quotes, for If-Match and If-None-Match. Raw values add `-bytes`.",
    '"42"',
)


# --- Litestar's extension points -------------------------------------------------------


class _StructReference(Schema):
    name = ""

    def to_schema(self) -> Json:
        return {"$ref": _SCHEMAS + self.name}


class MsgspecSchemaPlugin(OpenAPISchemaPlugin):
    """A plugin that refers to structs by name, and collects them for msgspec's generator."""

    def __init__(self) -> None:
        self.structs: set[type[Struct]] = {Problem, AcceptedResponse}

    @staticmethod
    def is_plugin_supported_type(value: Any) -> bool:
        return isinstance(value, type) and issubclass(value, Struct | bytes)

    def to_openapi_schema(self, field_definition: FieldDefinition, schema_creator: Any) -> Schema:  # noqa: ARG002
        if field_definition.annotation is bytes:
            return Schema(type=cast("Any", "string"), format=cast("Any", "binary"))
        self.structs.add(field_definition.annotation)
        reference = _StructReference()
        reference.name = field_definition.annotation.__name__
        return reference


class _NoPages(Router):
    """A router that drops Litestar's documentation pages. ``SiteController`` serves ours."""

    def register(self, value: Any) -> list[Any]:  # noqa: ARG002
        return []


def openapi_config() -> OpenAPIConfig:
    types = sorted(PROBLEM_TYPES, key=lambda problem: problem.status)
    rows = [
        f"| {problem.status} | `{problem.uri}` | {problem.description} |\n" for problem in types
    ]
    tags = _TAGS | {"errors": _unwrap(_ERRORS) + "".join(rows)}  # Shown below the operations.
    return OpenAPIConfig(
        title="kvorum",
        version=VERSION,
        description=_DESCRIPTION,
        license=License("Apache 2.0", "Apache-2.0"),
        servers=[Server("..", "The node that serves this document.")],
        tags=[Tag(name, description) for name, description in tags.items()],
        security=[{}, {"token": []}, {"password": []}],
        use_handler_docstrings=True,
        openapi_router=_NoPages("/", route_handlers=[]),
    )


# --- The document ----------------------------------------------------------------------


def build_document(app: Litestar) -> Json:
    """Build a new copy of the OpenAPI document, which is the same on every node."""
    document: Json = json.loads(json.dumps(app.openapi_schema.to_schema(), default=bytes.decode))
    handlers = {
        handler.operation_id: handler
        for route in app.routes
        if isinstance(route, HTTPRoute)
        for handler in route.route_handlers
    }
    events = {event for handler in handlers.values() for event in handler.opt.get("events", ())}
    schemas = _schemas(app.plugins.get(MsgspecSchemaPlugin).structs | events)
    for item in document["paths"].values():
        for operation in item.values():
            declared = declarations(handlers[operation["operationId"]])
            _finish_operation(operation, schemas)
            if declared.body_type is not None:
                body = operation["requestBody"]
                body["required"] = not declared.is_body_optional
                body["content"]["application/json"]["example"] = declared.body_type.example
    _move_defaults(schemas)
    used = set(re.findall(rf'{_RESPONSES}(\w+)"', json.dumps(document["paths"])))
    responses = _shared_responses(schemas)
    document["components"] = {
        "schemas": dict(sorted(schemas.items())),
        "responses": {name: responses[name] for name in responses if name in used},
        "securitySchemes": _SECURITY_SCHEMES,
    }
    # The schemas of responses have names that end in "Answer".
    text = re.sub(r'(["/][A-Z]\w*)Response"', r'\1Answer"', json.dumps(document))
    finished: Json = json.loads(text, object_hook=_with_format)
    return finished


def _with_format(part: Json) -> Json:
    kind = part.get("type")
    return {**part, "format": _FORMATS[kind]} if kind in tuple(_FORMATS) else part


def _schemas(structs: set[type[Struct]]) -> Json:
    _, schemas = msgspec.json.schema_components(structs, ref_template=_SCHEMAS + "{name}")
    bodies = [RequestBody]
    for body in bodies:
        bodies += body.__subclasses__()
        schemas.get(body.__name__, {}).update(body.schema_extra)
    for schema in schemas.values():
        schema["description"] = _unwrap(cleandoc(schema["description"]))
    # Its defaults stand for a member that has not reported. Every field is always sent.
    status = schemas["MemberStatusItem"]
    status["required"] = list(status["properties"])
    for field in status["properties"].values():
        field.pop("default", None)
    return schemas


def _move_defaults(schemas: Json) -> None:
    """Give each field that has a default a named schema, and refer to that from the field.

    openapi-typescript treats a field with an inline default as required, also in requests.
    """
    for owner, schema in list(schemas.items()):
        fields = schema.get("properties", {})
        for name, field in fields.items():
            if "default" in field:
                moved = f"{owner}{name[0].upper()}{name[1:]}"
                assert moved not in schemas, moved
                schemas[moved] = field
                fields[name] = {"$ref": _SCHEMAS + moved}
                if "description" in field:
                    fields[name]["description"] = field["description"]


def _merge_variants(operation: Json, response: Json, schemas: Json) -> None:
    """Replace the overlapping alternatives of a JSON response by one schema with all their fields.

    Client generators cannot distinguish such alternatives. They take the first that fits and drop
    the other fields, or require the fields of all. ``x-variants`` keeps the exact alternatives.
    """
    media = response["content"].get("application/json", {"schema": {}})
    references = media["schema"].get("anyOf")
    if references is None:
        return
    variants = [schemas[reference["$ref"].removeprefix(_SCHEMAS)] for reference in references]
    fields: Json = {}
    for variant in variants:
        for name, field in variant["properties"].items():
            # What describes a field in one variant can be wrong for another.
            if fields.setdefault(name, field) != field:
                fields[name] = {key: field[key] for key in field if key != "description"}
    operation_id = operation["operationId"]
    title = f"{operation_id[0].upper()}{operation_id[1:]}Response"
    forms = "\n".join(
        f"- {variant['description']} Always has `{'`, `'.join(variant['required'])}`."
        for variant in variants
    )
    schemas[title] = {
        "title": title,
        "description": f"One of these, depending on the parameters:\n\n{forms}",
        "type": "object",
        "properties": fields,
        "required": [name for name in fields if all(name in form["required"] for form in variants)],
        "x-variants": references,
    }
    media["schema"] = {"$ref": _SCHEMAS + title}


def _finish_operation(operation: Json, schemas: Json) -> None:
    """Complete an OpenAPI operation's parameters, body and responses in place.

    The handler's docstring is split into the summary and the description.
    """
    del operation["deprecated"]
    summary, _, details = operation["description"].partition("\n\n")
    operation |= {"summary": summary.removesuffix("."), "description": _unwrap(details) or summary}
    responses = operation["responses"] = dict(sorted(operation["responses"].items()))
    if "parameters" in operation:
        parameters = map(_parameter, operation["parameters"])
        order = ("path", "query", "header")
        operation["parameters"] = sorted(
            parameters, key=lambda parameter: order.index(parameter["in"])
        )
    if "requestBody" in operation:
        _split_media_types(operation["requestBody"]["content"], "application/octet-stream")
    for status, response in responses.items():
        if response["description"].startswith(_RESPONSES):
            responses[status] = {"$ref": response["description"]}
            continue
        _split_media_types(response["content"], "*/*")
        for content in response["content"].values():
            content["example"] = _example(content["schema"], schemas)
        struct = next(iter(response["content"].values()))["schema"].get("$ref", "")
        if struct:
            response["description"] = schemas[struct.removeprefix(_SCHEMAS)]["description"]
        _merge_variants(operation, response, schemas)
        if headers := response.pop("headers", None):
            response["headers"] = {
                name: _header(header["description"], header["example"])
                for name, header in sorted(headers.items())
            }


def _unwrap(docstring: str) -> str:
    """Join the lines of each paragraph, except in Markdown tables and code blocks."""
    return "\n\n".join(
        text if text.startswith(("|", "```")) else text.replace("\n", " ")
        for text in docstring.split("\n\n")
    )


def _parameter(generated: Json) -> Json:
    """Simplify a generated OpenAPI parameter. An optional one is absent rather than null."""
    schema = generated["schema"]
    schema = {**schema.pop("oneOf", [{}])[0], **schema}
    schema.pop("description", None)
    parameter = {key: generated[key] for key in ("name", "in", "required", "description")}
    if examples := schema.pop("examples", None):
        parameter["example"] = examples[0]
    if schema.get("type") == "array":
        parameter |= {"style": "form", "explode": False}
    # A flag without a value is true.
    if not schema or (schema["type"] == "boolean" and parameter["name"] != SELECT_ALL):
        parameter["allowEmptyValue"] = True
    return parameter | {"schema": schema or {"title": "Anything"}}


def _split_media_types(content: Json, bytes_type: str) -> None:
    """List the raw-bytes alternative of an OpenAPI body under its own media type.

    The remaining JSON alternatives may overlap.
    """
    media = next(iter(content.values()))
    if "oneOf" not in media["schema"]:
        return
    structs = [schema for schema in media["schema"]["oneOf"] if "$ref" in schema]
    for schema in media["schema"]["oneOf"]:
        if "$ref" not in schema:
            content[bytes_type] = {"schema": {} if bytes_type == "*/*" else schema}
    media["schema"] = structs[0] if len(structs) == 1 else {"anyOf": structs}


def _example(schema: Json, schemas: Json) -> Any:
    """Build an example for a JSON schema from those of its required fields and of ``value``."""
    if "examples" in schema:
        return schema["examples"][0]
    if "$ref" in schema:
        return _example(schemas[schema["$ref"].removeprefix(_SCHEMAS)], schemas)
    if "anyOf" in schema:
        return _example(next(s for s in schema["anyOf"] if s.get("type") != "null"), schemas)
    if "properties" in schema:
        names = [name for name in schema["properties"] if name in (*schema["required"], "value")]
        return {name: _example(schema["properties"][name], schemas) for name in names}
    if "items" in schema:
        return [_example(schema["items"], schemas)]
    defaults = {"boolean": True, "integer": 0, "number": 0, "object": {}}
    return schema["enum"][0] if "enum" in schema else defaults.get(schema.get("type", ""), "text")


def _header(description: str | None, example: object) -> Json:
    kind = "integer" if isinstance(example, int) else "string"
    return {"description": description, "schema": {"type": kind}, "example": example}


def _shared_responses(schemas: Json) -> Json:
    location = _header("Where to look up the outcome.", "/command/2a599fd1f6949ec5-1")
    accepted = {"$ref": _SCHEMAS + "AcceptedResponse"}
    responses: Json = {
        "Accepted": {
            "description": "With `Prefer: respond-async`: accepted, but not yet committed.",
            "headers": {
                "Location": location,
                "Preference-Applied": _header("The preference that was used.", "respond-async"),
            },
            "content": {
                "application/json": {"schema": accepted, "example": _example(accepted, schemas)}
            },
        },
        "NotModified": {
            "description": "The key still has the ETag that If-None-Match names.",
            "headers": {"ETag": _header(ETAG.description, ETAG.example)},
        },
    }
    for problem_type in PROBLEM_TYPES:
        status, detail, headers = problem_type.status, problem_type.description, {}
        if status in {problem.status for problem in BY_STATUS.values()}:
            headers[REPLAYED.name] = _header(REPLAYED.description, REPLAYED.example)
        if status in (429, 503):
            headers["Retry-After"] = _header("Seconds to wait before retrying.", 1)
        if problem_type is OUTCOME_UNKNOWN:
            headers["Location"] = location
        if problem_type is UNAUTHENTICATED:
            headers["WWW-Authenticate"] = _header(
                "The supported schemes (RFC 9110). Scripts in web pages are not offered Basic.",
                FOR_PROGRAMS.decode(),
            )
        schema = {"$ref": _SCHEMAS + "Problem"}
        example = _example(schema, schemas) | {
            "type": problem_type.uri,
            "title": problem_type.title,
            "status": status,
            "detail": detail,
            "error": detail,
        }
        content = {"application/problem+json": {"schema": schema, "example": example}}
        responses[_name(problem_type)] = {"description": detail, "content": content} | (
            {"headers": headers} if headers else {}
        )
    return responses
