"""What a type expects at each place of its settings. No I/O.

A validation builds its shapes on demand, and uses each for all entries of a collection. So the cost
of reading annotations does not grow with the number of keys.
"""

from collections.abc import Iterable, Iterator, Mapping
from functools import cached_property
from types import NoneType
from typing import Any, NamedTuple

from kvorum.client.typed_settings.type_hints import (
    Field,
    Variant,
    config_of,
    fields_of,
    is_model,
    output_names,
    variants_of,
)


class Context(NamedTuple):
    """The circumstances in which a value is validated."""

    config: Mapping[str, Any] | None = None
    """That of the enclosing pydantic model, or None if msgspec validates the value."""
    is_lax: bool = True
    """Whether pydantic is told to convert text, and to take a field's name beside its alias."""
    has_one_attempt: bool = False
    """Whether the value is for a settings source, which never learns of a rejection."""
    is_one_key: bool = False
    """Whether the value is that of one key, which holds an object's state as ``put`` writes it.

    A mirror's keys are input that people write. A state is not: its names are exact, and a part
    that has its field's type is neither parsed nor given to a constructor, which could change it.
    """
    is_strict: bool = False
    """Whether a class that the value may belong to is configured to be strict for pydantic."""

    def within(self, kind: Any) -> Context:
        config = config_of(kind)
        if is_model(kind):
            return self._replace(config=config, is_strict=bool(config.get("strict")))
        return self._replace(is_strict=config.get("strict", self.is_strict))


class Shape:
    """The annotation of a value. A field that several classes of a union share has several.

    Attributes:
        variants: Those of all annotations. A ``RootModel`` counts as the type of its content.
        own_type: The type of a stored value that fits as it is, such as ``int``, if there is one.
        validators: What a library needs to validate it, once that has been prepared.
    """

    def __init__(self, annotations: Iterable[Any], context: Context) -> None:
        self.annotations = tuple(annotations)
        self.variants: list[Variant] = []
        self.context = context
        for annotation in self.annotations:
            self.variants += self._without_roots(annotation)
        self.origins = [variant.origin for variant in self.variants]
        self._present = [variant for variant in self.variants if variant.origin is not NoneType]
        is_bare = len(self._present) == 1 and not self._present[0].metadata
        self.own_type = self._present[0].origin if is_bare else None
        self.validators: dict[str, Any] = {}
        self._items: dict[int, Shape] = {}

    def _without_roots(self, annotation: Any) -> Iterator[Variant]:
        for variant in variants_of(annotation):
            if variant.derives_from("RootModel"):
                self.context = self.context.within(variant.origin)
                yield from self._without_roots(fields_of(variant)[0].annotation)
            else:
                yield variant

    @cached_property
    def is_model(self) -> bool:
        """Whether pydantic validates the value."""
        return self.context.config is not None or any(map(is_model, self.origins))

    @cached_property
    def is_untyped(self) -> bool:
        """Whether the value is passed on as it is stored. pydantic parses a ``Json`` field."""
        is_json = any(variant.has_marker("Json") for variant in self.variants)
        return is_json or Any in self.origins or object in self.origins

    @cached_property
    def is_text(self) -> bool:
        """Whether text is the only scalar, apart from None, that it takes."""
        scalars = [variant for variant in self._present if not variant.is_container]
        return bool(scalars) and all(variant.is_text for variant in scalars)

    @cached_property
    def takes_text(self) -> bool:
        """Whether one of its variants is stored as text of any form."""
        return any(variant.is_text or variant.is_a(bytes) for variant in self._present)

    @cached_property
    def is_collection(self) -> bool:
        return all(variant.is_collection for variant in self._present)

    @cached_property
    def containers(self) -> list[Variant]:
        return [variant for variant in self.variants if variant.is_container]

    @cached_property
    def sequences(self) -> list[Variant]:
        return [each for each in self.containers if each.is_collection and not each.is_a(Mapping)]

    @cached_property
    def mappings(self) -> list[Variant]:
        return [each for each in self.containers if each.is_collection and each.is_a(Mapping)]

    @cached_property
    def markers(self) -> list[Any]:
        """The ``Annotated`` metadata of all variants, also that within a pydantic ``Field``."""
        return [marker for variant in self.variants for marker in _markers_of(variant)]

    @cached_property
    def coerces_numbers(self) -> bool:
        """Whether pydantic would format a number for a text field, and so turn 1.10 into "1.1"."""
        if any(getattr(marker, "coerce_numbers_to_str", False) for marker in self.markers):
            return True
        return bool((self.context.config or {}).get("coerce_numbers_to_str"))

    @cached_property
    def is_strict(self) -> bool:
        """Whether it is a strict type of pydantic that must get the value as it is stored.

        One strict member makes a union strict, because it could accept a converted value.
        A mirror converts for a strict type too, because an env file has only text.
        """
        return self.context.is_one_key and any(map(self._is_strict, self._present))

    def _is_strict(self, variant: Variant) -> bool:
        """Return whether pydantic is strict. A field's own choice overrides that of its model."""
        choices = [
            self.context.is_strict,
            config_of(variant.origin).get("strict"),
            *(getattr(marker, "strict", None) for marker in _markers_of(variant)),
        ]
        return next((choice for choice in reversed(choices) if isinstance(choice, bool)), False)

    @cached_property
    def anything(self) -> Shape:
        """The shape of a member that the type does not describe."""
        return self if self.annotations == (Any,) else Shape([Any], self.context)

    @cached_property
    def form(self) -> Form | None:
        """The fields of an object, or None if it is read as a mapping."""
        classes = [variant for variant in self.containers if variant.has_fields]
        if self.is_untyped or self.mappings or not classes:
            return None
        return Form(classes, self.context)

    @cached_property
    def values(self) -> Shape:
        """The shape of a mapping's values."""
        if self.is_untyped or not self.mappings:
            return self.anything
        return Shape([(*each.arguments, Any, Any)[1] for each in self.mappings], self.context)

    @cached_property
    def _fixed_length(self) -> int:
        return max((len(variant.positions or ()) for variant in self.sequences), default=0)

    def item(self, index: int) -> Shape:
        """Return the shape of a list's item."""
        index = min(index, self._fixed_length)  # All further items are alike.
        if index not in self._items:
            found: list[Any] = []
            for variant in () if self.is_untyped else self.sequences:
                fixed = variant.positions
                found += (variant.arguments[:1] if fixed is None else fixed[index:][:1]) or [Any]
            self._items[index] = Shape(found, self.context) if found else self.anything
        return self._items[index]


def _markers_of(variant: Variant) -> Iterator[Any]:
    for marker in variant.metadata:
        yield marker
        yield from getattr(marker, "metadata", ())


class Form:
    """The fields of a class, or of all classes in a union.

    Attributes:
        fields: The fields by the names that keys can have.
        shapes: The shape of each of those, and of each field that also takes its exact own name.
        main_names: One name for each field.
        is_open: Whether the class expects other names too.
        without_init: The fields of a dataclass or an attrs class that have ``init=False``.
    """

    def __init__(self, classes: list[Variant], context: Context) -> None:
        self.classes = classes
        self.fields: dict[str, Field] = {}
        self.shapes: dict[str, Shape] = {}
        for variant in classes:
            self._add(variant, context.within(variant.origin))
        first_names = {field.attribute: field.name for field in reversed(self.fields.values())}
        self.main_names = set(first_names.values())
        extras = [config_of(variant.origin).get("extra") for variant in classes]
        self.is_open = not self.fields or "allow" in extras
        self.without_init = [name for name, field in self.fields.items() if not field.parameter]
        self._context = context

    def _add(self, variant: Variant, context: Context) -> None:
        in_pydantic = context.config is not None
        unset = getattr(variant.origin, "__dataclass_fields__", {}) if in_pydantic else {}
        for field in fields_of(variant):
            if field.attribute in unset and not unset[field.attribute].init:
                continue  # pydantic sets no field that has init=False.
            self.fields.setdefault(field.name, field)
            by_name = in_pydantic and context.is_lax
            for name in {field.name, field.attribute if by_name else field.name}:
                earlier = self.shapes.get(name) or Shape((), context)
                shared = context._replace(is_strict=True) if earlier.is_strict else context
                self.shapes[name] = Shape([*earlier.annotations, field.annotation], shared)

    @cached_property
    def output_names(self) -> dict[str, str]:
        """The fields by the aliases under which pydantic only writes them."""
        found = (output_names(variant.origin) for variant in self.classes)
        return {**names for names in found}

    @cached_property
    def alternatives(self) -> list[Form]:
        """The form of each class on its own."""
        return [Form([variant], self._context) for variant in self.classes]
