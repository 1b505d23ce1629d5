"""Turning keys into the content of the file, in a format or with a template. No I/O."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple

from kvorum.bulk.formats.entries import SETTINGS_BYTES_MAX
from kvorum.bulk.formats.writers import env_line, env_warning
from kvorum.bulk.settings_types.documents import (
    Document,
    InvalidSettings,
    is_registration,
    json_text,
)
from kvorum.client.model import KeyValue
from kvorum.client.typed_settings.key_tree import KeyPath
from kvorum.schemas.verdicts import Remark
from kvorum.util.cpu_limit import VALIDATION_CPU_S, cpu_limit
from kvorum.util.sizes import size_text
from kvorum.util.text import printable
lazy from kvorum.bulk.formats.yaml_export import yaml_of_json

if TYPE_CHECKING:  # A dataclass reads its annotations, which would load lazy imports.
    from kvorum.bulk.settings_types.json_schema import Schema
    from kvorum.file_mirror.templates import Template

FORMATS = ("json", "yaml", "env")
_PROBES_MAX = 3
"""Leaving one registration out can make a template print the next, so the search needs an end."""
_UNSAFE = "the template prints its semicolon, brace, quote or backslash without tojson or safe"


class Rendered(NamedTuple):
    content: bytes
    warnings: list[Remark]


@dataclass(frozen=True)
class Renderer:
    """How the keys below ``prefix`` become a file. ``form`` is a template or one of the formats."""

    prefix: str
    form: Template | str
    schema: Schema | None = None
    allows_empty: bool = False

    def render(self, items: Iterable[KeyValue]) -> Rendered:
        """Return the file's content, or raise ``InvalidSettings``.

        A schema or a template can also raise ``TookTooLong``, and a schema ``CannotCheck``.
        """
        if not isinstance(self.form, str):
            return self._from_template(self.form, list(items))
        warnings: list[Remark] = []
        text = _formatted(self._document(list(items)), self.form, warnings)
        return Rendered(self._encoded(text), warnings)

    def _from_template(self, template: Template, items: list[KeyValue]) -> Rendered:
        """Render the keys without the registrations that the template would print unsafely."""
        warnings: list[Remark] = []
        probes_left = _PROBES_MAX
        while True:
            document = self._document(items)
            registered = {self._path_of(item): item.key for item in items if is_registration(item)}
            paths = [path for path in registered if path in document.paths]
            with cpu_limit(VALIDATION_CPU_S):
                text, unsafe = template.render(document, paths, probes=probes_left > 0)
            if not unsafe:
                return Rendered(self._encoded(text), warnings)
            probes_left -= 1
            keys = {registered[path] for path in unsafe}
            warnings += [left_out(self.prefix, key, _UNSAFE) for key in sorted(keys)]
            items = [item for item in items if item.key not in keys]

    def _path_of(self, item: KeyValue) -> KeyPath:
        return tuple(item.key.removeprefix(self.prefix).split("/"))

    def _document(self, items: list[KeyValue]) -> Document:
        document = Document(self.prefix, items)
        if not (document.paths or self.allows_empty):
            text = "has no valid keys, and the mirror has no --allow-empty"
            raise InvalidSettings([document.remark((), text)])
        if self.schema is not None:
            self.schema.validate(document)
        return document

    def _encoded(self, text: str) -> bytes:
        try:
            content = text.encode()
        except UnicodeEncodeError:  # A template can compute half of a surrogate pair.
            raise InvalidSettings([Remark(self.prefix, "the file would not be UTF-8")]) from None
        if len(content) > SETTINGS_BYTES_MAX:
            problem = f"the file would exceed {size_text(SETTINGS_BYTES_MAX)}"
            raise InvalidSettings([Remark(self.prefix, problem)])
        return content


def left_out(prefix: str, key: str, reason: str) -> Remark:
    """Return the warning about a registration that the file lacks."""
    name = printable(key.removeprefix(prefix))
    return Remark(key, f"the registration {name} is left out: {reason}")


def _formatted(document: Document, form: str, warnings: list[Remark]) -> str:
    if form == "json":
        return json_text(document.settings, indent=2) + "\n"
    return _yaml_text(document) if form == "yaml" else _env_text(document, warnings)


def _yaml_text(document: Document) -> str:
    try:
        return yaml_of_json(json_text(document.settings))
    except ValueError as error:
        text = f"has a value that cannot be written as YAML ({error})"
        raise InvalidSettings([document.remark((), text)]) from None


def _env_text(document: Document, warnings: list[Remark]) -> str:
    lines = []
    problems = []
    for name, value in document.leaves():
        item = KeyValue(name, json_text(value).encode(), 0, 0, 0)
        try:
            lines.append(env_line(item))
        except ValueError as error:
            problems.append(document.remark((name,), f"cannot be in an env file ({error})"))
        else:
            if warning := env_warning(item):
                warnings.append(document.remark((name,), warning))
    if problems:
        raise InvalidSettings(problems)
    return "".join(lines)
