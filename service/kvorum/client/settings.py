"""A pydantic-settings source. Only this module needs that package, and nothing else imports it."""

from contextlib import nullcontext

from pydantic_settings import BaseSettings, InitSettingsSource

from kvorum.client import Client
from kvorum.client.fields import Fields


class KvorumSettingsSource(InitSettingsSource):
    """Settings from the keys below ``prefix``, read at one revision when the settings are created.

    The keys mean the same as in ``Client.mirror``. Those that match no field are ignored, unless
    the class has ``extra="allow"``. Without ``client``, a temporary one is created with
    ``Client.from_env()``. Raises ``ClientError`` if the keys cannot be read.
    """

    def __init__(
        self, settings_cls: type[BaseSettings], prefix: str, client: Client | None = None
    ) -> None:
        fields = Fields(prefix)
        with Client.from_env() if client is None else nullcontext(client) as reader:
            for item in reader.range(prefix=fields.prefix):
                fields.set(item.key, item)
        super().__init__(settings_cls, fields.arguments(settings_cls))
