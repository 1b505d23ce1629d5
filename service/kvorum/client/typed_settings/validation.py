"""Validate settings with the application's type, and find every invalid field. No I/O.

The stored values are validated first. Where the type rejects one, its text is tried: ``kvorum put``
stores ``2028`` as a number even for a ``str`` field, and a pipe adds a line break to ``false``.

pydantic reports all invalid fields at once. msgspec stops at the first, so each part of a rejected
value is validated with its own annotation.

Text must not get a value past the application's own code. An ``AttributeError`` or a ``TypeError``
means that the code wants text. Any other error is a rejection, unless the code converts the text
when it is repeated, or it or the field's type takes only text. A validator's ``ValueError`` for the
number of a numeric field is always a rejection.

While one field is invalid, a validator that reads it from ``info.data`` fails too. So each text is
checked again once the other fields have theirs, and the stored value returns if it then suffices.

These rules are frozen: programs depend on them, so they are neither changed nor extended.

The libraries' exceptions quote their input, which may be a secret. They never leave this module,
and a message from the application's own validator is passed on only if it quotes no value.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Container, Iterable, Iterator
from copy import deepcopy
from decimal import Decimal
from functools import partial
from itertools import takewhile
from typing import Any, NamedTuple

import msgspec

from kvorum.client.model import MISSING
from kvorum.client.typed_settings import exact_json
from kvorum.client.typed_settings.construction import (
    Unconverted,
    UndefinedType,
    check_member,
    converter_rejection,
    converter_result,
    wants_text,
    without_converter,
)
from kvorum.client.typed_settings.exact_json import Number
from kvorum.client.typed_settings.field_matching import (
    ExpectedNumber,
    FieldPath,
    Matcher,
    ParsedText,
)
from kvorum.client.typed_settings.redaction import (
    CHANCE_CHARACTERS,
    quoting,
    texts_of,
    unless_quoting,
)
from kvorum.client.typed_settings.type_hints import (
    fields_of,
    members_of,
    model_of,
    reachable_variants,
)
from kvorum.client.values import by_name, load_model

_Build = Callable[[Any], object]
_ByPath = dict[FieldPath, Any]

_IS_MISSING = "is missing"
_IS_REJECTED = "is rejected by a validator"
_IS_REJECTED_WITH = f"{_IS_REJECTED} with"
_IS_NO_STRING = "is not a valid string"
_TYPE_NAMES = {"int": "integer", "float": "number", "bool": "boolean", "str": "string"}
_COLLECTION_ERRORS = ("list_type", "tuple_type", "set_type", "frozen_set_type", "dict_type")


class Failure(NamedTuple):
    """An invalid field. ``reason`` continues a sentence that starts with the field's name."""

    path: FieldPath
    reason: str
    message: str = ""
    """What a validator said."""

    @property
    def is_missing(self) -> bool:
        return self.reason == _IS_MISSING


def validate(
    values: dict[str, Any], kind: Any, build: _Build, private_names: Iterable[str]
) -> tuple[Any, list[Failure]]:
    """Return what ``build`` makes of matched values, or else ``MISSING`` and the invalid fields.

    No message of a failure quotes a value, or one of ``private_names``.
    """
    value, error = _attempt(build, values)
    if error is None:
        return value, []
    stored = values
    values = deepcopy(stored)
    model = model_of(kind)
    failures = _check_model(values, model, build) if model else _check(values, kind)[1]
    if not failures:
        if values != stored:  # Otherwise a validator failed only once, which still counts.
            value, error = _attempt(build, values)
        if error is None:
            return value, []
        failures = [_raised((), error, values)]
    return MISSING, _without_quotations(failures, texts_of([stored, list(private_names)]))


def drop_invalid(values: dict[str, Any], optional: dict[FieldPath, Any]) -> None:
    """Remove the values that do not fit these annotations, after trying their text."""
    for path, annotation in reversed(optional.items()):  # Members come before their parents.
        if is_at(values, path):
            parent = value_at(values, path[:-1])
            parent[path[-1]], failures = _check(parent[path[-1]], annotation)
            if failures:
                del parent[path[-1]]


def check_value(value: Any, annotation: Any) -> tuple[Any, list[Failure]]:
    """Return a copy of a value as an annotation accepts it, and the failures that remain."""
    return _check(deepcopy(value), annotation)


def fitted_to_types(values: dict[str, Any], check_types: _Build) -> dict[str, Any]:
    """Return matched values for a ``BaseSettings`` class, without running its validators.

    A value that the types reject becomes text, unless they reject that too: then only a validator
    can accept it, which should see what is stored. Text for a collection is the exception, because
    validators split it.
    """
    texts = deepcopy(values)
    _retry_as_text(texts, check_types)
    for details in _pydantic_errors(_attempt(check_types, texts)[1]):
        path = _pydantic_failure(details, texts).path
        if is_at(values, path) and details["type"] not in _COLLECTION_ERRORS:
            stored = value_at(values, path)
            if isinstance(stored, Number | bool):
                value_at(texts, path[:-1])[path[-1]] = stored
    return texts


def give_validators_text(values: dict[str, Any], model: Any, build: _Build) -> None:
    """Replace the numbers and booleans whose text a field validator of ``model`` needs."""
    from kvorum.client.typed_settings.type_checks import located_trials_of  # noqa: PLC0415 - pydantic is optional

    replaced: _ByPath = {}
    while True:
        failures = _model_failures(values, build)
        rejected = [failure for failure in failures if failure.reason.startswith(_IS_REJECTED)]
        count = len(replaced)
        for failure in rejected:
            stored = value_at(values, failure.path)
            if not isinstance(stored, str) and (text := _retry_of(failure, stored)) is not stored:
                replaced[failure.path] = stored
                value_at(values, failure.path[:-1])[failure.path[-1]] = text
        if len(replaced) == count:
            break
    for path in replaced.keys() & {failure.path for failure in rejected}:
        value_at(values, path[:-1])[path[-1]] = replaced.pop(path)
    for numbers in _by_field(replaced, model):
        texts = _swap(values, numbers)
        needs = _needs_for_text(values, texts, located_trials_of(model), rejected=())
        _swap(values, {path: text for path, text in texts.items() if needs.get(path)})


def failures_as_given(values: dict[str, Any], build: _Build) -> list[Failure]:
    """Return the fields that ``build`` rejects, without messages and without a retry as text."""
    return [failure._replace(message="") for failure in _model_failures(values, build)]


def _attempt(build: _Build, value: object) -> tuple[Any, Exception | None]:
    try:
        return build(exact_json.plain(value)), None
    except Exception as error:  # noqa: BLE001 - an application's validator can raise anything
        return MISSING, error


def _as_text(value: object) -> object:
    """Return the second reading of a stored value, which equals it if there is none."""
    if isinstance(value, Number | bool):
        return exact_json.text_of(value)
    return value.rstrip("\r\n") if isinstance(value, str) else value


# --- msgspec ---------------------------------------------------------------------------------


def _check(value: Any, annotation: Any) -> tuple[Any, list[Failure]]:
    """Return a value as the annotation accepts it, and the failures that remain."""
    field_type = without_converter(annotation)
    if field_type is annotation:
        return _check_readings(value, annotation)
    return _check_converted(value, annotation, field_type)


def _check_converted(value: Any, annotation: Any, field_type: Any) -> tuple[Any, list[Failure]]:
    """Check a field with an attrs converter, which is skipped if it only wants another type."""
    text = exact_json.text_of(value) if isinstance(value, Number | bool) else None
    if isinstance(value, ParsedText):
        value = value.value
    checked, failures = _check_readings(value, annotation)
    if not failures:
        is_text = text is not None and checked is not value
        convert = partial(converter_result, annotation=annotation)
        if not (is_text and _is_same_text(_attempt(convert, checked)[0], checked)):
            return checked, []
    typed, type_failures = _check_readings(value, field_type)
    if type_failures:
        return checked, failures
    rejection = converter_rejection(annotation, exact_json.plain(typed), text)
    if rejection is not None:
        return value, [_msgspec_failure(rejection, value)]
    return (Unconverted(exact_json.plain(typed)) if failures else checked), []


def _check_readings(value: Any, annotation: Any) -> tuple[Any, list[Failure]]:
    """Return a value with its rejected parts as text, and the failures that remain."""
    build = partial(check_member, annotation=annotation)
    if _attempt(build, value)[1] is None:
        return value, []
    if not isinstance(value, dict | list):
        value = _as_text(value)
    elif model := model_of(annotation):
        return value, _check_model(value, model, partial(load_model, model))
    elif failures := list(_check_members(value, annotation)):
        return value, failures
    error = _attempt(build, value)[1]
    if isinstance(error, UndefinedType):
        return value, [Failure((), f"has a type that is not defined at run time: import {error}")]
    return value, [] if error is None else [_msgspec_failure(error, value)]


def _check_members(value: Any, annotation: Any) -> Iterator[Failure]:
    for name, member_annotation in members_of(value, annotation):
        if _has(value, name):
            value[name], failures = _check(value[name], member_annotation)
            yield from (failure._replace(path=(name, *failure.path)) for failure in failures)
        else:
            yield Failure((name,), _IS_MISSING)


def _msgspec_failure(error: Exception, value: object) -> Failure:
    if type(error) in (TypeError, ValueError):  # msgspec also treats these as a rejection.
        return Failure((), _IS_REJECTED, unless_quoting(str(error), value))
    if not isinstance(error, msgspec.ValidationError):
        return _raised((), error, value)
    message = str(error)
    if error.__cause__ is None and " - at `$" not in message:  # msgspec's own, about this value.
        if expected := re.fullmatch(r"Expected `(\w+)(?: \| null)?`, got `\w+`", message):
            return Failure((), f"is not a valid {_TYPE_NAMES.get(expected[1], expected[1])}")
        if message.startswith("Expected "):
            return Failure((), f"should be {message.removeprefix('Expected ')}")
        if message.startswith("Invalid enum value"):
            return Failure((), "is not one of the allowed values")
    return Failure((), _IS_REJECTED, unless_quoting(message, value))


# --- pydantic --------------------------------------------------------------------------------


def _check_model(values: Any, model: Any, build: _Build) -> list[Failure]:
    """Replace the values that need it with their text, and return the failures that remain."""
    failures, numbers = _retry_as_text(values, build)
    if numbers and _restore_numbers(values, numbers, model, build, is_valid=not failures):
        return _model_failures(values, build)
    return failures


def _retry_as_text(values: Any, build: _Build) -> tuple[list[Failure], _ByPath]:
    """Replace the rejected values with their text.

    Return the failures that remain, and the replaced numbers and booleans, except those of strings.
    """
    numbers: _ByPath = {}
    while True:
        failures = _model_failures(values, build)
        is_changed = False
        for failure in failures:
            if is_at(values, failure.path):
                parent = value_at(values, failure.path[:-1])
                stored = parent[failure.path[-1]]
                text = _retry_of(failure, stored)
                parent[failure.path[-1]] = text
                is_changed |= text is not stored and text != stored
                is_number = text is not stored and not isinstance(stored, str)
                if is_number and failure.reason != _IS_NO_STRING:
                    numbers[failure.path] = stored
        if not is_changed:
            return failures, numbers


def _retry_of(failure: Failure, stored: object) -> object:
    """Return the value to try after a failure, which is ``stored`` if there is no other."""
    if isinstance(stored, ExpectedNumber) and failure.reason == _IS_REJECTED:
        return stored
    if isinstance(stored, Decimal) and failure.reason.startswith(_IS_REJECTED_WITH):
        return str(stored)
    return _as_text(stored)


def _model_failures(values: Any, build: _Build) -> list[Failure]:
    """Return one failure for each invalid field.

    pydantic lets an exception such as ``KeyError`` through, without a location. The fields that
    raise it are then searched for, and left out so that the others can be validated.
    """
    failures: dict[FieldPath, Failure] = {}
    left_out: set[FieldPath] = set()
    while (error := _attempt(build, values)[1]) is not None:
        if errors := _pydantic_errors(error):
            for details in errors:
                failure = _pydantic_failure(details, values)
                if failure.path not in left_out:
                    failures.setdefault(failure.path, failure)
            break
        raising = dict(_parts_raising(error, values, build))
        if () in raising:
            return list(failures.values()) or [_raised((), error, values)]
        for path, own_error in raising.items():
            failures[path] = _raised(path, own_error, value_at(values, path))
        fields = set(map(_field_of, raising))
        if () in fields:
            break
        left_out |= fields
        values = deepcopy(values)
        for field in fields:
            del value_at(values, field[:-1])[field[-1]]
    return list(failures.values())


def _pydantic_errors(error: Any) -> list[dict[str, Any]]:
    """Return the details of pydantic's ``ValidationError``, or none for another exception."""
    is_pydantics = type(error).__module__.startswith("pydantic_core") and hasattr(error, "errors")
    return list(error.errors()) if is_pydantics else []


def _field_of(path: FieldPath) -> FieldPath:
    """Return the part of a path before any list, whose items must keep their positions."""
    return tuple(takewhile(lambda name: isinstance(name, str), path))


def _parts_raising(
    error: Exception, values: Any, build: _Build
) -> Iterator[tuple[FieldPath, Exception]]:
    """Yield the innermost parts that raise on their own, or else the whole, with the path ().

    One part must raise ``error`` itself. All others that raise its type are found in the same
    pass, because one pass for each would take quadratic time.
    """

    def build_alone(name: str | int, member: object) -> object:
        return build({name: member} if isinstance(values, dict) else [member])

    raising: dict[Any, Exception] = {}
    if isinstance(values, dict | list):
        of_nothing = repr(_attempt(build, type(values)())[1])
        for name, member in values.items() if isinstance(values, dict) else enumerate(values):
            own_error = _attempt(partial(build_alone, name), member)[1]
            if isinstance(own_error, type(error)) and repr(own_error) != of_nothing:
                raising[name] = own_error
    if repr(error) not in map(repr, raising.values()):
        yield (), error
        return
    for name, own_error in raising.items():
        for path, inner in _parts_raising(own_error, values[name], partial(build_alone, name)):
            yield (name, *path), inner


def _pydantic_failure(details: dict[str, Any], values: Any) -> Failure:
    kind = details["type"]
    message = details["msg"]
    location = details["loc"]
    path = _path_in(values, location[:-1] if kind == "missing" else location)
    if kind == "missing":
        return Failure((*path, *location[-1:]), _IS_MISSING)
    path = path or location[:1]  # The value is a default, or comes from another source.
    rule = re.fullmatch(r"[\w ]+? (should .*)", message)
    if rule is None or "url" not in details:  # Only pydantic's own errors have a URL.
        message = message.removeprefix("Value error, ")
        return Failure(path, _IS_REJECTED, unless_quoting(message, details["input"]))
    if expected := re.match(r"should be (a valid [^,:]*)", rule[1]):
        return Failure(path, f"is not {expected[1]}")
    return Failure(path, rule[1].split(":")[0] if "error" in details.get("ctx", ()) else rule[1])


def _path_in(values: Any, location: FieldPath) -> FieldPath:
    path: FieldPath = ()
    for name in location:
        if _has(values, name):  # A location also names the alternatives of unions.
            path = (*path, name)
            values = values[name]
    return path


def _has(values: object, name: str | int) -> bool:
    if isinstance(values, list):
        return isinstance(name, int) and name < len(values)
    return isinstance(values, dict) and name in values


def is_at(values: Any, path: FieldPath) -> bool:
    return bool(path) and _has(value_at(values, path[:-1]), path[-1])


def value_at(values: Any, path: FieldPath) -> Any:
    for name in path:
        values = values[name] if _has(values, name) else None
    return values


# --- Text that is not needed -----------------------------------------------------------------


def _restore_numbers(
    values: Any, numbers: _ByPath, model: Any, build: _Build, *, is_valid: bool
) -> bool:
    """Put back the numbers and booleans whose text is not needed. Return whether there were any.

    ``is_valid`` says whether ``build`` accepts the values as they are.
    """
    from kvorum.client.typed_settings.type_checks import (  # noqa: PLC0415 - pydantic is optional
        located_validators_of,
        sees_other_fields,
        type_check_of,
    )

    check_types = partial(type_check_of(model), strict=False, **by_name())
    pending = _without_text_types(values, numbers, model, check_types)
    has_restored = False
    while True:
        count = len(pending)
        for stored in _by_field(pending, model):
            texts = _swap(values, stored)
            error = _attempt(build, values)[1]
            if error is None:
                kept = {} if sees_other_fields(model) else texts
                is_valid = True
            else:
                # Only if the texts are valid does the error have to be about these numbers.
                rejected = _rejected_paths(error, values, stored) if is_valid else set()
                needs = dict.fromkeys(rejected, False)
                needs |= _needs_for_text(values, texts, located_validators_of(model), rejected)
                kept = {path: text for path, text in texts.items() if needs.get(path, True)}
                is_valid &= len(kept) == len(texts)
            _swap(values, kept)
            for path in texts.keys() - kept.keys():
                del pending[path]
        if len(pending) == count:
            return has_restored
        has_restored = True


def _without_text_types(values: Any, numbers: _ByPath, model: Any, check_types: _Build) -> _ByPath:
    """Omit the numbers whose field takes only text, or rejects them without its validators."""
    texts = _swap(values, numbers)
    for_source = Matcher(model, has_one_attempt=True).match(values)
    mismatched = {failure.path for failure in _model_failures(values, check_types)}
    _swap(values, texts)
    others = {}
    for path, number in numbers.items():
        is_text_field = isinstance(value_at(for_source, path), str)
        if isinstance(number, ExpectedNumber) or not (is_text_field or path in mismatched):
            others[path] = number
    return others


def _by_field(numbers: _ByPath, model: Any) -> list[_ByPath]:
    """Group values by their field, so that the entries of a collection are validated together."""
    names = set()
    for variant in reachable_variants(model, lambda variant: variant.is_container):
        for field in fields_of(variant.origin) or ():
            names |= {field.name, field.attribute}
    groups: dict[FieldPath, _ByPath] = defaultdict(dict)
    for path, number in numbers.items():
        groups[tuple(step for step in path if step in names)][path] = number
    return list(groups.values())


def _swap(values: Any, members: _ByPath) -> _ByPath:
    """Set nested members, and return their former values."""
    former = {path: value_at(values, path) for path in members}
    for path, member in members.items():
        value_at(values, path[:-1])[path[-1]] = member
    return former


def _rejected_paths(error: Exception, values: Any, numbers: _ByPath) -> set[FieldPath]:
    """Return the paths of the numbers for which an error of the real validation is a rejection."""
    errors = _pydantic_errors(error)
    if not errors:
        return set() if wants_text(error) else set(numbers)
    rejected = set()
    for details in errors:
        failure = _pydantic_failure(details, values)
        number = numbers.get(failure.path)
        # A validator has taken the number, and its result violates a constraint.
        is_result = isinstance(number, ExpectedNumber) and details["input"] != number.value
        if failure.reason == _IS_REJECTED or (is_result and failure.reason.startswith("should")):
            rejected.add(failure.path)
    return rejected


def _needs_for_text(
    values: Any, texts: _ByPath, locate: _Build, rejected: Container[FieldPath]
) -> dict[FieldPath, bool]:
    """Return whether the validator that raises on each stored value needs its text.

    A path is omitted if no validator raises on it, or if that validator raises on the text too.
    ``locate`` may lack fields, so only a conversion overrides that the real validation has
    ``rejected`` a value.
    """
    from kvorum.client.typed_settings.type_checks import raised_in  # noqa: PLC0415 - pydantic is optional

    texts_below: dict[FieldPath, _ByPath] = defaultdict(dict)
    for path, text in texts.items():
        for depth in range(len(path) + 1):
            texts_below[path[:depth]][path[depth:]] = text
    needs: dict[FieldPath, bool] = {}
    for details in _pydantic_errors(_attempt(locate, values)[1]):
        raised = raised_in(details)
        start = _path_in(values, details["loc"])
        if raised is None or start not in texts_below:
            continue
        undecided = {}
        for path, text in texts_below[start].items():
            if wants_text(raised.error) and (*start, *path) not in rejected:
                needs.setdefault((*start, *path), True)
            else:
                undecided[path] = text
        if undecided:
            for path, is_needed in _conversions(raised.repeat, raised.argument, undecided).items():
                needs.setdefault((*start, *path), is_needed)
    return needs


def _conversions(validator: _Build, argument: Any, texts: _ByPath) -> dict[FieldPath, bool]:
    """Repeat a validator with texts in its argument, and return whether it needs each one."""
    if () in texts:
        result, error = _attempt(validator, texts[()])
        if error is not None:
            return {}
        converts = not _is_same_text(result, texts[()])
        return {
            (): converts or _takes_no_boolean(validator, argument) or takes_only_strings(validator)
        }
    texts = {path: text for path, text in texts.items() if is_at(argument, path)}
    _swap(argument, texts)
    result, error = _attempt(validator, argument)
    if error is not None:
        return {}
    # It may also sort or rename the members, so their positions prove nothing.
    converted = Counter(strings_in(argument)) - Counter(strings_in(result))
    needs = {path: text in converted for path, text in texts.items()}

    def with_members(member: object) -> object:
        _swap(argument, dict.fromkeys(texts, member))
        return validator(exact_json.plain(argument))

    if all(needs.values()) or takes_only_strings(with_members):
        return dict.fromkeys(texts, True)
    return needs


def takes_only_strings(validator: _Build) -> bool:
    """Return whether a validator rejects the type of a number, and not its value.

    A check of the value accepts one of these samples, or raises another error on the last one.
    """
    errors = [_attempt(validator, sample)[1] for sample in (0, 1, object())]
    return errors[0] is not None and all(type(error) is type(errors[0]) for error in errors)


def _takes_no_boolean(validator: _Build, rejected: object) -> bool:
    """Return whether a validator that raised on a boolean does so for the type, not the value."""
    return isinstance(rejected, bool) and _attempt(validator, not rejected)[1] is not None


def _is_same_text(result: object, text: str) -> bool:
    return type(result) is str and result == text


def strings_in(value: object) -> Iterator[str]:
    if isinstance(value, dict | list | tuple | set | frozenset):
        for member in value.values() if isinstance(value, dict) else value:
            yield from strings_in(member)
    elif type(value) is str:
        yield value


# --- Secrets ---------------------------------------------------------------------------------


def _raised(path: FieldPath, error: Exception, value: object) -> Failure:
    reason = f"{_IS_REJECTED_WITH} {type(error).__name__}"
    return Failure(path, reason, unless_quoting(str(error), value))


def _without_quotations(failures: list[Failure], texts: list[str]) -> list[Failure]:
    """Drop the messages that quote any of the settings, since a validator can see other fields."""
    distinctive = [text for text in texts if len(text) > CHANCE_CHARACTERS]
    dropped = quoting((failure.message for failure in failures), distinctive)
    return [
        failure._replace(message="") if failure.message in dropped else failure
        for failure in failures
    ]
