"""The comparison with a released surface allows additions and detects each kind of loss."""

from typing import Any

import pytest

from tests.compat.released.surface.names import lost_calls, lost_commands, lost_metrics, lost_names
from tests.compat.released.surface.routes import lost_routes
from tests.compat.released.surface.schemas import Comparison

KEY = {"name": "key", "kind": "POSITIONAL_OR_KEYWORD"}
TTL = {"name": "ttl_s", "kind": "KEYWORD_ONLY", "default": "None"}


@pytest.mark.parametrize(
    "now",
    [
        [KEY, TTL],
        [KEY, TTL, {"name": "new", "kind": "KEYWORD_ONLY", "default": "0"}],
        [KEY, {**TTL, "kind": "POSITIONAL_OR_KEYWORD"}],
        [KEY, {"name": "more", "kind": "VAR_POSITIONAL"}, TTL],
    ],
)
def test_a_wider_signature_is_compatible(now: list[dict[str, str]]) -> None:
    assert not list(lost_calls("put", [KEY, TTL], now))


@pytest.mark.parametrize(
    ("now", "problem"),
    [
        ([KEY], "put(ttl_s) is gone"),
        ([{**KEY, "name": "name"}, TTL], "put(key) is gone"),
        ([{"name": "a", "kind": "POSITIONAL_OR_KEYWORD", "default": "0"}, KEY, TTL], "has moved"),
        ([{**KEY, "kind": "KEYWORD_ONLY"}, TTL], "and is KEYWORD_ONLY"),
        ([KEY, {**TTL, "default": "30"}], "had the default None, not 30"),
        ([KEY, TTL, {"name": "new", "kind": "KEYWORD_ONLY"}], "put(new) is new and must be given"),
    ],
)
def test_a_call_that_would_fail_is_found(now: list[dict[str, str]], problem: str) -> None:
    assert any(problem in found for found in lost_calls("put", [KEY, TTL], now))


def test_lost_names_bases_and_labels_are_found() -> None:
    then = {"a.Gone": {}, "a.Error": {"parameters": [], "bases": ["Refused"]}}
    now = {"a.Error": {"parameters": [], "bases": ["Exception"]}, "a.New": {}}
    assert list(lost_names(then, now)) == ["a.Gone is gone", "a.Error is no Refused any more"]
    family = {"kind": "counter", "labels": ["route"]}
    assert len(list(lost_metrics({"a": family, "b": family}, {"b": {**family, "labels": []}}))) == 2


def test_lost_options_are_found() -> None:
    option = {"nargs": None, "default": "None", "required": False, "choices": ["json", "table"]}
    then = {"kvorum get": {"-o": option, "--raw": option}, "kvorum gone": {}}
    now = {
        "kvorum get": {"-o": {**option, "choices": ["json"]}, "--by": {**option, "required": True}}
    }
    assert list(lost_commands(then, now)) == [
        "`kvorum get`: -o takes only ['json'], not ['json', 'table']",
        "`kvorum get`: --raw is gone",
        "`kvorum get`: --by is new and must be given",
        "`kvorum gone` is gone",
    ]
    more = {"kvorum get": {"-o": {**option, "choices": None}, "--raw": option, "--new": option}}
    assert not list(lost_commands(then, more | {"kvorum gone": {}}))


@pytest.mark.parametrize(
    ("then", "now", "is_lost"),
    [(None, "?", False), ("+", "*", False), ("?", None, True), ("*", "+", True), (0, None, True)],
)
def test_a_change_of_nargs_is_compatible_only_if_it_widens(
    then: object, now: object, is_lost: bool
) -> None:
    """A change is compatible if every command line that was valid is still accepted."""
    argument = {"nargs": then, "default": "None", "required": False, "choices": None}
    today = {"kvorum get": {"argument 1": {**argument, "nargs": now}}}
    assert bool(list(lost_commands({"kvorum get": {"argument 1": argument}}, today))) is is_lost


LIMIT = {"type": "integer", "minimum": 1, "maximum": 100, "default": 10}
BODY = {
    "type": "object",
    "additionalProperties": False,
    "properties": {"limit": LIMIT, "value": {"anyOf": [{"type": "string"}, {"type": "null"}]}},
}


def changed(name: str, **changes: object) -> dict[str, Any]:
    """Return the body schema with changes to the schema of one field."""
    properties: Any = BODY["properties"]
    return {**BODY, "properties": {**properties, name: {**properties[name], **changes}}}


@pytest.mark.parametrize(
    ("now", "problem"),
    [
        (changed("limit", maximum=50), "body.limit: maximum is 50, was 100"),
        (changed("limit", minimum=2), "body.limit: minimum is 2, was 1"),
        (changed("limit", type="string"), "body.limit took ['integer'], and takes ['string']"),
        (changed("limit", default=20), "body.limit had the default 10, not 20"),
        (changed("limit", enum=[1, 2]), "body.limit takes only [1, 2], not anything"),
        (changed("value", anyOf=[{"type": "string"}]), "body.value took ['null']"),
        ({**BODY, "required": ["limit"]}, "body.limit must be given"),
        ({**BODY, "properties": {"limit": LIMIT}}, "body.value is gone"),
    ],
)
def test_a_body_that_would_be_rejected_is_found(now: dict[str, Any], problem: str) -> None:
    (found,) = Comparison(BODY, now).no_longer_taken(BODY, now, "body")
    assert problem in found


def test_a_wider_body_schema_is_compatible() -> None:
    for now in (
        changed("limit", maximum=1000, type=["integer", "string"]),
        {**BODY, "properties": {**changed("limit")["properties"], "new": {}}},
        {**changed("limit"), "additionalProperties": True},
    ):
        assert not Comparison(BODY, now).no_longer_taken(BODY, now, "body")


def test_a_pattern_may_gain_an_alternative_but_not_lose_one() -> None:
    one, both = {"pattern": "^a$"}, {"pattern": "^a$|^b$"}
    assert not list(Comparison(one, both).no_longer_taken(one, both, "value"))
    assert list(Comparison(both, one).no_longer_taken(both, one, "value"))


def test_a_pattern_may_gain_a_unit_but_not_lose_one() -> None:
    few, more = {"pattern": "^[0-9]+(s|d)$"}, {"pattern": "^[0-9]+(s|d|y)$"}
    assert not list(Comparison(few, more).no_longer_taken(few, more, "value"))
    assert list(Comparison(more, few).no_longer_taken(more, few, "value"))


def test_a_string_may_grow_longer_and_gain_a_bounded_integer() -> None:
    short = {"type": "string", "pattern": "^[a-z]{0,8}$"}
    long = {"type": ["string", "integer"], "pattern": "^[a-z]{0,64}$", "minimum": 0}
    assert not list(Comparison(short, long).no_longer_taken(short, long, "value"))
    for change in ({"pattern": short["pattern"]}, {"minimum": 1}):
        assert list(Comparison(long, long | change).no_longer_taken(long, long | change, "value"))


def test_a_narrower_exclusion_pattern_is_compatible() -> None:
    both, one = ({"not": {"pattern": f"^({texts})$"}} for texts in ("a|b", "b"))
    assert not Comparison(both, one).no_longer_taken(both, one, "body")
    for then in (one, {}):
        assert Comparison(then, both).no_longer_taken(then, both, "body")


def api(answer: dict[str, Any], **operation: Any) -> dict[str, Any]:
    """Return an OpenAPI document with one route whose response schema is ``answer``."""
    content = {"application/json": {"schema": {"$ref": "#/components/Answer"}}}
    get = {"responses": {"200": {"content": content}}, **operation}
    return {"paths": {"/key": {"get": get}}, "components": {"Answer": answer}}


def test_lost_fields_and_new_demands_of_routes_are_found() -> None:
    child = {"next": {"$ref": "#/components/Answer"}, "revision": {"type": "integer"}}
    then = api({"properties": child, "required": ["revision"]})
    assert not list(
        lost_routes(then, api({"properties": child | {"new": {}}, "required": ["revision"]}))
    )
    parameter = {"in": "query", "name": "who", "required": True, "schema": {}}
    now = api({"properties": {"next": child["next"]}}, parameters=[parameter])
    assert list(lost_routes(then, now)) == [
        "GET /key who is new and must be given",
        "GET /key 200 application/json.revision is gone",
        "GET /key 200 application/json.revision may be missing",
    ]
    assert list(lost_routes(then, {"paths": {}})) == ["GET /key is gone"]
