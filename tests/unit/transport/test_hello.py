"""Peer authentication by certificate and cluster secret."""

import pytest

from kvorum.net.tls.peer_certificate import PeerCertificate
from kvorum.transport.hello import SECRET_METADATA, PeerAuthenticator, RejectionKind

OURS, OLD = "a secret of this cluster", "the secret of last year"
ADDRESS = "kv-1.pods.example:8001"


def certificate(*names: str) -> PeerCertificate:
    return PeerCertificate("node", 0.0, names)


def test_any_caller_is_accepted_by_default() -> None:
    authenticator = PeerAuthenticator()
    assert authenticator.check(None, {}, ADDRESS) is None
    assert authenticator.metadata == ()


def test_a_certificate_is_for_one_host() -> None:
    authenticator = PeerAuthenticator(needs_certificate=True)
    assert authenticator.check(certificate("a.example", "*.pods.example"), {}, ADDRESS) is None
    for wrong in (certificate("kv-2.pods.example"), certificate(), None):
        rejection = authenticator.check(wrong, {}, ADDRESS)
        assert rejection is not None
        assert rejection.kind is RejectionKind.BAD_CERTIFICATE
    assert authenticator.check(certificate("a.example"), {}, "nonsense") is not None


def test_an_optional_certificate_for_another_host_is_ignored() -> None:
    wrong = certificate("kv-2.pods.example")
    assert PeerAuthenticator().check(wrong, {}, ADDRESS) is None
    guarded = PeerAuthenticator((OURS,))
    assert guarded.check(wrong, {SECRET_METADATA: OURS}, ADDRESS) is None
    rejection = guarded.check(wrong, {}, ADDRESS)
    assert rejection is not None
    assert rejection.kind is RejectionKind.BAD_SECRET


@pytest.mark.parametrize(
    ("authenticator", "shown", "is_proven"),
    [
        (PeerAuthenticator(needs_certificate=True), certificate("billing.example"), False),
        (PeerAuthenticator(needs_certificate=True), certificate("*.pods.example"), True),
        (
            PeerAuthenticator(needs_certificate=True),
            certificate("kv-2.pods.example", "10.0.0.1"),
            False,
        ),
        (PeerAuthenticator((OURS,)), certificate("billing.example"), False),
        (PeerAuthenticator((OURS,)), None, True),
        (PeerAuthenticator(), certificate("billing.example"), True),
    ],
)
def test_a_verified_node_has_a_certificate_for_this_host_too(
    authenticator: PeerAuthenticator, shown: PeerCertificate | None, is_proven: bool
) -> None:
    """This is not required if all callers are accepted or the caller knows the secret."""
    assert authenticator.verifies_node(shown, ADDRESS) is is_proven


@pytest.mark.parametrize(
    ("secrets", "sent", "is_heard"),
    [
        ((OURS,), OURS, True),
        ((OURS,), OLD, False),
        ((OURS,), None, False),
        ((OURS, OLD), OLD, True),
        ((OURS, "-"), None, True),
        ((OURS, "-"), OLD, False),
    ],
)
def test_secrets_are_checked(secrets: tuple[str, ...], sent: str | None, is_heard: bool) -> None:
    metadata = {} if sent is None else {SECRET_METADATA: sent}
    rejection = PeerAuthenticator(secrets).check(None, metadata, ADDRESS)
    assert (rejection is None) is is_heard
    assert rejection is None or rejection.kind is RejectionKind.BAD_SECRET


def test_the_first_secret_is_sent() -> None:
    assert PeerAuthenticator((OURS, OLD)).metadata == ((SECRET_METADATA, OURS),)
    assert PeerAuthenticator(("-", OURS)).metadata == ()


@pytest.mark.parametrize(
    ("authenticator", "is_open"),
    [
        (PeerAuthenticator(), True),
        (PeerAuthenticator((OURS, "-")), True),
        (PeerAuthenticator((OURS, OLD)), False),
        (PeerAuthenticator((OURS, "-"), needs_certificate=True), False),
    ],
)
def test_is_open_matches_unauthenticated_access(
    authenticator: PeerAuthenticator, is_open: bool
) -> None:
    assert authenticator.is_open is is_open
    assert (authenticator.check(None, {}, ADDRESS) is None) is is_open
