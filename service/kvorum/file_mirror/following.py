"""The client's mirror for a file: its validator, its record, and the keys that the file gets."""

import re
from collections.abc import Mapping
from itertools import filterfalse
from typing import Protocol, override

from kvorum.bulk.settings_types.documents import is_registration
from kvorum.client.mirrors.mirror_cache import SavedKeys
from kvorum.client.mirrors.mirror_record import MirrorRecord
from kvorum.client.mirrors.validator import Result, Validator
from kvorum.client.model import KeyValue
from kvorum.client.tool_client import ToolClient
from kvorum.client.tool_mirror import Listener, ToolMirror
from kvorum.client.typed_settings.fields import KeysByPrefix
from kvorum.file_mirror.definition import Definition
from kvorum.file_mirror.validation import Judge
from kvorum.schemas.checks import QUICK_S
from kvorum.schemas.verdicts import FILE_APPLICATION, FILE_RELEASE


class Validate(Protocol):
    """Puts keys to the judge, in a thread that can use it."""

    def __call__(self, items: list[KeyValue], *, is_question: bool) -> Result[bytes]: ...


class FileValidator(Validator[bytes]):
    """Some keys, whose value is the file's content."""

    def __init__(self, judge: Judge, validate: Validate, items: Mapping[str, KeyValue]) -> None:
        self._judge = judge
        self._validate = validate
        self._items = dict(items)

    @override
    def copy(self) -> FileValidator:
        return FileValidator(self._judge, self._validate, self._items)

    @override
    def update(self, changes: Mapping[str, KeyValue | None]) -> None:
        for key, item in changes.items():
            if item is None:
                self._items.pop(key, None)
            else:
                self._items[key] = item

    @override
    def validate(
        self, *, is_question: bool = False, cached: KeysByPrefix | None = None
    ) -> Result[bytes]:
        return self._validate(list(self._items.values()), is_question=is_question)

    @property
    @override
    def check_s(self) -> float:
        # A command can be slow at any time, so a writer must always learn that it has started.
        return max(self._judge.check_s, QUICK_S if self._judge.has_check else 0)


def mirror_for(
    client: ToolClient, definition: Definition, validate: Validate, listener: Listener[bytes]
) -> ToolMirror[bytes]:
    """Return a mirror that has not started. It can refuse writes only if it has a type name.

    Its record is named after the user, who has a permission for no other. Asking for that user can
    raise ``ClientError``.
    """
    user, record = "", None
    if definition.type_name:
        user = client.users.me().user
        application = re.sub(r"[^\w.-]", "_", user) or FILE_APPLICATION
        record = MirrorRecord(definition.prefix, (application, FILE_RELEASE), definition.type_name)
    validator = FileValidator(definition.judge, validate, {})
    file = str(definition.target.path)
    return ToolMirror(
        client, definition.prefix, validator, listener, file=file, record=record, user=user
    )


def have_same_registrations(one: SavedKeys, other: SavedKeys) -> bool:
    first, second = (set(filter(is_registration, keys.items)) for keys in (one, other))
    return first == second


def with_registrations(settings: SavedKeys, newest: SavedKeys) -> list[KeyValue]:
    """Return the settings of some valid keys, and the newest registrations."""
    return [*filterfalse(is_registration, settings.items), *filter(is_registration, newest.items)]
