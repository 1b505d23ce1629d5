"""Read the annotations and fields of an application's settings type. No I/O.

pydantic and attrs are optional, so their classes are recognised by attribute.
"""

import dataclasses
import sys
from annotationlib import Format
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from enum import Enum
from functools import lru_cache
from inspect import Parameter, Signature, get_annotations, signature
from pathlib import PurePath
from types import GenericAlias, UnionType
from typing import (
    Annotated,
    Any,
    ClassVar,
    Final,
    Literal,
    NamedTuple,
    NotRequired,
    ReadOnly,
    Required,
    TypeVar,
    Union,
    get_args,
    get_origin,
    get_type_hints,
)

from msgspec import Struct, structs

# --- Annotations -----------------------------------------------------------------------------


class Variant(NamedTuple):
    """A member of a union, or a plain annotation. ``list[int]`` has the origin ``list``."""

    annotation: Any
    origin: Any
    arguments: tuple[Any, ...]
    metadata: tuple[Any, ...] = ()
    """Its ``Annotated`` metadata, such as ``NoDecode``."""

    def is_a(self, kind: type | UnionType) -> bool:
        return isinstance(self.origin, type) and issubclass(self.origin, kind)

    def derives_from(self, name: str) -> bool:
        """Return whether this is a class of such a name, or a subclass of it."""
        return any(base.__name__ == name for base in getattr(self.origin, "__mro__", ()))

    def has_marker(self, name: str) -> bool:
        """Return whether the metadata includes a class of such a name, or an instance of it."""
        kinds = (marker if isinstance(marker, type) else type(marker) for marker in self.metadata)
        return any(kind.__name__ == name for kind in kinds)

    @property
    def has_fields(self) -> bool:
        """Whether this is a model, a Struct, a dataclass, an attrs class or a ``TypedDict``."""
        is_class = is_model(self.origin) or is_data_class(self.origin) or self.is_a(Struct)
        return is_class or hasattr(self.origin, "__total__")

    @property
    def is_collection(self) -> bool:
        is_scalar = self.is_a(str | bytes | bytearray | Enum)
        return self.is_a(Collection) and not (is_scalar or self.has_fields)

    @property
    def is_container(self) -> bool:
        return self.is_collection or self.has_fields

    @property
    def is_text(self) -> bool:
        """Whether this is a string, a path or a secret string, or has only strings as constants."""
        if self.origin is Literal:
            return all(isinstance(constant, str) for constant in self.arguments)
        if self.derives_from("Secret"):
            return self.arguments == (str,)
        return self.is_a(str | PurePath) or self.derives_from("SecretStr")

    @property
    def positions(self) -> tuple[Any, ...] | None:
        """The annotation of each item, if this is a tuple of a fixed length."""
        if self.is_a(tuple) and hasattr(self.origin, "_fields"):
            return tuple(hints_of(self.origin).get(name, Any) for name in self.origin._fields)
        return self.arguments if self.origin is tuple and ... not in self.arguments else None


def variants_of(annotation: Any) -> Iterator[Variant]:
    """Yield the variants of an annotation, without its unions, aliases and qualifiers."""
    origin = get_origin(annotation) or annotation
    arguments = get_args(annotation)
    if origin is Annotated:
        for variant in variants_of(arguments[0]):
            yield variant._replace(metadata=variant.metadata + arguments[1:])
    elif origin in (UnionType, Final, ReadOnly, Required, NotRequired):
        for part in arguments or (Any,):
            yield from variants_of(part)
    elif isinstance(origin, TypeVar):
        yield from variants_of(_implied_by(origin))
    elif origin is dataclasses.InitVar or isinstance(origin, dataclasses.InitVar):
        yield from variants_of(origin.type if isinstance(origin, dataclasses.InitVar) else Any)
    elif inner := getattr(origin, "__value__", None) or getattr(origin, "__supertype__", None):
        variables = getattr(origin, "__type_params__", ())  # A `type` statement or a NewType.
        is_positional = all(isinstance(variable, TypeVar) for variable in variables)
        bound = dict(zip(variables, arguments, strict=False)) if is_positional else {}
        yield from variants_of(_substituted(inner, bound))
    else:
        yield Variant(annotation, origin, arguments)


def _implied_by(variable: TypeVar) -> Any:
    """Return the annotation for which a type variable stands if it has no argument."""
    if variable.has_default():
        return variable.__default__
    if variable.__constraints__:
        return Union[variable.__constraints__]  # noqa: UP007  # The members are a tuple.
    return variable.__bound__ or Any


def annotated(annotation: Any, metadata: Collection[Any]) -> Any:
    return Annotated[annotation, *metadata] if metadata else annotation


def _substituted(annotation: Any, arguments: Mapping[Any, Any]) -> Any:
    """Return an annotation with these arguments in place of its type variables."""
    if isinstance(annotation, TypeVar):
        return arguments.get(annotation, annotation)
    variables = getattr(annotation, "__parameters__", ()) if get_origin(annotation) else ()
    if not (variables and arguments):
        return annotation
    return annotation[tuple(arguments.get(variable, variable) for variable in variables)]


def _type_arguments(kind: type, arguments: Iterable[Any]) -> dict[Any, Any]:
    """Return the argument for each type variable of a generic class and of its bases."""
    own = dict(zip(getattr(kind, "__parameters__", ()), arguments, strict=False))
    inherited: dict[Any, Any] = {}
    for base in vars(kind).get("__orig_bases__", kind.__bases__):
        if isinstance(origin := get_origin(base) or base, type):
            given = [_substituted(argument, own) for argument in get_args(base)]
            inherited |= _type_arguments(origin, given)
    return inherited | own


@dataclasses.dataclass(frozen=True)
class Undefined:
    """The metadata that marks an annotation with a name that only a type checker imports."""

    name: str


@lru_cache(maxsize=256)
def hints_of(kind: Any) -> dict[str, Any]:
    """Return the annotations of a class. One that has an undefined name is ``Any``, and marked."""
    with suppress(NameError):
        return get_type_hints(kind, include_extras=True)
    hints: dict[str, Any] = {}
    for base in reversed(kind.__mro__):
        # As in get_type_hints, the names of the module take precedence over those of the class.
        names = {**vars(base), **getattr(sys.modules.get(base.__module__), "__dict__", {})}
        variables = getattr(base, "__type_params__", ())
        names |= {variable.__name__: variable for variable in variables}
        for name, annotation in get_annotations(base, format=Format.FORWARDREF).items():
            alone = type("Alone", (), {"__annotations__": {name: annotation}})
            try:
                hints |= get_type_hints(alone, {}, names, include_extras=True)
            except NameError as error:  # pydantic may still find it among a function's names.
                is_shared = "ClassVar" in str(annotation)
                hints[name] = ClassVar if is_shared else Annotated[Any, Undefined(str(error.name))]
    return hints


def signature_of(function: Callable[..., object]) -> Signature:
    return signature(function, annotation_format=Format.FORWARDREF)


# --- Fields ----------------------------------------------------------------------------------


class Field(NamedTuple):
    """A name under which a type accepts a field, which has one of these for each alias."""

    name: str
    attribute: str
    annotation: Any
    is_required: bool = False
    parameter: str | None = None
    """Its name in the constructor of a Struct, dataclass or attrs class, unless it has none."""
    definition: Any = None
    """Its ``attrs.Attribute``, if it has a converter."""
    is_compared: bool = True
    """Whether ``==`` needs it, so that it must not stay unset."""


def fields_of(variant: Variant) -> list[Field]:
    """Return the fields of a class, which are none for any other type."""
    if not variant.has_fields:
        return []
    if is_model(variant.origin):
        return list(_pydantic_fields(variant.origin))
    arguments = _type_arguments(variant.origin, variant.arguments)
    fields = _class_fields(variant.origin)
    return [each._replace(annotation=_substituted(each.annotation, arguments)) for each in fields]


def is_data_class(kind: Any) -> bool:
    """Return whether this is a dataclass or an attrs class."""
    return dataclasses.is_dataclass(kind) or hasattr(kind, "__attrs_attrs__")


@lru_cache(maxsize=256)
def _class_fields(kind: Any) -> tuple[Field, ...]:
    if issubclass(kind, Struct):
        return tuple(_struct_fields(kind))
    return tuple(_data_class_fields(kind) if is_data_class(kind) else _typed_dict_fields(kind))


def _struct_fields(kind: type[Struct]) -> Iterator[Field]:
    for field in structs.fields(kind):
        yield Field(field.encode_name, field.encode_name, field.type, field.required, field.name)
    if tag_field := kind.__struct_config__.tag_field:
        yield Field(tag_field, tag_field, Literal[kind.__struct_config__.tag])


def _typed_dict_fields(kind: Any) -> Iterator[Field]:
    for name, hint in hints_of(kind).items():
        inner = get_args(hint)[0] if get_origin(hint) is ReadOnly else hint
        qualifier = get_origin(inner)  # The class cannot see it in an annotation that is a string.
        is_required = name in kind.__required_keys__ and qualifier is not NotRequired
        yield Field(name, name, hint, is_required or qualifier is Required)


def _data_class_fields(kind: Any) -> Iterator[Field]:
    parameters = signature_of(kind.__init__).parameters
    required = {name for name, each in parameters.items() if each.default is Parameter.empty}
    # Unlike dataclasses.fields(), the attribute has each InitVar.
    declared = getattr(kind, "__attrs_attrs__", None)
    for field in kind.__dataclass_fields__.values() if declared is None else declared:
        hint = hints_of(kind).get(field.name, Any)
        if (get_origin(hint) or hint) is ClassVar:
            continue
        if not field.init:
            is_compared = field.compare if declared is None else field.eq
            yield Field(field.name, field.name, hint, is_compared=is_compared)
            continue
        parameter = getattr(field, "alias", field.name)
        definition = field if getattr(field, "converter", None) else None
        for name in dict.fromkeys((field.name, parameter)):
            yield Field(name, field.name, hint, parameter in required, parameter, definition)


# --- pydantic --------------------------------------------------------------------------------


def is_model(kind: Any) -> bool:
    """Return whether pydantic validates a class: a model, or one of pydantic's dataclasses."""
    return hasattr(kind, "__pydantic_validator__")


def is_settings(kind: Any) -> bool:
    """Return whether a class derives from ``BaseSettings``."""
    return hasattr(kind, "settings_customise_sources")


def config_of(kind: Any) -> Mapping[str, Any]:
    return getattr(kind, "model_config", None) or getattr(kind, "__pydantic_config__", {})


def has_own_constructor(kind: Any) -> bool:
    """Return whether this is a model that overrides ``__init__``, as ``BaseSettings`` does."""
    if not hasattr(kind, "model_validate"):
        return False
    pydantic = sys.modules["pydantic"]
    is_inherited = kind.__init__ is pydantic.BaseModel.__init__
    return not (is_inherited or issubclass(kind, pydantic.RootModel))


def _pydantic_fields(kind: Any) -> Iterator[Field]:
    # It may name a class that is defined later. The validation reports one that is still undefined.
    if dataclasses.is_dataclass(kind):
        sys.modules["pydantic.dataclasses"].rebuild_dataclass(kind, raise_errors=False)
    else:
        kind.model_rebuild(raise_errors=False)
    config = config_of(kind)
    by_name = config.get("populate_by_name") or config.get("validate_by_name")
    infos = getattr(kind, "model_fields", None) or getattr(kind, "__pydantic_fields__", {})
    for attribute, info in infos.items():
        annotation = annotated(info.annotation, info.metadata)
        alias = info.validation_alias if config.get("validate_by_alias", True) else None
        for choice in getattr(alias, "choices", [alias]) if alias else ():
            name, *path = getattr(choice, "path", [choice])
            yield Field(name, attribute, _along(path, annotation))
        if by_name or not alias:
            yield Field(attribute, attribute, annotation)


def output_names(kind: Any) -> dict[str, str]:
    """Return the serialization aliases of a model, each with the name of its field."""
    infos = getattr(kind, "model_fields", {})
    return {
        info.serialization_alias: name for name, info in infos.items() if info.serialization_alias
    }


def _along(path: list[str | int], annotation: Any) -> Any:
    """Return the annotation of the document into which the rest of an ``AliasPath`` leads."""
    if path and any(variant.is_container for variant in variants_of(annotation)):
        annotation = Any  # The other members of the document need not have its fields.
    for step in reversed(path):
        is_index = isinstance(step, int)
        annotation = (
            GenericAlias(list, annotation) if is_index else GenericAlias(dict, (str, annotation))
        )
    return annotation
