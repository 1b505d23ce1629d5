"""A pydantic-settings source. Importing this module requires that package.

While a mirror or ``import --type`` validates keys, the application's code can create sources. Each
takes the keys under validation from there, and reads any others from the cluster:

- A class that is being validated, and has no source for the validated prefix, gets the validated
  keys from its other sources, with a warning. So it can validate the keys of another environment.
- Until a started mirror has read its keys, it validates a cache file or the defaults. The validated
  class then makes no request, which would delay the start during an outage: its other prefixes come
  from the cache file. If the file lacks them, there is no value yet, unless its keys leave nothing
  to default or to merge. Other classes try the cluster first, because the application may keep
  their instances.
- Under ``import --type``, a source without a client reads from the cluster of that command.
- The keys are unknown while the defaults are validated, so a class that is no part of the validated
  type reads all its keys from the cluster.

These rules are frozen: programs depend on them, so they are neither changed nor extended.
"""

import logging
from contextlib import nullcontext
from typing import Any, NamedTuple

from pydantic_settings import BaseSettings, InitSettingsSource

from kvorum.client import Client
from kvorum.client.errors import ClientError, Unavailable
from kvorum.client.model import KeyValue
from kvorum.client.recipes import is_outage
from kvorum.client.typed_settings import exact_json
from kvorum.client.typed_settings.fields import Cluster, Fields, Validation, current_validation
from kvorum.client.typed_settings.text_fallback import offer_text
from kvorum.client.typed_settings.type_checks import type_check_of
from kvorum.client.typed_settings.type_hints import fields_of, is_part_of
from kvorum.client.typed_settings.validation import fitted_to_types

_log = logging.getLogger("kvorum.client")


class KvorumSettingsSource(InitSettingsSource):
    """Settings from the keys below ``prefix``, read at one revision when the settings are created.

    The keys mean the same as in ``Client.mirror``. Those that match no field are ignored, unless
    the class has ``extra="allow"``. Without ``client``, a temporary one is created with
    ``Client.from_env()``. Raises ``ClientError`` if the keys cannot be read.

    While a mirror or ``kvorum import --type`` validates keys, the source supplies those instead of
    the stored ones. A second source, for another prefix, is read from the cluster at each
    validation, but is not watched. That read blocks an event loop. If it fails, the mirror keeps
    its value and retries, as in an outage. A ``cache_file`` also holds those keys.

    Model validators run once, on the complete settings. So do the validators of a field that
    accepts its stored value. If a ``before`` validator raises on a number or boolean, that whole
    field, which may be a nested model, is validated again with the text. That takes an
    ``AttributeError``, a ``TypeError``, or a validator that converts the text. Otherwise the error
    is a rejection.
    """

    def __init__(
        self, settings_cls: type[BaseSettings], prefix: str, client: Client | None = None
    ) -> None:
        source = _Source(settings_cls, Fields(prefix).prefix, client)
        validation = current_validation()
        self._kvorum_prefix = source.prefix
        self._undecided: tuple[_Source, Validation] | None = None
        if validation is None:
            self._exact_values = source.read_arguments()
        elif source.is_undecided(validation):
            self._undecided = source, validation
            self._exact_values = validation.arguments
        else:
            self._exact_values = source.arguments_in(validation)
        super().__init__(settings_cls, exact_json.plain(self._exact_values))

    def __call__(self) -> dict[str, Any]:
        if self._undecided is not None:  # By now, the class has created all its sources.
            source, validation = self._undecided
            self._exact_values = source.arguments_in(validation)
            arguments = exact_json.plain(self._exact_values)
            self.init_kwargs = InitSettingsSource(self.settings_cls, arguments).init_kwargs
            self._undecided = None
        validation_now = current_validation()
        # A mirror tries the text of its own keys itself.
        if validation_now is None or self._exact_values is not validation_now.arguments:
            offer_text(self.settings_cls, self._kvorum_prefix, self._exact_values)
        elif validation_now.source_values is not None:
            offer_text(self.settings_cls, self._kvorum_prefix, validation_now.source_values)
        return super().__call__()


class _Source(NamedTuple):
    """The keys that a class asks for."""

    kind: type[BaseSettings]
    prefix: str
    client: Client | None

    def read_arguments(self) -> dict[str, Any]:
        values, conflicts = Fields(self.prefix, self._read(self.client)).matched(self.kind)
        for conflict in conflicts:
            _log.warning("below %r, %s", self.prefix, conflict.text)
        return fitted_to_types(values, type_check_of(self.kind))

    def is_undecided(self, validation: Validation) -> bool:
        """Return whether the result depends on a later source for the validated prefix."""
        is_outside = not self.prefix.startswith(validation.fields.prefix)
        return self.kind is validation.kind and is_outside and not validation.has_own_source

    def arguments_in(self, validation: Validation) -> dict[str, Any]:
        if self.kind is validation.kind and self.prefix == validation.fields.prefix:
            validation.has_source = True
            validation.has_own_source = True
            return validation.arguments
        if self.is_undecided(validation):
            validation.has_source = True
            validation.unread_prefixes.add(self.prefix)
            return validation.arguments
        if self._is_dispensable(validation):
            return {}
        values, _conflicts = self._fields_in(validation).matched(self.kind)
        return fitted_to_types(values, type_check_of(self.kind))

    def _is_dispensable(self, validation: Validation) -> bool:
        """Return whether a cache file lacks this prefix, but has the whole value of every field."""
        stand_in = validation.stand_in
        if stand_in is None or self.kind is not validation.kind:
            return False
        if self.prefix in stand_in.other_keys or self.prefix.startswith(validation.fields.prefix):
            return False
        fields = fields_of(self.kind) or ()
        missing = {field.attribute for field in fields}
        for field in fields:
            # Sources merge their objects, so one of those may be incomplete.
            if not isinstance(validation.arguments.get(field.name, {}), dict):
                missing.discard(field.attribute)
        return not missing

    def _fields_in(self, validation: Validation) -> Fields:
        are_unknown = validation.stand_in is not None and not validation.stand_in.has_keys
        if are_unknown and not is_part_of(self.kind, validation.kind):
            return Fields(self.prefix, self._read_once(validation))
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
        stand_in = validation.stand_in
        cached = {} if stand_in is None else stand_in.other_keys
        if stand_in is not None and self.kind is validation.kind:
            unread = Unavailable(f"the keys below {self.prefix!r} have not been read yet")
            return cached.get(self.prefix, unread)
        try:
            return self._read(validation.fields.cluster if self.client is None else self.client)
        except ClientError as error:
            return cached.get(self.prefix, error) if is_outage(error) else error

    def _read(self, cluster: Cluster | None) -> list[KeyValue]:
        with Client.from_env() if cluster is None else nullcontext(cluster) as reader:
            return list(reader.range(prefix=self.prefix))
