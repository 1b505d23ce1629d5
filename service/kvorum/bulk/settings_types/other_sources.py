"""Find the fields of a ``BaseSettings`` class that do not come from the keys under validation.

Importing this module requires pydantic-settings.
"""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from pydantic_settings import EnvSettingsSource, InitSettingsSource, SecretsSettingsSource

from kvorum.client.settings import KvorumSettingsSource
from kvorum.client.typed_settings.fields import Fields, Validation
from kvorum.client.typed_settings.type_hints import Field, fields_of, is_settings, variants_of

type _Path = tuple[str, ...]


class _Observed(BaseException):
    """Ends a constructor once it has read its sources, so that no validator runs."""


def fields_by_origin(fields: Fields, kind: Any, settings: object) -> dict[str, list[str]]:
    """Return the dotted names of the fields that each other source supplies, by its description.

    ``settings`` is the valid instance, if there is one. Its nested classes have sources too.
    """
    found: dict[str, list[str]] = {}
    values, _conflicts = fields.for_source(kind)
    for path, nested, given in _classes(kind, settings, values, ()):
        for origin, field in _supplied(fields, nested, given):
            found.setdefault(origin, []).append(".".join((*path, *field)))
    return {origin: list(dict.fromkeys(names)) for origin, names in found.items()}


def _classes(
    kind: Any, instance: object, given: Any, path: _Path
) -> Iterator[tuple[_Path, Any, dict[str, Any]]]:
    """Yield each ``BaseSettings`` class in an instance, with its path and its values from keys."""
    given = given if isinstance(given, dict) else {}
    if is_settings(kind):
        yield path, kind, given
    # A field is listed once for each alias. Prefer the name that the keys use.
    names: dict[str, str] = {}
    for field in _fields_of(kind):
        if field.name in given or field.attribute not in names:
            names[field.attribute] = field.name
    for attribute, name in names.items():
        member = getattr(instance, attribute, None)
        yield from _classes(type(member), member, given.get(name), (*path, attribute))


def _supplied(fields: Fields, kind: Any, given: dict[str, Any]) -> Iterator[tuple[str, _Path]]:
    """Yield the origin and the path of each field that another source wins."""
    taken: set[_Path] = set()
    for source, values in _read_sources(fields, kind, given):
        for path in _leaves(values, kind):
            if path not in taken and (origin := _origin(source)):
                yield origin, path
            taken.add(path)


def _read_sources(
    fields: Fields, kind: Any, given: dict[str, Any]
) -> list[tuple[object, dict[str, Any]]]:
    """Return the sources of a class with their values, in the order of their priority.

    pydantic-settings shows each source the values of the earlier ones. A subclass therefore adds
    a last source, which collects those values and then aborts the constructor.
    """
    read: list[tuple[object, dict[str, Any]]] = []
    sources: list[object] = []

    class Observer(InitSettingsSource):
        def __call__(self) -> dict[str, Any]:
            for source in sources:
                name = getattr(source, "__name__", type(source).__name__)
                read.append((source, self.settings_sources_data[name]))
            raise _Observed

    class Observing(kind):  # type: ignore[misc]  # it is the application's class
        @classmethod
        def settings_customise_sources(cls, settings_cls: Any, **defaults: Any) -> Any:
            sources[:] = super().settings_customise_sources(settings_cls, **defaults)
            return *sources, Observer(settings_cls, {})

    validation = Validation(fields, Observing)
    with suppress(_Observed), validation.running():
        validation.construct(given)
    return read


def _fields_of(annotation: Any) -> list[Field]:
    return [field for variant in variants_of(annotation) for field in fields_of(variant)]


def _origin(source: object) -> str | None:
    """Describe a source, or return None if it supplies the keys."""
    if type(source) is InitSettingsSource or isinstance(source, KvorumSettingsSource):
        return None
    if isinstance(source, SecretsSettingsSource):
        return "the secrets directory"
    if isinstance(source, EnvSettingsSource):
        return "the environment"
    name: str = getattr(source, "__name__", type(source).__name__)
    return name


def _leaves(values: dict[str, Any], annotation: Any) -> Iterator[_Path]:
    """Yield the paths of the innermost fields that have values. A mapping is one field."""
    fields = {
        name.lower(): field
        for field in _fields_of(annotation)
        for name in (field.attribute, field.name)
    }
    for name, value in values.items():
        if (field := fields.get(str(name).lower())) is not None:
            inner = list(_leaves(value, field.annotation)) if isinstance(value, dict) else []
            yield from ((field.attribute, *path) for path in inner or [()])
