"""Helpers for authenticated access to an installation with values-production.yaml.

Passwords and certificates are read from the chart's Secrets, as its notes describe.
"""

import re
import ssl
from collections.abc import Mapping, Sequence
from typing import Any

import httpx
import yaml

from tests.deploy.chart.helm import helm
from tests.deploy.pods.cluster import FakeKubernetes
from tests.deploy.pods.installation import SHORT_DELAYS
from tests.deploy.pods.objects import Manifest, name_of, selects, the
from tests.deploy.pods.releases import CHART

PRODUCTION: Mapping[str, Any] = yaml.safe_load((CHART / "values-production.yaml").read_text())
VALUES: Mapping[str, Any] = {
    **SHORT_DELAYS,
    **PRODUCTION,
    "config": {**SHORT_DELAYS["config"], **PRODUCTION["config"]},
    "etcd": {"enabled": True},
    "monitoring": {"serviceMonitor": {"enabled": True}},
}
"""The production values with short delays and every listener enabled."""
SECRETS = ("kvorum-tls", "kvorum-users", "kvorum-peers")
"""The Secrets that the chart generates once."""
_COMMAND = re.compile(r"^  ((?:kubectl |helm |curl |password=).*)$", re.MULTILINE)
_PIECE = re.compile(r"go-template=\{\{(?:index )?\.data[ .]\"?([\w.]+)\"? \| base64decode\}\}")


def commands() -> list[str]:
    """Return the commands in the notes of `helm install`, in order."""
    path = CHART / "values-production.yaml"
    message = helm(
        *("install", "kvorum", str(CHART), "--namespace=shop", "--dry-run=client"),
        *(f"--values={path}", "--set=image.repository=registry.example/kvorum"),
    )
    return _COMMAND.findall(message.partition("NOTES:\n")[2].replace("\\\n", ""))


def piece_of_secret(cluster: FakeKubernetes, words: Sequence[str]) -> str:
    """Emulate `kubectl get secret NAME --output go-template=…`."""
    name, template = words[words.index("secret") + 1], words[words.index("--output") + 1]
    found = _PIECE.fullmatch(template)
    assert found is not None, f"the harness does not know {template}"
    return cluster.content("Secret", name)[found[1]]


async def scrape(cluster: FakeKubernetes, manifests: Sequence[Manifest]) -> list[httpx.Response]:
    """Scrape each pod as the Prometheus operator would, following the ServiceMonitor."""
    spec = the(manifests, "ServiceMonitor")["spec"]
    (endpoint,) = spec["endpoints"]
    chosen = [
        service
        for service in cluster.services.manifests
        if selects(spec["selector"]["matchLabels"], service["metadata"]["labels"])
    ]
    assert [name_of(each) for each in chosen] == ["kvorum-headless"]
    (port,) = [each for each in chosen[0]["spec"]["ports"] if each["name"] == endpoint["port"]]

    def secret(reference: Mapping[str, str]) -> str:
        return cluster.content("Secret", reference["name"])[reference["key"]]

    tls, basic = endpoint["tlsConfig"], endpoint["basicAuth"]
    context = ssl.create_default_context(cadata=secret(tls["ca"]["secret"]))
    user = secret(basic["username"]), secret(basic["password"])
    async with httpx.AsyncClient(verify=context, auth=user) as client:
        return [
            await client.get(
                f"{endpoint['scheme']}://{pod.ip}:{port['port']}{endpoint['path']}",
                extensions={"sni_hostname": tls["serverName"]},
            )
            for pod in cluster.stateful_set.pods.values()
        ]
