"""An authenticator that gives every caller the same service."""

from typing import cast

from kvorum.node.auth.login import Caller
from kvorum.node.authenticator import Authenticator
from kvorum.node.service import KvService


class DisabledAuth:
    """A stub that behaves like ``Authenticator`` with authentication disabled."""

    awaits_users = has_public_metrics = is_required = False
    cluster_id = "5f0c2a9e3b7d1846"

    def __init__(self, service: KvService) -> None:
        self.internal = self.anonymous = service

    def ignores_credentials(self, _: str, **_origin: bool) -> bool:
        return True

    def serves_anonymously(self, _: Caller) -> bool:
        return True

    def cached_service(self, _: Caller) -> KvService:
        return self.anonymous

    def record_certificate(self, _: object) -> None:
        pass

    def user_of(self, _: Caller) -> str:
        return ""

    async def service_for(self, _: Caller, *, may_wait: bool = False) -> KvService:
        return self.anonymous


def auth_disabled(service: KvService) -> Authenticator:
    return cast("Authenticator", DisabledAuth(service))
