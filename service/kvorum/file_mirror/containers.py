"""Finding the registrations that a template prints as an object or a list. No I/O.

A backend chooses the type of its value, and makes a folder with a slash in its name. So
``server {{ host }};`` can print braces and quotes although no text has one. Like the special
characters of :mod:`kvorum.file_mirror.injection`, those need ``tojson`` or ``safe``. The exception
is a list of plain words, such as addresses, whose quotes cannot start another value.

The template runs on a copy of the settings. Its objects, and the other texts in its lists, are
equal to the originals, but show their registration's mark when they are printed in a container.
"""

import re
from collections import defaultdict
from collections.abc import Collection

from kvorum.bulk.settings_types.documents import Document
from kvorum.client.typed_settings.key_tree import KeyPath
from kvorum.file_mirror.injection import marked_paths, marks_for

_PLAIN_WORD = re.compile(r"[\w.:/@=+%\[\]-]*")


class _Marked:
    """Shows its marks in Python's notation, which filters such as ``lower`` print."""

    marks = ""

    def __repr__(self) -> str:
        return self.marks + super().__repr__() + self.marks


class _Object(_Marked, dict[str, object]):
    pass


class _ListedText(_Marked, str):
    __slots__ = ()


def marks_within(value: object) -> str:
    """Return the marks that a value shows if it is printed as JSON. Only a probe has any."""
    marks = value.marks if isinstance(value, _Marked) else ""
    if isinstance(value, dict):
        return marks + "".join(map(marks_within, value.values()))
    return "".join(map(marks_within, value)) if isinstance(value, list | tuple) else marks


class ContainerProbe:
    """Marks the objects and lists that ``registrations`` add to a document."""

    def __init__(self, document: Document, registrations: Collection[KeyPath]) -> None:
        self._document = document
        self.suspects = [
            path
            for path in registrations
            if len(path) > 1 or isinstance(document.paths[path].plain, dict | list)
        ]
        self._settings = document.paths.keys() - registrations
        self._marks: dict[KeyPath, str] = {}
        self._folder_marks = defaultdict[KeyPath, str](str)

    def settings(self) -> object:
        """Return the marked copy of the document's settings."""
        self._marks = marks_for(self._document, self.suspects)
        shared = {path[: depth + 1] for path in self._settings for depth in range(len(path))}
        for path, mark in self._marks.items():
            for folder in {path[:depth] for depth in range(1, len(path))} - shared:
                self._folder_marks[folder] += mark
        return self._marked(self._document.settings, (), "")

    def _marked(self, value: object, path: KeyPath, mark: str) -> object:
        """Copy the value at ``path``. ``mark`` belongs to the registration that contains it."""
        if isinstance(value, list):
            return [self._listed(member, (*path, ""), mark) for member in value]
        if not isinstance(value, dict):
            return value
        copy = _Object()
        copy.marks = mark or self._folder_marks.get(path, "")
        for name, member in value.items():
            inner = (*path, name)
            inner_mark = self._marks.get(inner, "") if inner in self._document.paths else mark
            copy[name] = self._marked(member, inner, inner_mark)
        return copy

    def _listed(self, member: object, path: KeyPath, mark: str) -> object:
        if not isinstance(member, str) or _PLAIN_WORD.fullmatch(member):
            return self._marked(member, path, mark)
        text = _ListedText(member)
        text.marks = mark
        return text

    def culprits(self, output: str) -> list[KeyPath]:
        """Return the suspects whose marks are in the output for :meth:`settings`."""
        return marked_paths(self._marks, output)
