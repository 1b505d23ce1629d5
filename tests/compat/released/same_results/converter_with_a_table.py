"""The converters of an attrs class look the stored strings up in a table."""

import sys

import attrs

from kvorum.client import Client, TypeMismatch

name = sys.argv[1]
SWITCH = {"on": True, "off": False}


@attrs.frozen
class Settings:
    cache: bool = attrs.field(converter=lambda text: SWITCH[text])
    zones: list[bool] = attrs.field(converter=lambda texts: [SWITCH[text] for text in texts])


with Client.from_env() as client:
    client.put(f"{name}/cache", "on")
    client.put(f"{name}/zones", ["off", "on"])
    try:
        with client.mirror(f"{name}/", type=Settings) as settings:
            print(settings.current)
    except TypeMismatch:
        print("rejected")
