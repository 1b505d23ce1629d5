"""Updating the file once, as an init container does."""

import logging
from http import HTTPStatus

from kvorum.client.errors import ClientError, UnexpectedAnswer
from kvorum.client.mirrors.validator import Result, Valid
from kvorum.client.model import KeyValue
from kvorum.client.tool_client import ToolClient, is_mistake
from kvorum.client.tool_mirror import Listener
from kvorum.client.wire.retry import Cause, causes_of
from kvorum.file_mirror.definition import Definition
from kvorum.file_mirror.following import have_same_registrations, mirror_for, with_registrations
from kvorum.file_mirror.reloading import reload
from kvorum.util.reporting import ToolError
from kvorum.util.text import printable

_WRONG_ENDPOINT = frozenset((Cause.OTHER_PROTOCOL, Cause.UNKNOWN_CA, Cause.WRONG_CERTIFICATE))

_log = logging.getLogger("kvorum.mirror")


def run_once(client: ToolClient, definition: Definition) -> None:
    """Update the file and reload. During an outage, an earlier file counts as updated."""
    target = definition.target
    try:
        content = _read_content(client, definition)
    except ClientError as error:
        if not (_is_outage(error) and _has_settings(definition)):
            raise
        _log.warning("keeping %s as it is: %s", target.name, printable(str(error)))
    else:
        try:
            if not target.has(content):
                target.replace(content, needs_reload=definition.reload is not None)
                _log.info("wrote %s", target.name)
        except OSError as error:
            raise ToolError(f"cannot write {target.name}: {error.strerror}") from error
    if definition.reload is not None and target.is_reload_owed:
        if problem := reload(definition.reload, target, lambda: False).problem:
            raise ToolError(f"the reload {problem}", hint="The next run will repeat it.")
        target.reloaded()


def _is_outage(error: ClientError) -> bool:
    """Return False if the endpoints are wrong, which would keep an old file forever."""
    if isinstance(error, UnexpectedAnswer):
        return error.status is not None and error.status >= HTTPStatus.INTERNAL_SERVER_ERROR
    causes = set(causes_of(error).values())
    are_all_wrong = causes and causes <= _WRONG_ENDPOINT
    return not (are_all_wrong or is_mistake(error))


def _has_settings(definition: Definition) -> bool:
    target = definition.target
    return target.path.exists() and (definition.allows_empty or not target.is_blank)


def _read_content(client: ToolClient, definition: Definition) -> bytes:
    judge = definition.judge

    def validate(items: list[KeyValue], *, is_question: bool = False) -> Result[bytes]:
        return judge.answer(items) if is_question else judge.validate(items, is_final=True)

    mirror = mirror_for(client, definition, validate, Listener())
    newest, _result, accepted = mirror.read_once()
    if accepted is None:
        raise ToolError(f"{definition.target.name} was not written: {mirror.error}")
    if not have_same_registrations(accepted.keys, newest):
        result = validate(with_registrations(accepted.keys, newest))
        if isinstance(result, Valid):
            return result.value
    return accepted.result.value
