"""The `kvorum rollout secrets` command, which runs in the first hook of an install or upgrade."""

import os
from collections.abc import Iterator
from pathlib import Path

from kvorum.cli.auth.certs import for_node, new_ca
from kvorum.cli.parsers.rollouts import SecretsArguments
from kvorum.cli.session import reports_errors
from kvorum.cli.stdio import Console
from kvorum.rollout.credentials import ApiServer, Secret, peers_secret, tls_secret, users_secret
from kvorum.util.reporting import InvalidOption

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
_CERTIFICATE_DAYS = 3650
"""Nothing renews the certificate, because the CA's key is not kept."""


@reports_errors
def run_secrets(arguments: SecretsArguments, console: Console) -> None:
    wanted, labels = list(new_secrets(arguments)), labels_of(arguments)
    api = ApiServer(os.environ, ACCOUNT)
    for secret in wanted:
        outcome = "was created" if api.provide(secret, labels) else "exists, and is unchanged"
        console.say(f"the Secret {secret.name} {outcome}")


def new_secrets(arguments: SecretsArguments) -> Iterator[Secret]:
    if not (arguments.users or arguments.peers or arguments.tls):
        raise InvalidOption("give at least one of --users, --peers and --tls")
    if bool(arguments.tls) != bool(arguments.host):
        raise InvalidOption("--tls and --host must be given together")
    if arguments.users:
        yield users_secret(arguments.users)
    if arguments.peers:
        yield peers_secret(arguments.peers)
    if arguments.tls:
        ca = new_ca("kvorum authority")
        pair = for_node(ca, arguments.host, _CERTIFICATE_DAYS)
        yield tls_secret(arguments.tls, ca.certificate_pem, pair.certificate_pem, pair.key_pem)


def labels_of(arguments: SecretsArguments) -> dict[str, str]:
    pairs = (label.partition("=") for label in arguments.label)
    return {key: value for key, _, value in pairs}
