"""A pydantic-settings source. Only this module needs that package, and nothing else imports it."""

from contextlib import nullcontext

from pydantic_settings import BaseSettings, InitSettingsSource

from kvorum.client import Client
from kvorum.client.recipes import Fields


class KvorumSettingsSource(InitSettingsSource):
    """Settings from the keys below ``prefix``, read at one revision when the settings are created.

    Each key is a field, and ``/`` nests, as in ``Client.mirror``. Keys that match no field are
    ignored, unless the class has ``extra="allow"``. Without ``client``, a temporary one is created
    with ``Client.from_env()``. Raises ``ClientError`` if the keys cannot be read.
    """

    def __init__(
        self, settings_cls: type[BaseSettings], prefix: str, client: Client | None = None
    ) -> None:
        fields = Fields(prefix)
        with Client.from_env() if client is None else nullcontext(client) as reader:
            for item in reader.range(prefix=fields.prefix):
                fields.set(item.key, item)
        found = fields.nested()
        if settings_cls.model_config.get("extra") != "allow":
            known = _input_names(settings_cls)
            found = {name: value for name, value in found.items() if name.lower() in known}
        super().__init__(settings_cls, found)


def _input_names(settings_cls: type[BaseSettings]) -> set[str]:
    """Return the names and aliases of the top-level fields, in lower case."""
    names = set(settings_cls.model_fields)
    for field in settings_cls.model_fields.values():
        if alias := field.validation_alias:
            choices = getattr(alias, "choices", [alias])
            names |= {str(getattr(choice, "path", [choice])[0]) for choice in choices}
    return {name.lower() for name in names}
