"""While the settings are invalid, only a release that has accepted earlier ones starts."""

import sys
from dataclasses import dataclass

from kvorum.client import Client, TypeMismatch

name = sys.argv[1]


@dataclass
class Settings:
    port: int


with Client.from_env() as client:
    revision = client.put(f"{name}/port", 80).revision
    with (
        client.mirror(f"{name}/", type=Settings, application=("shop", "v1")),
        client.watch(prefix=f"_mirrors/{name}/@shop/copy/", from_revision=revision) as copies,
    ):
        next(iter(copies))
    client.put(f"{name}/port", "many")
    for release in ("v1", "v2"):
        try:
            with client.mirror(f"{name}/", type=Settings, application=("shop", release)) as mirror:
                print(release, mirror.current, type(mirror.error).__name__)
        except TypeMismatch:
            print(release, "does not start")
