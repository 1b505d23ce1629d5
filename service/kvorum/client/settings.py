"""A pydantic-settings source. Importing this module requires that package.

While a mirror or ``import --type`` validates keys, the application's code can create sources. Each
takes the keys under validation from there, and reads any others from the cluster:

- A class that is being validated, and has no source for the validated prefix, gets the validated
  keys from its other sources, with a warning. So it can validate the keys of another environment.
- Until a started mirror has read its keys, it validates those of its cache file. The validated
  class then makes no request, which would delay the start during an outage: its other prefixes come
  from that file. If the file lacks them, there is no value yet. Other classes try the cluster
  first, because the application may keep their instances.
- Under ``import --type``, a source without a client reads from the cluster of that command.
"""

import threading
from contextlib import nullcontext
from typing import Any, NamedTuple

from pydantic_settings import BaseSettings, InitSettingsSource

from kvorum.client import Client
from kvorum.client.errors import ClientError, Unavailable
from kvorum.client.log import log
from kvorum.client.model import KeyValue
from kvorum.client.recipes import is_outage
from kvorum.client.request import to_text
from kvorum.client.typed_settings.fields import Fields, RangeReader, Validation, current_validation

_configuring = threading.RLock()


class KvorumSettingsSource(InitSettingsSource):
    """Settings from the keys below ``prefix``, read at one revision when the settings are created.

    The keys mean the same as in ``Client.mirror``. Those that match no field are ignored, unless
    the class has ``extra="allow"``. Without ``client``, a temporary one is created with
    ``Client.from_env()``. Raises ``ClientError`` if the keys cannot be read.

    While a mirror or ``kvorum import --type`` validates keys, the source supplies those instead of
    the stored ones. A second source, for another prefix, is read from the cluster at each
    validation, but is not watched. That read blocks an event loop. If it fails, the mirror keeps
    its value and retries, as in an outage. A ``cache_file`` also holds those keys.

    The class validates the complete settings once. The validators in a field's ``Annotated`` may
    also run beforehand, to choose between a stored number and its text. The source turns on the
    class's ``hide_input_in_errors``, so that pydantic's ``ValidationError`` prints no value.
    """

    def __init__(
        self, settings_cls: type[BaseSettings], prefix: str, client: Client | None = None
    ) -> None:
        source = _Source(settings_cls, Fields(to_text(prefix, "prefix")).prefix, client)
        _hide_input_in_errors(settings_cls)
        validation = current_validation()
        self._undecided: tuple[_Source, Validation] | None = None
        if validation is None:
            arguments = source.read_arguments()
        elif source.is_undecided(validation):
            self._undecided = source, validation
            arguments = {}
        else:
            arguments = source.arguments_in(validation)
        super().__init__(settings_cls, arguments)

    def __call__(self) -> dict[str, Any]:
        if self._undecided is not None:  # By now, the class has created all its sources.
            source, validation = self._undecided
            arguments = source.arguments_in(validation)
            self.init_kwargs = InitSettingsSource(self.settings_cls, arguments).init_kwargs
            self._undecided = None
        return super().__call__()


def _hide_input_in_errors(kind: type[BaseSettings]) -> None:
    """Turn that option of pydantic on, unless the class sets it. A source never sees the errors."""
    with _configuring:  # No other thread may validate while the class is rebuilt.
        if "hide_input_in_errors" not in kind.model_config:
            kind.model_config["hide_input_in_errors"] = True
            kind.model_rebuild(force=True)


class _Source(NamedTuple):
    """The keys that a class asks for."""

    kind: type[BaseSettings]
    prefix: str
    client: Client | None

    def read_arguments(self) -> dict[str, Any]:
        values, conflicts = Fields(self.prefix, self._read(self.client)).for_source(self.kind)
        for conflict in conflicts:
            log.warning("below %r, %s", self.prefix, conflict.text)
        return values

    def is_undecided(self, validation: Validation) -> bool:
        """Return whether the result depends on a later source for the validated prefix."""
        is_outside = not self.prefix.startswith(validation.fields.prefix)
        return self.kind is validation.kind and is_outside and not validation.has_own_source

    def arguments_in(self, validation: Validation) -> dict[str, Any]:
        if self.kind is validation.kind and self.prefix == validation.fields.prefix:
            validation.has_own_source = True
            return validation.arguments
        if self.is_undecided(validation):
            validation.unread_prefixes.add(self.prefix)
            return validation.arguments
        values, _conflicts = self._fields_in(validation).for_source(self.kind)
        return values

    def _fields_in(self, validation: Validation) -> Fields:
        if self.prefix.startswith(validation.fields.prefix):
            return validation.fields.below(self.prefix)
        return validation.fields.below(self.prefix, self._read_once(validation))

    def _read_once(self, validation: Validation) -> list[KeyValue]:
        request = (self.prefix, self.client)
        if request not in validation.reads:
            validation.reads[request] = self._read_or_recall(validation)
        read = validation.reads[request]
        if isinstance(read, ClientError):
            raise read
        return read

    def _read_or_recall(self, validation: Validation) -> list[KeyValue] | ClientError:
        cached = validation.cached or {}
        if validation.cached is not None and self.kind is validation.kind:
            unread = Unavailable(f"the keys below {self.prefix!r} have not been read yet")
            return cached.get(self.prefix, unread)
        try:
            return self._read(validation.fields.cluster if self.client is None else self.client)
        except ClientError as error:
            return cached.get(self.prefix, error) if is_outage(error) else error

    def _read(self, cluster: RangeReader | None) -> list[KeyValue]:
        with Client.from_env() if cluster is None else nullcontext(cluster) as reader:
            return list(reader.range(prefix=self.prefix))
