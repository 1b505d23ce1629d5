"""Check that a current JSON schema accepts or provides everything that a released one did.

An input schema may become wider, and an output schema may gain fields. Each function yields a
message for everything that was removed or narrowed.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from functools import reduce
from operator import getitem
from typing import Any, cast

Schema = Mapping[str, Any] | bool

_UP_TO = re.compile(r"(\^\[[\w-]+\]\{\d+,)(\d+)\}\$")
"""A pattern of one character class with a maximum length."""
ANYTHING: dict[str, Any] = {}
NOTHING: dict[str, Any] = {"not": {}}

LOWEST = ("minimum", "minLength", "minItems", "minProperties", "exclusiveMinimum")
HIGHEST = ("maximum", "maxLength", "maxItems", "maxProperties", "exclusiveMaximum")
ALTERNATIVES = ("anyOf", "oneOf", "x-variants")
"""``x-variants`` has the alternatives of a response that is merged for client generators."""


class Document:
    """A JSON schema or an OpenAPI document in which references can be resolved."""

    def __init__(self, root: Mapping[str, Any]) -> None:
        self.root = root

    def resolve(self, schema: Schema) -> Mapping[str, Any]:
        """Follow top-level references, and expand the boolean schemas ``true`` and ``false``."""
        if isinstance(schema, bool):
            return ANYTHING if schema else NOTHING
        found: Any = schema
        while "$ref" in found:
            path = found["$ref"].removeprefix("#/").split("/")
            found = reduce(getitem, path, self.root)
        return cast("Mapping[str, Any]", found)

    def alternatives(self, schema: Schema) -> list[Mapping[str, Any]]:
        """Expand the schema into one schema per alternative."""
        found = self.resolve(schema)
        for word in ALTERNATIVES:
            if word in found:
                rest = {name: value for name, value in found.items() if name != word}
                return [_both(rest, one) for each in found[word] for one in self.alternatives(each)]
        return [found]


class Comparison:
    """A comparison of the schemas in two documents. ``at`` arguments locate a schema."""

    def __init__(self, then: Mapping[str, Any], now: Mapping[str, Any]) -> None:
        self.then = Document(then)
        self.now = Document(now)
        self._found: dict[tuple[str, int, int], tuple[str, ...]] = {}

    def no_longer_taken(self, then: Schema, now: Schema, at: str) -> tuple[str, ...]:
        """Describe inputs that are no longer accepted or whose default has changed."""
        return self._once("taken", then, now, lambda: self._less_taken(then, now, at))

    def no_longer_given(self, then: Schema, now: Schema, at: str) -> tuple[str, ...]:
        """Describe output fields that a reader can no longer rely on."""
        return self._once("given", then, now, lambda: self._less_given(then, now, at))

    def _once(
        self, side: str, then: Schema, now: Schema, compare: Callable[[], Iterator[str]]
    ) -> tuple[str, ...]:
        """Memoize a comparison. A recursive reference to the same pair counts as compatible."""
        pair = side, id(self.then.resolve(then)), id(self.now.resolve(now))
        if pair not in self._found:
            self._found[pair] = ()
            self._found[pair] = tuple(compare())
        return self._found[pair]

    def _less_taken(self, then: Schema, now: Schema, at: str) -> Iterator[str]:
        """Match each released alternative with the closest current one, and yield the losses."""
        candidates = self.now.alternatives(now)
        for one in self.then.alternatives(then):
            yield from min((list(self._narrower(one, each, at)) for each in candidates), key=len)

    def _less_given(self, then: Schema, now: Schema, at: str) -> Iterator[str]:
        """Match each current alternative with the closest released one, and yield the losses."""
        candidates = self.then.alternatives(then)
        for one in self.now.alternatives(now):
            yield from min((list(self._poorer(each, one, at)) for each in candidates), key=len)

    def _narrower(self, then: Mapping[str, Any], now: Mapping[str, Any], at: str) -> Iterator[str]:
        yield from _narrower_value(then, now, at)
        there = now.get("properties", {})
        is_open = now.get("additionalProperties", True) is not False
        for name, part in then.get("properties", {}).items():
            if name in there:
                yield from self.no_longer_taken(part, there[name], f"{at}.{name}")
            elif not is_open:
                yield f"{at}.{name} is gone"
        for name in set(now.get("required", ())).difference(then.get("required", ())):
            yield f"{at}.{name} must be given"
        if not is_open and then.get("additionalProperties", True) is not False and then:
            yield f"{at} takes no other names any more"
        if "items" in now:
            yield from self.no_longer_taken(then.get("items", ANYTHING), now["items"], f"{at}[]")

    def _poorer(self, then: Mapping[str, Any], now: Mapping[str, Any], at: str) -> Iterator[str]:
        if not _types(now) <= _types(then):
            yield f"{at} was {sorted(_types(then))} and may be {sorted(_types(now))}"
        for name, part in then.get("properties", {}).items():
            if name not in now.get("properties", {}):
                yield f"{at}.{name} is gone"
            else:
                yield from self.no_longer_given(part, now["properties"][name], f"{at}.{name}")
        for name in set(then.get("required", ())).difference(now.get("required", ())):
            yield f"{at}.{name} may be missing"
        if "items" in then:
            yield from self.no_longer_given(then["items"], now.get("items", ANYTHING), f"{at}[]")


def _both(schema: Mapping[str, Any], alternative: Mapping[str, Any]) -> Mapping[str, Any]:
    required = {*schema.get("required", ()), *alternative.get("required", ())}
    return {**schema, **alternative, **({"required": sorted(required)} if required else {})}


ANY = frozenset(("array", "boolean", "null", "number", "integer", "object", "string"))


def _types(schema: Mapping[str, Any]) -> frozenset[str]:
    named = schema.get("type", ANY)
    types = frozenset((named,) if isinstance(named, str) else named)
    return types | {"integer"} if "number" in types else types


def _is_as_open(then: Any, now: Any) -> bool:
    """Return whether the constraint ``now`` is unchanged or excludes no more than ``then``."""
    if isinstance(then, str) and now.startswith(f"{then}|"):
        return True  # The pattern has gained an alternative.
    if isinstance(then, str) and _has_only_gained_words(then, now):
        return True
    if isinstance(then, str) and (old := _UP_TO.fullmatch(then)) and (new := _UP_TO.fullmatch(now)):
        return old[1] == new[1] and int(old[2]) <= int(new[2])
    return then == now or (isinstance(then, Mapping) and _refused(now) <= _refused(then))


def _has_only_gained_words(then: str, now: str) -> bool:
    """Return whether two patterns differ only by words added to groups such as ``(s|m|h)``."""
    group = re.compile(r"\(([a-z|]+)\)")
    if "(?" in then or group.sub("()", then) != group.sub("()", now):  # A lookahead can negate.
        return False
    pairs = zip(group.findall(then), group.findall(now), strict=True)
    return all(set(old.split("|")) <= set(new.split("|")) for old, new in pairs)


def _refused(schema: Mapping[str, Any]) -> frozenset[str]:
    """Return the alternatives of a pattern ``^(one|another)$``, or else the schema's repr."""
    pattern = schema.get("pattern", "")
    texts = pattern.removeprefix("^(").removesuffix(")$")
    if len(schema) == 1 and pattern == f"^({texts})$" and "(" not in texts:
        return frozenset(texts.split("|"))
    return frozenset((repr(schema),))


def _narrower_value(then: Mapping[str, Any], now: Mapping[str, Any], at: str) -> Iterator[str]:
    """Yield each way in which the type, enum, bounds or pattern narrowed or the default changed."""
    if not _types(then) <= _types(now) and "enum" not in then:
        yield f"{at} took {sorted(_types(then))}, and takes {sorted(_types(now))}"
    if "enum" in now and not all(value in now["enum"] for value in then.get("enum", [at])):
        yield f"{at} takes only {now['enum']}, not {then.get('enum', 'anything')}"
    took_numbers = "integer" in _types(then)
    for word in LOWEST if took_numbers else set(LOWEST) - {"minimum"}:
        if word in now and now[word] > then.get(word, float("-inf")):
            yield f"{at}: {word} is {now[word]}, was {then.get(word, 'none')}"
    for word in HIGHEST:
        if word in now and now[word] < then.get(word, float("inf")):
            yield f"{at}: {word} is {now[word]}, was {then.get(word, 'none')}"
    for word in ("pattern", "not", "uniqueItems"):
        if word in now and not _is_as_open(then.get(word), now[word]):
            yield f"{at}: {word} is {now[word]}, was {then.get(word, 'none')}"
    if "default" in then and now.get("default") != then["default"]:
        yield f"{at} had the default {then['default']!r}, not {now.get('default')!r}"
