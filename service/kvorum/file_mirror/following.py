"""Following a prefix with the client's mirror, and a validator for files in place of a type."""

import re
from collections.abc import Callable, Mapping
from threading import Timer
from typing import NamedTuple, override

from kvorum.client import tool_mirror
from kvorum.client.errors import ClientError, TypeMismatch
from kvorum.client.mirrors import validator
from kvorum.client.mirrors.mirror_cache import SavedKeys
from kvorum.client.mirrors.mirror_record import MirrorRecord
from kvorum.client.mirrors.mirror_state import Validated
from kvorum.client.model import Change, KeyValue
from kvorum.client.recipes import Retries
from kvorum.client.tool_client import ToolClient, is_mistake
from kvorum.client.typed_settings.fields import Checked, KeysByPrefix
from kvorum.file_mirror.reloading import retry_delay_s

RELEASE = "mirror"
ANONYMOUS = "kvorum"
"""The application's name if the client has no user."""

type Validate = Callable[[list[KeyValue]], Checked]


class Valid(NamedTuple):
    """Valid keys, and the file's content for them."""

    keys: SavedKeys
    content: bytes
    is_complete: bool
    """Whether no registration was left out."""


class Progress(NamedTuple):
    """The keys that were validated last, and the last valid ones."""

    newest: SavedKeys
    valid: Valid | None


class Listener:
    """Receives the mirror's events from its threads, and by default ignores them."""

    def arrived(self, change: Change) -> None:
        """Note a change that has not been validated yet."""

    def interrupted(self) -> None:
        """Note that the mirror reads all keys, and may have missed changes."""

    def validated(self, progress: Progress) -> None:
        """Note the result of a validation."""

    def can_check(self) -> bool:
        """Return whether the newest keys, which could not be checked, now can be."""
        return True

    def failed(self, error: ClientError) -> None:
        """Note that the first read has failed, and that no retry will help."""


def is_unchecked(checked: Checked) -> bool:
    """Return whether a validation could neither accept nor reject the keys."""
    return checked.error is not None and not checked.problems


class _Keys(validator.Validator[bytes]):
    def __init__(self, validate: Validate, items: dict[str, KeyValue]) -> None:
        self._validate = validate
        self._items = items

    @override
    def updated(self, changes: Mapping[str, KeyValue | None]) -> _Keys:
        merged = {**self._items, **changes}
        return _Keys(self._validate, {key: item for key, item in merged.items() if item})

    @override
    def validate(
        self, *, is_question: bool = False, cached: KeysByPrefix | None = None
    ) -> validator.Result[bytes]:
        if is_question:
            return validator.Unchecked("it checks only stored settings")
        checked = self._validate(list(self._items.values()))
        if checked.error is None:
            return validator.Valid(checked.value, checked.warnings)
        if checked.problems:
            return validator.Invalid(checked.error, checked.problems, checked.warnings)
        return validator.Unchecked(checked.error.detail)

    @property
    @override
    def check_s(self) -> float:
        return 0.0


class FileMirror(tool_mirror.Listener[bytes]):
    """A mirror whose value is a file's content. Without a ``type_name``, it keeps no record."""

    def __init__(
        self,
        client: ToolClient,
        prefix: str,
        validate: Validate,
        type_name: str,
        listener: Listener,
    ) -> None:
        self._client = client
        self._prefix = prefix
        self._validate = validate
        self._type_name = type_name
        self._listener = listener
        self._mirror: tool_mirror.ToolMirror[bytes] | None = None
        self._last: Validated[bytes] | None = None
        self._valid: Valid | None = None
        self._retry: Timer | None = None
        self._failures = 0

    @property
    def error(self) -> TypeMismatch | None:
        return None if self._mirror is None else self._mirror.error

    def start(self) -> None:
        retries = Retries(f"the mirror of {self._prefix!r} is disconnected")
        while self._mirror is None:
            try:
                self._create().launch()
            except ClientError as error:
                if is_mistake(error):
                    raise
                self._client.executor.pause(retries.delay_s(error))

    def close(self) -> None:
        mirror, self._mirror = self._mirror, None
        if mirror is not None:
            mirror.close()

    def keep(self, keys: SavedKeys) -> None:
        """Make these keys the copy from which new instances can start."""
        if self._mirror is not None:
            self._mirror.keep(keys)

    def read_once(self) -> Progress:
        """Validate the keys in this thread, and leave a copy but no verdict."""
        return self._progress_of(self._create().read_once())

    def _create(self) -> tool_mirror.ToolMirror[bytes]:
        """Name the record after the user, who has a permission for no other."""
        user, record = "", None
        if self._type_name:
            user = self._client.users.me().user
            application = re.sub(r"[^\w.-]", "_", user) or ANONYMOUS
            record = MirrorRecord(self._prefix, (application, RELEASE), self._type_name)
        keys = _Keys(self._validate, {})
        self._mirror = tool_mirror.ToolMirror(
            self._client, self._prefix, keys, self, record=record, user=user
        )
        return self._mirror

    def _progress_of(self, validated: Validated[bytes]) -> Progress:
        accepted = validated.accepted
        if accepted is not None and (self._valid is None or self._valid.keys is not accepted.keys):
            result = accepted.result
            self._valid = Valid(accepted.keys, result.value, is_complete=not result.warnings)
        return Progress(validated.newest, self._valid)

    @override
    def arrived(self, change: Change) -> None:
        self._listener.arrived(change)

    @override
    def interrupted(self) -> None:
        self._listener.interrupted()

    @override
    def failed(self, error: ClientError) -> None:
        if self._last is None and is_mistake(error):
            self._listener.failed(error)

    @override
    def validated(self, validated: Validated[bytes]) -> None:
        self._last = validated
        self._listener.validated(self._progress_of(validated))
        if not self._needs_retry:
            self._failures = 0
        elif self._retry is None:
            self._retry_later()

    @property
    def _needs_retry(self) -> bool:
        last = self._last
        return last is None or last.accepted is None or isinstance(last.result, validator.Unchecked)

    def _retry_later(self) -> None:
        self._failures += 1
        retry = self._retry = Timer(retry_delay_s(self._failures), self._read_again)
        retry.daemon = True
        retry.start()

    def _read_again(self) -> None:
        """Read only once the check works, because no change can interrupt a read."""
        if (mirror := self._mirror) is None:
            return
        if self._valid is not None and self._needs_retry and not self._listener.can_check():
            self._retry_later()
            return
        self._retry = None
        if self._needs_retry:
            mirror.read_again()
