"""A guard of whom everybody gets the same service."""

from typing import cast

from kvorum.node.auth.login import Caller
from kvorum.node.authenticator import Guard
from kvorum.node.service import KvService


class OpenGuard:
    """As the real one, while users do not count."""

    ignores_callers = serves_strangers = True
    awaits_users = False
    cluster_id = "5f0c2a9e3b7d1846"

    def __init__(self, service: KvService) -> None:
        self.own = self.open = service

    def known(self, _: Caller) -> KvService:
        return self.open

    async def service_for(self, _: Caller, *, is_patient: bool = False) -> KvService:
        return self.open


def guarding(service: KvService) -> Guard:
    return cast("Guard", OpenGuard(service))
