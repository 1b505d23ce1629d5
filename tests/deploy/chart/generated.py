"""The Secrets that the chart's hook creates, from its real command."""

from typing import cast

from kvorum.cli.arguments import parse
from kvorum.cli.parsers.rollouts import SecretsArguments
from kvorum.cli.rollouts.credentials import labels_of, new_secrets
from tests.deploy.chart.helm import Manifest


def generated_secrets(found: list[Manifest]) -> list[Manifest]:
    """Return new Secrets, as the hook among these manifests would create them."""
    secrets = []
    for job in (each for each in found if is_secrets_hook(each)):
        words = job["spec"]["template"]["spec"]["containers"][0]["args"]
        arguments = cast("SecretsArguments", parse(words, {}))
        for secret in new_secrets(arguments):
            manifest: Manifest = secret.manifest(labels_of(arguments))
            manifest["metadata"]["namespace"] = job["metadata"]["namespace"]
            secrets.append(manifest)
    return secrets


def is_secrets_hook(manifest: Manifest) -> bool:
    labels: dict[str, str] = manifest["metadata"].get("labels", {})
    return labels.get("kvorum/hook") == "secrets"
