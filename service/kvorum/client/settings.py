"""A pydantic-settings source. Importing this module requires that package."""

import logging
from contextlib import nullcontext
from typing import Any

from pydantic_settings import BaseSettings, InitSettingsSource

from kvorum.client import Client
from kvorum.client.fields import Fields, Validation, current_validation
from kvorum.client.type_checks import type_check_of
from kvorum.client.validation import as_arguments

_log = logging.getLogger("kvorum.client")


class KvorumSettingsSource(InitSettingsSource):
    """Settings from the keys below ``prefix``, read at one revision when the settings are created.

    The keys mean the same as in ``Client.mirror``. Those that match no field are ignored, unless
    the class has ``extra="allow"``. Without ``client``, a temporary one is created with
    ``Client.from_env()``. Raises ``ClientError`` if the keys cannot be read.

    While a mirror or ``kvorum import --type`` validates the class, the source supplies the keys
    under validation, and does not contact the cluster.
    """

    def __init__(
        self, settings_cls: type[BaseSettings], prefix: str, client: Client | None = None
    ) -> None:
        fields = Fields(prefix)
        if (validation := current_validation()) is not None:
            arguments = _under_validation(validation, settings_cls, fields.prefix)
        else:
            with Client.from_env() if client is None else nullcontext(client) as reader:
                for item in reader.range(prefix=fields.prefix):
                    fields.set(item.key, item)
            values, conflicts = fields.matched(settings_cls)
            for conflict in conflicts:
                _log.warning("below %r, %s", fields.prefix, conflict.text)
            arguments = as_arguments(values, type_check_of(settings_cls))
        super().__init__(settings_cls, arguments)


def _under_validation(validation: Validation, kind: type, prefix: str) -> dict[str, Any]:
    """Return the arguments of a source from the keys under validation.

    A source for one of their folders, or for a nested class, gets the keys below its own prefix.
    Any other gets them all, so that a class can validate the keys of another environment.
    """
    validated = validation.fields.prefix
    if not prefix.startswith(validated):
        validation.unread_prefixes.add(prefix)
    is_folder = prefix.startswith(validated) and prefix != validated
    if kind is validation.kind and not is_folder:
        validation.has_source = True
        return validation.arguments
    values, _conflicts = validation.fields.below(prefix).matched(kind)
    return as_arguments(values, type_check_of(kind))
