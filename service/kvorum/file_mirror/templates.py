"""A user's template: reading it, rendering it, and describing its failures.

Jinja2's messages can quote a value, so a problem names only a line and a kind of error.
"""

import re
from collections import Counter
from collections.abc import Collection
from pathlib import Path
from traceback import walk_tb
from typing import NamedTuple

import jinja2
from jinja2 import TemplateSyntaxError, UndefinedError
from jinja2.exceptions import SecurityError

from kvorum.bulk.formats.entries import SETTINGS_BYTES_MAX
from kvorum.bulk.settings_types.documents import Document, InvalidSettings
from kvorum.client.typed_settings.key_tree import KeyPath
from kvorum.file_mirror.containers import ContainerProbe
from kvorum.file_mirror.injection import SPECIAL, Probe, neutralized
from kvorum.file_mirror.template_language import Misuse, compiled, generate
from kvorum.schemas.verdicts import Remark
from kvorum.util.reporting import InvalidOption
from kvorum.util.saved_text import decoded, read_at_most
from kvorum.util.text import printable

TEMPLATE_BYTES_MAX = 1 << 20

_FRAME_NAME = "<template>"


class _Output(NamedTuple):
    text: str
    special: Counter[str]
    """The special characters of the printed values."""


class Template:
    """The template in a file. Raises ``InvalidOption`` if that is unreadable or invalid."""

    def __init__(self, path: Path) -> None:
        try:
            with path.open("rb") as file:
                self.text = decoded(read_at_most(file, TEMPLATE_BYTES_MAX))
            self._template = compiled(self.text)
            self._for_probes = compiled(self.text, on_quote=neutralized)
        except OSError as error:
            reason = error.strerror or str(error)
        except UnicodeDecodeError:
            reason = "it is not text in UTF-8 or UTF-16"
        except RecursionError, SyntaxError:  # Python's compiler limits nested blocks.
            reason = "it is nested too deeply"
        except TemplateSyntaxError as error:
            reason = f"line {error.lineno}: {error.message}"
        else:
            return
        raise InvalidOption(printable(f"cannot use the template {path}: {reason}"))

    def render(
        self, document: Document, registrations: Collection[KeyPath], *, probes: bool
    ) -> tuple[str, list[KeyPath]]:
        """Return the text and its unsafe registrations, or raise ``InvalidSettings``.

        Without ``probes``, all are unsafe that have a special character which was printed, and
        all objects and lists if one of them was printed.
        """
        output = self._output(self._template, document, document.settings)
        probe = Probe(document, registrations, set(output.special))
        unsafe = self._unsafe(document, probe) if probes and probe.suspects else probe.suspects
        if output.special and not unsafe:
            containers = ContainerProbe(document, registrations)
            unsafe = self._printed_containers(document, containers)
            if unsafe and not probes:
                unsafe = containers.suspects
        return output.text, unsafe

    def _printed_containers(self, document: Document, probe: ContainerProbe) -> list[KeyPath]:
        if not probe.suspects:
            return []
        return probe.culprits(self._output(self._for_probes, document, probe.settings()).text)

    def _unsafe(self, document: Document, probe: Probe) -> list[KeyPath]:
        try:
            marked = self._output(self._for_probes, document, probe.settings())
            if culprits := probe.culprits(marked.text):
                return culprits
            unmarked = self._output(self._for_probes, document, document.settings)
        except InvalidSettings:  # The template depends on those characters, so nothing is proven.
            return probe.suspects
        return [] if unmarked.special <= marked.special else probe.suspects

    def _output(self, template: jinja2.Template, document: Document, settings: object) -> _Output:
        parts = []
        characters = 0
        special = Counter[str]()

        def on_print(text: str) -> None:
            if found := SPECIAL.findall(text):
                special.update(found)

        try:
            for part in generate(template, settings, on_print):
                parts.append(part)
                if (characters := characters + len(part)) > SETTINGS_BYTES_MAX:
                    break  # The caller rejects a file of this size.
        except Exception as error:  # noqa: BLE001 - a template can raise anything
            text = f"{_place_of(error)} {self._reason(error)}"
            raise InvalidSettings([Remark(document.prefix, printable(text))]) from None
        return _Output("".join(parts), special)

    def _reason(self, error: Exception) -> str:
        if isinstance(error, Misuse):
            return str(error)
        if isinstance(error, SecurityError):
            return "does something that the sandbox forbids"
        if not isinstance(error, UndefinedError):
            return f"fails with {type(error).__name__}"
        # Unless the template spells it out, the name can come from a value.
        name = re.search(r"'([\w-]+)'( is undefined)?$", str(error))
        if name and re.search(rf"(?<![\w-]){name[1]}(?![\w-])", self.text):
            return f"needs {name[1]}, which does not exist"
        return "needs a key that does not exist"


def _place_of(error: Exception) -> str:
    frames = walk_tb(error.__traceback__)
    lines = [line for frame, line in frames if frame.f_code.co_filename == _FRAME_NAME]
    return f"line {lines[-1]} of the template" if lines else "the template"
