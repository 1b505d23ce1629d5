"""Warnings about API tokens and client certificates that are in use and about to expire.

A credential's *warning period* is the last 21 days or the last quarter of its lifetime, whichever
is shorter, as for a node's certificate. During it, responses tell the caller how long is left. The
credential also appears in the log, the metrics and the cluster status, if it was used recently:

===================================  ==========================  ========================
credential                           recently means within       uses are known to
===================================  ==========================  ========================
API token                            one warning period          all nodes, from the log
previous secret of a rotated token   that, but at most an hour   the node that served them
client certificate                   that, but at most an hour   the node that served them
===================================  ==========================  ========================

The last two cannot be revoked on their own, so their warnings must end soon after the clients have
changed. An open watch counts as use. Login tokens expire only when they are idle, and OIDC tokens
are renewed by their issuer, so neither is monitored.

A request only notes its credential. A periodic sweep finds those to report, a few hundred at a
time. All times are log time.
"""

import logging
from collections.abc import Callable, Iterator
from itertools import islice
from math import ceil, inf
from typing import Final, NamedTuple

from kvorum.mvcc.commands import Mode
from kvorum.mvcc.users.auth import AuthState, Token
from kvorum.net.tls.peer_certificate import PeerCertificate
from kvorum.node.auth.permissions import UserPermissions
from kvorum.node.auth.token_usage import USAGE_INTERVAL_S
from kvorum.node.consensus.context import NodeContext
from kvorum.node.kv.watches.hub import WatchHub
from kvorum.node.types import Identity
from kvorum.schemas.health_issues import Credential, ExpiringCredential

_log = logging.getLogger("kvorum.node")

WARNING_MS_MAX: Final = 21 * 86_400_000
REPLACED_MS: Final = 3_600_000
"""A previous secret or a certificate that has been unused for this long counts as replaced."""
REPORTED_MAX: Final = 20
"""The most credentials that are reported at a time. The most urgent ones come first."""
USES_MAX: Final = 10_000
"""The most credentials whose last use is remembered. The least recently used is dropped."""
CHECK_INTERVAL_S: Final = 2.0
_NEVER_MS: Final = 1 << 62
_SLICE: Final = 500
"""The credentials that a sweep checks before it pauses for ``_PAUSE_S``."""
_PAUSE_S: Final = 0.1
_EXPIRED_LINES_MAX: Final = 100
"""The most expired tokens that are logged per interval."""


class Lifetime(NamedTuple):
    """The period in which a credential is valid."""

    kind: Credential
    start_ms: int
    end_ms: int

    @property
    def warning_ms(self) -> int:
        return min(WARNING_MS_MAX, (self.end_ms - self.start_ms) // 4)

    @property
    def recent_ms(self) -> int:
        """How long after its last use the credential counts as in use."""
        is_token = self.kind is Credential.TOKEN
        return self.warning_ms if is_token else min(self.warning_ms, REPLACED_MS)

    def is_ending(self, now_ms: int) -> bool:
        return 0 < self.end_ms - now_ms <= self.warning_ms


def lifetime_of(identity: Identity, table: AuthState, now_ms: int) -> Lifetime | None:
    """Return the lifetime of a caller's credential, or None if it is gone or not monitored."""
    certificate = identity.certificate
    if certificate is not None and certificate.expires_s < inf:
        end_ms = now_ms + int(certificate.left_s * 1000)
        start_ms = end_ms - int((certificate.expires_s - certificate.starts_s) * 1000)
        return Lifetime(Credential.CERTIFICATE, start_ms, end_ms)
    token = table.tokens.by_id.get(identity.token)
    if token is None or token.is_login:
        return None
    secret = next((held for held in token.secrets if held.digest == identity.digest), None)
    if secret is None:
        return None
    rotation, end_ms = table.tokens.rotation_of(token), token.lasts_until_ms or _NEVER_MS
    if 0 < secret.end_ms < end_ms:
        return Lifetime(Credential.PREVIOUS_SECRET, rotation.rotated_ms, secret.end_ms)
    return Lifetime(Credential.TOKEN, rotation.extended_ms, end_ms)


class ExpiryMonitor:
    """Finds the credentials to warn about on this node, and logs the tokens that have expired."""

    def __init__(self, context: NodeContext, hub: WatchHub, now_ms: Callable[[], int]) -> None:
        self._machine = context.machine
        self._clock = context.clock
        self._hub = hub
        self._now_ms = now_ms
        self._callers: dict[UserPermissions, int] = {}  # in this interval, with their results
        self._certificates: set[PeerCertificate] = set()  # in this interval
        self._used_ms: dict[Identity, int] = {}  # least recently used first
        self._reported: list[Identity] = []
        self._logged_expired: set[bytes] = set()
        self._sweep: Iterator[bool] | None = None
        self._check_due_s = self._slice_due_s = 0.0
        context.metrics.users.expiring_from(self.expiring)

    def record(self, permissions: UserPermissions) -> int:
        """Note a use of the caller's credential. Return the seconds left to warn it of, or 0."""
        left_s = self._callers.get(permissions)
        if left_s is None:
            left_s = self._callers[permissions] = self._record(permissions.identity)
        return left_s

    def record_certificate(self, certificate: PeerCertificate) -> None:
        """Note a use of a certificate, which TLS needs even if it does not identify the caller."""
        if certificate not in self._certificates:
            self._certificates.add(certificate)
            self._record(Identity(0, certificate=certificate))

    def _record(self, identity: Identity) -> int:
        if identity.certificate is not None:  # It is one credential, with or without a user.
            identity = Identity(0, certificate=identity.certificate)
        now_ms = self._now_ms()
        lifetime = lifetime_of(identity, self._machine.users, now_ms)
        if lifetime is None:
            return 0
        self._used_ms.pop(identity, None)
        if len(self._used_ms) >= USES_MAX:
            del self._used_ms[next(iter(self._used_ms))]
        self._used_ms[identity] = now_ms
        # A client that can reload its token should do so as soon as there is a new secret.
        if lifetime.kind is Credential.PREVIOUS_SECRET or lifetime.is_ending(now_ms):
            return max(1, ceil((lifetime.end_ms - now_ms) / 1000))
        return 0

    def expiring(self) -> tuple[ExpiringCredential, ...]:
        """Return the credentials that the last sweep found, unless they have been replaced."""
        return tuple(filter(None, map(self._assess, self._reported)))

    def tick(self) -> None:
        now_s = self._clock.monotonic_s()
        if now_s >= self._check_due_s:
            self._check_due_s = now_s + CHECK_INTERVAL_S
            self._callers, self._certificates = {}, set()
            self._log_expired()
            self._sweep = self._sweep or self._new_sweep()
        if self._sweep is not None and now_s >= self._slice_due_s:
            self._slice_due_s = now_s + _PAUSE_S
            if not next(self._sweep, False):
                self._sweep = None

    def _record_watch(self, identity: Identity) -> None:
        """Count an open watch as use, unless its client has probably reloaded its token.

        Such a watch ends with the previous secret, and the client resumes it with the new one.
        """
        token = self._machine.users.tokens.by_id.get(identity.token)
        newest = identity if token is None else _newest_secret(token)
        if newest == identity or newest not in self._used_ms:
            self._record(identity)

    def _new_sweep(self) -> Iterator[bool]:
        """Find and log the most urgent credentials. Yield True at each pause."""
        for count, permissions in enumerate({watch.permissions for watch in self._hub.watches}, 1):
            if isinstance(permissions, UserPermissions):
                self._record_watch(permissions.identity)
            if count % _SLICE == 0:
                yield True
        found: dict[Identity, ExpiringCredential] = {}
        for count, identity in enumerate(self._candidates(), 1):
            if identity is not None and (credential := self._assess(identity)):
                found[identity] = credential
            if count % _SLICE == 0:
                found = _most_urgent(found)
                yield True
        found = _most_urgent(found)
        for identity, credential in found.items():
            if identity not in self._reported:
                _log.warning("%s", credential.describe())
        self._reported = list(found)

    def _candidates(self) -> Iterator[Identity | None]:
        """Yield each credential that may need a warning, and None for each that is skipped."""
        for token in tuple(self._machine.users.tokens.by_id.values()):
            is_near = 0 < token.lasts_until_ms <= self._now_ms() + WARNING_MS_MAX
            yield _newest_secret(token) if is_near else None
        yield from tuple(self._used_ms)

    def _assess(self, identity: Identity) -> ExpiringCredential | None:
        """Describe a credential if it is in use and about to expire."""
        table, now_ms = self._machine.users, self._now_ms()
        lifetime = lifetime_of(identity, table, now_ms)
        if lifetime is None or not lifetime.is_ending(now_ms):
            return None
        used_ms = self._used_ms.get(identity, -inf)
        if identity.certificate is not None:
            user, name = identity.certificate.common_name, ""
        else:
            token = table.tokens.by_id[identity.token]
            user, name = table.owner_of(token), token.name
            if table.mode is Mode.OFF:  # Tokens are ignored.
                return None
            if lifetime.kind is Credential.TOKEN:
                if identity != _newest_secret(token):  # Report the token once, not each secret.
                    return None
                if token.used_ms:  # It was logged up to one interval after the use.
                    used_ms = max(used_ms, token.used_ms - USAGE_INTERVAL_S * 1000)
        if now_ms - used_ms > lifetime.recent_ms:
            return None
        left_ms, lifetime_ms = lifetime.end_ms - now_ms, lifetime.end_ms - lifetime.start_ms
        return ExpiringCredential(
            lifetime.kind, user, left_ms / 1000, lifetime_ms / 1000, identity.token, name
        )

    def _log_expired(self) -> None:
        """Log the name and ID of newly expired tokens, which a restart would forget."""
        expired = self._machine.users.expired
        self._logged_expired &= expired.keys()
        unlogged = (digest for digest in expired if digest not in self._logged_expired)
        for digest in tuple(islice(unlogged, _EXPIRED_LINES_MAX)):
            self._logged_expired.add(digest)
            _log.info("%s", expired[digest].describe())


def _newest_secret(token: Token) -> Identity:
    return Identity(token.user, token=token.id, digest=token.secrets[0].digest)


def _most_urgent(found: dict[Identity, ExpiringCredential]) -> dict[Identity, ExpiringCredential]:
    return dict(sorted(found.items(), key=lambda item: item[1].priority)[:REPORTED_MAX])
