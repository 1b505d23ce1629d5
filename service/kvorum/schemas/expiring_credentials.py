"""Credentials that are in use and about to expire, as members report them to each other."""

from collections.abc import Callable, Iterable, Iterator
from enum import StrEnum
from typing import Final

from msgspec import Struct

from kvorum.schemas.health_issues import HealthIssue, Kind
from kvorum.util.shell import in_backticks, positional
from kvorum.util.sizes import duration_text

NOTICES_MAX: Final = 5
SHORT_LIFETIME_S: Final = 12 * 3600
"""A credential with a shorter lifetime is usually meant to expire, so it raises no alert."""


class Credential(StrEnum):
    """The types of credentials whose expiry is monitored."""

    TOKEN = "token"
    PREVIOUS_SECRET = "previous-secret"
    CERTIFICATE = "certificate"


class ExpiringCredential(Struct, frozen=True, rename="camel"):
    """A credential that expires in ``left_s``. ``id`` and ``name`` are those of a token.

    It is sent as JSON. ``kind`` is a :class:`Credential`, or a type from a newer release.
    """

    kind: str
    user: str
    left_s: float
    lifetime_s: float
    id: str = ""
    name: str = ""

    @property
    def is_short_lived(self) -> bool:
        return self.lifetime_s < SHORT_LIFETIME_S

    @property
    def priority(self) -> tuple[bool, float]:
        """A sort key that keeps short-lived credentials from displacing the others."""
        return self.is_short_lived, self.left_s

    def describe(self, *, names_token: bool = True) -> str:
        """Say what expires, when, and what to do."""
        user, left = f"user {self.user!r}", duration_text(self.left_s)
        token = f"the token {self.name!r} of {user}" if names_token else f"a token of {user}"
        if self.kind == Credential.CERTIFICATE:
            return f"a client certificate of {user} is in use and expires in {left}: renew it"
        if self.kind == Credential.PREVIOUS_SECRET:
            return (
                f"the previous secret of {token} is still in use and expires in {left}: give its "
                "clients the new secret"
            )
        limits = ["--lasts", "90d", "--overlap", "1d"]
        command = in_backticks("kvorum", "token", "rotate", *positional(self.id, limits))
        advice = (
            f"run {command}, and give its clients the new secret" if names_token else "rotate it"
        )
        return f"{token} is in use and expires in {left}: {advice}"


def check_credentials(
    reported: Iterable[ExpiringCredential], may_view: Callable[[str], bool]
) -> Iterator[HealthIssue]:
    """Yield a notice for each of the most urgent credentials, which several members may report.

    ``may_view`` returns whether the caller may list a user's tokens.
    """
    distinct: dict[tuple[str, str, str], ExpiringCredential] = {}
    for credential in sorted(reported, key=lambda credential: credential.priority):
        distinct.setdefault((credential.kind, credential.user, credential.id), credential)
    texts = [found.describe(names_token=may_view(found.user)) for found in distinct.values()]
    for text in dict.fromkeys(texts[:NOTICES_MAX]):
        yield HealthIssue(Kind.CREDENTIAL_EXPIRES, text)
    if len(texts) > NOTICES_MAX:
        text = "more credentials are about to expire: see `kvorum token list` and the nodes' logs"
        yield HealthIssue(Kind.CREDENTIAL_EXPIRES, text)
