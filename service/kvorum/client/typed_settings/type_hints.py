"""Read the fields and annotations of an application's settings type. No I/O.

pydantic and attrs are recognised by attribute, so they are never imported.

A field with ``init=False`` is one of three kinds:

- *Required:* it has no default, and the class has no hook such as ``__post_init__``.
- *Computed:* its key matches no field. That applies to an attrs default that takes ``self``, and
  to a class with an ``InitVar`` or a handwritten constructor, which must run as it is.
- *Optional:* any other. It gets the value of its key ahead of the hook, which may replace it.

These rules are frozen: programs depend on them, so they are neither changed nor extended.
"""

import dataclasses
import sys
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import suppress
from enum import Enum
from functools import lru_cache
from inspect import Parameter, Signature, get_annotations, signature
from pathlib import PurePath
from types import NoneType, UnionType
from typing import (
    Annotated,
    Any,
    ClassVar,
    Final,
    Literal,
    NamedTuple,
    NotRequired,
    Required,
    TypeVar,
    Union,
    get_args,
    get_origin,
    get_type_hints,
)

from msgspec import Struct, inspect, structs

from kvorum.client.typed_settings import exact_json

if sys.version_info >= (3, 14):
    from annotationlib import Format

# --- Annotations -----------------------------------------------------------------------------


class Variant(NamedTuple):
    """A member of a union, or a plain annotation. ``list[int]`` has the origin ``list``."""

    origin: Any
    arguments: tuple[Any, ...]
    metadata: tuple[Any, ...]
    """Its ``Annotated`` metadata, such as ``NoDecode``."""
    annotation: Any
    """The whole annotation, with its other variants and its constraints."""
    is_backported: bool = False
    """Whether it is behind an alias of typing_extensions, which msgspec cannot resolve."""

    def is_a(self, kind: type | UnionType) -> bool:
        return isinstance(self.origin, type) and issubclass(self.origin, kind)

    def has_marker(self, name: str) -> bool:
        """Return whether the metadata includes a class of this name, or an instance of it."""
        for marker in self.metadata:
            kind = marker if isinstance(marker, type) else type(marker)
            if kind.__name__ == name:
                return True
        return False

    @property
    def is_container(self) -> bool:
        if self.is_a(str | bytes | bytearray | Enum):
            return False
        return self.is_a(Collection) or fields_of(self.origin) is not None

    @property
    def is_text(self) -> bool:
        """Whether this is a string, a path or a secret string, or has only strings as constants."""
        if self.origin is Literal:
            return all(isinstance(constant, str) for constant in self.arguments)
        if hasattr(self.origin, "get_secret_value"):
            bases = [base.__name__ for base in self.origin.__mro__]
            return "SecretStr" in bases or self.arguments == (str,)
        return self.is_a(str | PurePath)


def variants_of(annotation: Any, *, keeps_roots: bool = False) -> Iterator[Variant]:
    """Yield the variants of an annotation, without its unions, aliases and qualifiers.

    A ``RootModel`` counts as the type of its content, unless ``keeps_roots`` is true.
    """
    origin = get_origin(annotation) or annotation
    arguments = get_args(annotation)
    if arguments and origin in (Final, Required, NotRequired):
        yield from variants_of(arguments[0], keeps_roots=keeps_roots)
        return
    metadata: tuple[Any, ...] = ()
    if origin is Annotated:
        parts = arguments[:1]
        metadata = arguments[1:]
    elif origin in (Union, UnionType):
        parts = arguments
    elif inner := getattr(origin, "__value__", None) or getattr(origin, "__supertype__", None):
        variables = getattr(origin, "__type_params__", ())  # A `type` statement or a NewType.
        is_positional = all(isinstance(variable, TypeVar) for variable in variables)
        bound = dict(zip(variables, arguments, strict=False)) if is_positional else {}
        parts = (substituted(inner, bound),)
    elif getattr(origin, "__pydantic_root_model__", False) and not keeps_roots:
        _complete(origin)
        parts = (origin.model_fields["root"].annotation,)
    else:
        yield Variant(Any if isinstance(origin, TypeVar) else origin, arguments, (), annotation)
        return
    is_backported = type(origin).__module__ == "typing_extensions"
    for part in parts:
        for variant in variants_of(part, keeps_roots=keeps_roots):
            yield variant._replace(
                metadata=variant.metadata + metadata,
                annotation=annotation,
                is_backported=variant.is_backported or is_backported,
            )


def substituted(annotation: Any, arguments: dict[Any, Any]) -> Any:
    """Return an annotation with these arguments in place of its type variables."""
    if not arguments:
        return annotation
    if isinstance(annotation, TypeVar):
        return arguments.get(annotation, annotation)
    variables = getattr(annotation, "__parameters__", ()) if get_origin(annotation) else ()
    if not variables:
        return annotation
    return annotation[tuple(arguments.get(variable, variable) for variable in variables)]


def takes_only_text(variants: tuple[Variant, ...]) -> bool:
    """Return whether text is the only scalar, apart from None, that these variants accept."""
    scalars = [kind for kind in variants if not (kind.is_container or kind.origin is NoneType)]
    return bool(scalars) and all(variant.is_text for variant in scalars)


def value_variants(variants: tuple[Variant, ...]) -> tuple[Variant, ...]:
    """Return the types of the values in the mappings among ``variants``."""
    found: list[Variant] = []
    for variant in variants:
        if variant.is_a(Mapping) and fields_of(variant.origin) is None:
            for argument in variant.arguments[1:] or (Any,):
                found += variants_of(argument)
    return tuple(found)


def item_variants(variants: tuple[Variant, ...], at: int) -> tuple[Variant, ...]:
    """Return the types of the item at a position in the sequences among ``variants``."""
    found: list[Variant] = []
    for variant in variants:
        if variant.is_container and not variant.is_a(Mapping) and fields_of(variant.origin) is None:
            is_positional = variant.origin is tuple and ... not in variant.arguments
            arguments = variant.arguments[at : at + 1] if is_positional else variant.arguments[:1]
            found += variants_of(arguments[0] if arguments else Any)
    return tuple(found)


def is_model(kind: Any) -> bool:
    """Return whether pydantic validates a class: a model, or one of pydantic's dataclasses."""
    return hasattr(kind, "__pydantic_validator__")


def _complete(model: Any) -> bool:
    """Have pydantic resolve the types that were defined after a model. Return whether it could."""
    if not getattr(model, "__pydantic_complete__", True):
        with suppress(TypeError, RuntimeError):  # A validation reports the undefined name.
            _ = model.__pydantic_validator__.title  # Its first use rebuilds a model or dataclass.
    return getattr(model, "__pydantic_complete__", True)


def is_settings(kind: Any) -> bool:
    """Return whether a class derives from ``BaseSettings``."""
    return hasattr(kind, "settings_customise_sources")


def model_of(annotation: Any) -> Any:
    """Return the pydantic model that an annotation stands for, or None."""
    kinds = (annotation, *(variant.origin for variant in variants_of(annotation)))
    return next(filter(is_model, kinds), None)


def config_of(kind: Any) -> Mapping[str, Any]:
    return getattr(kind, "model_config", None) or getattr(kind, "__pydantic_config__", {})


# --- Constructors ----------------------------------------------------------------------------


@dataclasses.dataclass(frozen=True, eq=False)
class Converted:
    """The metadata that marks the annotation of an attrs field with a converter."""

    field: Any


@dataclasses.dataclass(frozen=True)
class Undefined:
    """The metadata that marks an annotation with a name that only a type checker imports."""

    name: str


class Attribute(NamedTuple):
    """A field of a dataclass or an attrs class, or an ``InitVar``."""

    name: str
    parameter: str | None
    """Its name in the constructor, or None if it has ``init=False``."""
    has_default: bool
    is_compared: bool
    definition: Any
    """Its ``dataclasses.Field`` or ``attrs.Attribute``."""
    converted: Converted | None = None

    @property
    def stored_names(self) -> tuple[str, ...]:
        """The names that its key can have. The parameter of ``_token`` is ``token``."""
        if self.parameter is None or self.parameter == self.name:
            return (self.name,)
        return self.name, self.parameter


def _attributes(kind: Any) -> Iterator[Attribute]:
    if hasattr(kind, "__attrs_attrs__"):
        for field in kind.__attrs_attrs__:
            parameter = getattr(field, "alias", None) or field.name.lstrip("_")
            yield Attribute(
                field.name,
                parameter if field.init else None,
                has_default=repr(field.default) != "NOTHING",
                is_compared=bool(field.eq),
                definition=field,
                converted=Converted(field) if field.converter else None,
            )
        return
    stored = dataclasses.fields(kind)
    hints = hints_of(kind)
    for name, field in kind.__dataclass_fields__.items():
        if field in stored or not _is_class_variable(field, hints.get(name)):
            defaults = (field.default, field.default_factory)
            has_default = any(default is not dataclasses.MISSING for default in defaults)
            yield Attribute(name, name if field.init else None, has_default, field.compare, field)


def _is_class_variable(field: dataclasses.Field[Any], hint: Any) -> bool:
    if undefined_name(hint) is not None:
        return "ClassVar" in str(field.type)
    return (get_origin(hint) or hint) is ClassVar


@lru_cache(maxsize=256)
def attributes_of(kind: Any) -> tuple[Attribute, ...] | None:
    """Return the attributes of a dataclass or an attrs class whose constructor takes its fields.

    Return None for any other type.
    """
    if not (isinstance(kind, type) and _is_data_class(kind)) or is_model(kind):
        return None
    attributes = tuple(_attributes(kind))
    if kind.__init__ is object.__init__:  # type: ignore[misc]  # it is the class's
        return None
    constructor = _signature(kind.__init__)  # type: ignore[misc]  # it is the class's
    try:
        constructor.bind(kind, **{field.parameter: None for field in attributes if field.parameter})
    except TypeError:
        return None
    parameters = constructor.parameters
    return tuple(
        field._replace(has_default=parameters[field.parameter].default is not Parameter.empty)
        if field.parameter is not None and field.parameter in parameters
        else field
        for field in attributes
    )


def _is_data_class(kind: type) -> bool:
    return dataclasses.is_dataclass(kind) or hasattr(kind, "__attrs_attrs__")


def can_assemble(kind: Any) -> bool:
    """Return whether a class's constructor is generated, and only sets fields and runs hooks."""
    code = getattr(kind.__init__, "__code__", None)
    if code is None or not code.co_filename.startswith("<"):
        return False
    if hasattr(kind, "__attrs_attrs__"):
        return True
    return len(attributes_of(kind) or ()) == len(dataclasses.fields(kind))  # It has no InitVar.


def _needs_no_key(attribute: Attribute, kind: type) -> bool:
    """Return whether the constructor may set an attribute without taking it as an argument."""
    has_hook = hasattr(kind, "__post_init__") or hasattr(kind, "__attrs_post_init__")
    return attribute.parameter is None and (attribute.has_default or has_hook)


def _is_computed(attribute: Attribute, kind: type) -> bool:
    takes_self = getattr(attribute.definition.default, "takes_self", False)
    return _needs_no_key(attribute, kind) and (takes_self or not can_assemble(kind))


def is_optional(attribute: Attribute, kind: type) -> bool:
    """Return whether an ``init=False`` attribute takes a key, but does not need one."""
    return _needs_no_key(attribute, kind) and not _is_computed(attribute, kind)


def annotation_of(attribute: Attribute, hints: Mapping[str, Any]) -> Any:
    """Return the annotation of an attribute, which is marked if it has a converter."""
    hint = hints.get(attribute.name, Any)
    if hint is dataclasses.InitVar or hint is Final:
        hint = Any
    elif isinstance(hint, dataclasses.InitVar):
        hint = hint.type
    elif get_origin(hint) is Final:
        hint = get_args(hint)[0]
    return hint if attribute.converted is None else Annotated[hint, attribute.converted]


@lru_cache(maxsize=256)
def hints_of(kind: type) -> dict[str, Any]:
    """Return the annotations of a class. One that has an undefined name is ``Any``, and marked."""
    with suppress(NameError):
        return get_type_hints(kind, include_extras=True)
    hints: dict[str, Any] = {}
    for base in reversed(kind.__mro__):
        # As in get_type_hints, the names of the module take precedence over those of the class.
        names = {**vars(base), **getattr(sys.modules.get(base.__module__), "__dict__", {})}
        variables = getattr(base, "__type_params__", ())
        names |= {variable.__name__: variable for variable in variables}
        for name, annotation in _written_annotations(base).items():
            alone = type("Alone", (), {"__annotations__": {name: annotation}})
            try:
                hints |= get_type_hints(alone, {}, names, include_extras=True)
            except NameError as error:  # pydantic may still find it among a function's names.
                hints[name] = Annotated[Any, Undefined(str(error.name))]
    return hints


def _written_annotations(kind: type) -> dict[str, Any]:
    if sys.version_info >= (3, 14):  # It evaluates annotations here, and would raise NameError.
        return get_annotations(kind, format=Format.FORWARDREF)
    return get_annotations(kind)


def _signature(function: Callable[..., object]) -> Signature:
    if sys.version_info >= (3, 14):
        return signature(function, annotation_format=Format.FORWARDREF)
    return signature(function)


def undefined_name(annotation: Any) -> str | None:
    """Return the name for which :func:`hints_of` could not resolve an annotation, if any."""
    markers = getattr(annotation, "__metadata__", ())
    return next((marker.name for marker in markers if isinstance(marker, Undefined)), None)


# --- Fields ----------------------------------------------------------------------------------


class Field(NamedTuple):
    """A name under which a type accepts a field, which has one of these for each alias."""

    attribute: str
    name: str
    variants: tuple[Variant, ...]
    is_optional: bool = False
    """Whether it has ``init=False``, and the class may do without its key."""


def fields_of(kind: Any) -> tuple[Field, ...] | None:
    """Return the fields of a model, Struct, dataclass, attrs class or TypedDict, or else None."""
    if not isinstance(kind, type):
        return None
    if is_model(kind) and not _complete(kind):  # Its types may be defined later, so do not cache.
        return tuple(_pydantic_fields(kind))
    return _fields_of_class(kind)


@lru_cache(maxsize=256)
def _fields_of_class(kind: type) -> tuple[Field, ...] | None:
    if is_model(kind):
        return tuple(_pydantic_fields(kind))
    if (attributes := attributes_of(kind)) is not None:
        return tuple(_constructed_fields(kind, attributes))
    if issubclass(kind, Struct):
        hints = {field.encode_name: field.type for field in structs.fields(kind)}
        if tag_field := kind.__struct_config__.tag_field:
            hints[tag_field] = Any
    elif _is_data_class(kind) or hasattr(kind, "__total__"):
        hints = hints_of(kind)  # type: ignore[arg-type]  # mypy takes the class as unhashable.
    else:
        return None
    return tuple(Field(name, name, tuple(variants_of(hint))) for name, hint in hints.items())


def _constructed_fields(kind: type, attributes: tuple[Attribute, ...]) -> Iterator[Field]:
    hints = hints_of(kind)
    for attribute in attributes:
        if not _is_computed(attribute, kind):
            optional = is_optional(attribute, kind)
            # The key of an optional field is no argument of the constructor, which converts those.
            annotated = attribute._replace(converted=None) if optional else attribute
            variants = tuple(variants_of(annotation_of(annotated, hints)))
            for name in attribute.stored_names:
                yield Field(attribute.name, name, variants, optional)


def _pydantic_fields(kind: Any) -> Iterator[Field]:
    config = config_of(kind)
    by_name = config.get("populate_by_name") or config.get("validate_by_name")
    for attribute, info in (
        getattr(kind, "model_fields", None) or getattr(kind, "__pydantic_fields__", {})
    ).items():
        variants = tuple(
            variant._replace(metadata=(*variant.metadata, *info.metadata))
            for variant in variants_of(info.annotation)
        )
        alias = info.validation_alias if config.get("validate_by_alias", True) else None
        for choice in getattr(alias, "choices", [alias]) if alias else ():
            name, *path = getattr(choice, "path", [choice])  # An AliasPath leads into JSON.
            yield Field(attribute, name, tuple(variants_of(dict | list)) if path else variants)
        if by_name or not alias:
            yield Field(attribute, attribute, variants)


def reachable_variants(annotation: Any, enters: Callable[[Variant], bool]) -> Iterator[Variant]:
    """Yield the variants of an annotation, and those within each one that ``enters``."""
    seen = [annotation]  # A type can be recursive, and an annotation may not be hashable.
    for current in seen:
        for variant in variants_of(current, keeps_roots=True):
            yield variant
            if enters(variant):
                for member in (*variant.arguments, *member_annotations(variant)):
                    if member not in seen:
                        seen.append(member)


def is_part_of(kind: type, annotation: Any) -> bool:
    """Return whether a value with an annotation can be or contain an instance of a class."""
    variants = reachable_variants(annotation, lambda variant: variant.is_container)
    return any(variant.origin is kind for variant in variants)


def is_named_tuple(variant: Variant) -> bool:
    return variant.is_a(tuple) and hasattr(variant.origin, "_fields")


def member_annotations(variant: Variant) -> list[Any]:
    """Return the annotations of the fields of a class, including a ``NamedTuple``."""
    if is_named_tuple(variant):
        hints = hints_of(variant.origin)
        return [hints.get(name, Any) for name in variant.origin._fields]
    return [field.variants[0].annotation for field in fields_of(variant.origin) or ()]


def members_of(value: dict[str, Any] | list[Any], annotation: Any) -> Iterator[tuple[Any, Any]]:
    """Yield the name and annotation of each member that a value has, or that its type requires."""
    variants = tuple(variants_of(annotation))
    if isinstance(value, list):
        for index in range(len(value)):
            yield from ((index, item.annotation) for item in item_variants(variants, index)[:1])
    elif items := value_variants(variants):
        yield from ((name, items[0].annotation) for name in value)
    else:
        for variant in variants:
            fields = fields_of(variant.origin)
            if fields and (required := _required_names(variant.origin, value)) is not None:
                for field in fields:
                    if field.name in value or field.name in required:
                        yield field.name, field.variants[0].annotation
                return


def _required_names(kind: Any, value: dict[str, Any]) -> set[str] | None:
    """Return the names that a value must have, or None if its tag selects another Struct."""
    if (attributes := attributes_of(kind)) is not None:
        return {
            attribute.name
            for attribute in attributes
            if not (attribute.has_default or is_optional(attribute, kind))
            and value.keys().isdisjoint(attribute.stored_names)
        }
    info: Any = inspect.type_info(kind)
    tag = getattr(info, "tag", None)
    if tag is not None and exact_json.plain(value.get(info.tag_field, tag)) != tag:
        return None
    return {field.encode_name for field in info.fields if field.required}
