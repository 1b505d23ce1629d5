"""Turning keys into the content of the file, in a format or with a template. No I/O."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from kvorum.bulk.formats.entries import SETTINGS_BYTES_MAX
from kvorum.bulk.formats.writers import env_line
from kvorum.bulk.settings_types.documents import Document, InvalidSettings, json_text
from kvorum.client.model import KeyValue
from kvorum.schemas.verdicts import Remark
from kvorum.util.sizes import size_text
lazy from kvorum.bulk.formats.yaml_export import yaml_of_json

if TYPE_CHECKING:  # A dataclass reads its annotations, which would load lazy imports.
    from kvorum.bulk.settings_types.json_schema import Schema
    from kvorum.file_mirror.templates import Template

FORMATS = ("json", "yaml", "env")


@dataclass(frozen=True)
class Renderer:
    """How the keys below ``prefix`` become a file. ``form`` is a template or one of the formats."""

    prefix: str
    form: Template | str
    schema: Schema | None = None
    allows_empty: bool = False

    def render(self, items: Iterable[KeyValue]) -> bytes:
        """Return the file's content, or raise ``InvalidSettings``."""
        document = Document(self.prefix, items)
        if not (document.paths or self.allows_empty):
            text = "has no valid keys, and the mirror has no --allow-empty"
            raise InvalidSettings([document.remark((), text)])
        if self.schema is not None:
            self.schema.validate(document)
        content = self._text(document).encode()
        if len(content) > SETTINGS_BYTES_MAX:
            text = f"the file would exceed {size_text(SETTINGS_BYTES_MAX)}"
            raise InvalidSettings([Remark(self.prefix, text)])
        return content

    def _text(self, document: Document) -> str:
        if not isinstance(self.form, str):
            return self.form.render(document)
        if self.form == "json":
            return json_text(document.settings, indent=2) + "\n"
        return _yaml_text(document) if self.form == "yaml" else _env_text(document)


def _yaml_text(document: Document) -> str:
    try:
        return yaml_of_json(json_text(document.settings))
    except ValueError as error:
        text = f"has a value that cannot be written as YAML ({error})"
        raise InvalidSettings([document.remark((), text)]) from None


def _env_text(document: Document) -> str:
    lines = []
    problems = []
    for name, value in document.leaves():
        try:
            lines.append(env_line(KeyValue(name, json_text(value).encode(), 0, 0, 0)))
        except ValueError as error:
            problems.append(document.remark((name,), f"cannot be in an env file ({error})"))
    if problems:
        raise InvalidSettings(problems)
    return "".join(lines)
