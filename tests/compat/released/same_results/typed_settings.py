"""A mirror converts its keys, and keeps its value while they are invalid."""

import sys
from dataclasses import dataclass
from decimal import Decimal

from kvorum.client import Client

name = sys.argv[1]


@dataclass
class Settings:
    port: int
    price: Decimal
    debug: bool = False


with Client.from_env() as client:
    client.put(f"{name}/port", 80)
    client.put(f"{name}/price", "1.10")
    with client.mirror(f"{name}/", type=Settings) as settings:
        for port in (81, "many", 82):
            client.put(f"{name}/port", port)
            settings.catch_up()
            print(settings.current, type(settings.error).__name__)
