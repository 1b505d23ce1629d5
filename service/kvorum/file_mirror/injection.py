"""Finding the registrations that could add a directive to a file. No I/O.

Any backend can register any text. In most configuration languages, ``;``, a brace, a quote or a
backslash ends a value, so a template may print those of a registration only through ``tojson`` or
``safe``. Settings have no such rule.

A template can slice, join and convert a text before it prints it, so the text cannot carry a label.
Instead, the template runs a second time, on a *probe*: a copy of the settings in which the special
characters of each registration are replaced by a mark of its own. Both filters remove marks, so a
mark in the output identifies a registration that was printed without them.

Marks can change what the template selects, for example the first of some sorted names. So if the
probe has no marks in its output, but prints fewer special characters, all suspects are left out.

Only characters that the first run has printed are replaced. So a template can still split a text at
``;``, and the usual one needs no second run.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from itertools import chain, repeat

from kvorum.bulk.settings_types.documents import Document, json_text
from kvorum.client.typed_settings.key_tree import KeyPath

SPECIAL = re.compile("[;{}\"'`\\\\]")
_MARKS = range(0xF0000, 0x110000)  # Unicode's planes for private use
_MARK = re.compile(f"[{chr(_MARKS[0])}-{chr(_MARKS[-1])}]")


def neutralized(text: str) -> str:
    """Return what ``tojson`` and ``safe`` print in a probe."""
    return SPECIAL.sub("_", _MARK.sub("_", text))


def marks_for(document: Document, paths: Iterable[KeyPath]) -> dict[KeyPath, str]:
    """Give each path a character that the document does not contain."""
    taken = set(_MARK.findall(json_text(document.settings)))
    # Marks repeat only if too few are unused. That can add culprits, but hides none.
    unused = (mark for mark in map(chr, _MARKS) if mark not in taken)
    return dict(zip(paths, chain(unused, repeat(chr(_MARKS[0]))), strict=False))


def marked_paths(marks: Mapping[KeyPath, str], output: str) -> list[KeyPath]:
    found = set(_MARK.findall(output))
    return [path for path, mark in marks.items() if mark in found]


class Probe:
    """Marks the ``printed`` special characters in the names and values of ``registrations``."""

    def __init__(
        self, document: Document, registrations: Iterable[KeyPath], printed: set[str]
    ) -> None:
        self._document = document
        self._printed = printed
        self.suspects = [path for path in registrations if self._is_suspect(path)]
        self._marks: dict[KeyPath, str] = {}
        self._name_marks: dict[KeyPath, str] = {}

    def _is_suspect(self, path: KeyPath) -> bool:
        texts = (*path, *_texts(self._document.paths[path].plain))
        return not all(map(self._printed.isdisjoint, texts))

    def settings(self) -> object:
        """Return the marked copy of the document's settings."""
        self._marks = marks_for(self._document, self.suspects)
        for path, mark in self._marks.items():
            self._name_marks |= {path[: depth + 1]: mark for depth in range(len(path))}
        return self._marked(self._document.settings, (), "")

    def _marked(self, value: object, path: KeyPath, mark: str) -> object:
        """Copy the value at ``path``. ``mark`` belongs to the registration that contains it."""
        if isinstance(value, str):
            return self._marked_text(value, mark)
        if isinstance(value, list):
            return [self._marked(member, (*path, ""), mark) for member in value]
        if not isinstance(value, dict):
            return value
        copy = {}
        for name, member in value.items():
            inner = (*path, name)
            inner_mark = self._marks.get(inner, "") if inner in self._document.paths else mark
            marked_name = self._marked_text(name, self._name_marks.get(inner, inner_mark))
            copy[marked_name] = self._marked(member, inner, inner_mark)
        return copy

    def _marked_text(self, text: str, mark: str) -> str:
        return text.translate(dict.fromkeys(map(ord, self._printed), mark)) if mark else text

    def culprits(self, output: str) -> list[KeyPath]:
        """Return the suspects whose marks are in the output for :meth:`settings`."""
        return marked_paths(self._marks, output)


def _texts(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list):
        for member in (*value, *value.values()) if isinstance(value, dict) else value:
            yield from _texts(member)
