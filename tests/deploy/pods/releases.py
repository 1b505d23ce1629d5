"""A miniature Helm that applies the output of the real `helm template` and runs its hooks.

It renders with ``--dry-run=server``, so that the chart's lookups find live objects. There is no
release history.
"""

import asyncio
import json
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import yaml

from tests.deploy.pods.asking import access
from tests.deploy.pods.cluster import FakeKubernetes, JobFailed
from tests.deploy.pods.objects import Manifest, annotation, name_of, of_kind
from tests.deploy.pods.sandbox import ROOT, VENV

CHART = ROOT / "deploy/helm/kvorum"
HELM = VENV / "bin/helm"
_HOOK, _WEIGHT = "helm.sh/hook", "helm.sh/hook-weight"
type Values = Mapping[str, Any]


def render(
    values: Values,
    *,
    release: str = "kvorum",
    namespace: str = "shop",
    upgrade: bool = False,
    kubeconfig: Path | None = None,
) -> list[Manifest]:
    """Render all manifests including hooks, with lookups through ``kubeconfig`` if given.

    Raises AssertionError with helm's message if rendering fails.
    """
    # Services are proxied by the test process here, which would delay every Raft message when
    # that process is busy. `make kind-test` covers the peer Services.
    values = {"peerServices": False, **values}
    command = [str(HELM), "template", release, str(CHART)]
    command += ["--namespace", namespace, "--values", "-"]
    if upgrade:
        command.append("--is-upgrade")
    if kubeconfig is not None:
        command += ["--dry-run=server", "--take-ownership", "--kubeconfig", str(kubeconfig)]
        command.append("--disable-openapi-validation")  # tests/deploy/chart does that
    done = subprocess.run(
        command, input=json.dumps(values), capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, f"helm template: {done.stderr}"
    return [each for each in yaml.load_all(done.stdout, yaml.CSafeLoader) if each]


class Release:
    """One installation of the chart in a cluster.

    ``said`` has the output of each hook. ``rendered`` has the manifests applied last.
    """

    def __init__(self, cluster: FakeKubernetes, *, name: str = "kvorum") -> None:
        self.name = name
        self.said: dict[str, str] = {}
        self._cluster = cluster
        self.rendered: Sequence[Manifest] = ()

    async def install(self, values: Values, *, within_s: float = 60.0) -> None:
        """Emulate `helm install --wait`."""
        await self._roll_out(await self._render(values, upgrade=False), "install", within_s)

    async def upgrade(
        self, values: Values, *, within_s: float = 60.0, event: str = "upgrade", wait: bool = True
    ) -> None:
        """Emulate `helm upgrade`. Raises :class:`JobFailed` if a hook fails.

        With ``event="rollback"``, emulate `helm rollback` to the revision that had these values.
        """
        rendered = await self._render(values, upgrade=True)
        await self._roll_out(rendered, event, within_s, wait=wait)

    async def apply(self, values: Values, *, within_s: float = 120.0) -> None:
        """Emulate `helm template | kubectl apply`, which starts all Jobs at once, and wait."""
        self.rendered = await self._render(values, upgrade=False)
        self._cluster.generate_secrets(self.rendered)  # Pods wait for their Secrets.
        self._cluster.access = access(self._cluster, self.rendered, self.name)
        self._cluster.apply(self.rendered)
        async with asyncio.TaskGroup() as jobs:
            for job in of_kind(self.rendered, "Job"):
                jobs.create_task(self._cluster.run_job(job))
        await self._cluster.settled(within_s=within_s)

    async def manifests(self, values: Values) -> list[Manifest]:
        """Render the manifests of an installation, without its hooks, and create its Secrets."""
        rendered = await self._render(values, upgrade=False)
        self._cluster.generate_secrets(rendered)
        self._cluster.access = access(self._cluster, rendered, self.name)
        return [each for each in rendered if not annotation(each, _HOOK)]

    async def _render(self, values: Values, *, upgrade: bool) -> list[Manifest]:
        return await asyncio.to_thread(  # The API server runs on this event loop.
            render,
            values,
            release=self.name,
            namespace=self._cluster.options.namespace,
            upgrade=upgrade,
            kubeconfig=self._cluster.api.kubeconfig,
        )

    async def _roll_out(
        self, rendered: list[Manifest], event: str, within_s: float, *, wait: bool = True
    ) -> None:
        self.rendered = rendered
        await self._run_hooks(f"pre-{event}")
        self._cluster.access = access(self._cluster, self.rendered, self.name)
        self._cluster.apply([each for each in rendered if not annotation(each, _HOOK)])
        if wait:
            await self._cluster.settled(within_s=within_s)
        await self._run_hooks(f"post-{event}")

    def hooks(self, event: str) -> list[Manifest]:
        """Return the hooks for ``event`` in execution order: by weight, then by name."""
        hooks = [each for each in self.rendered if event in annotation(each, _HOOK).split(",")]
        return sorted(hooks, key=lambda each: (int(annotation(each, _WEIGHT) or 0), name_of(each)))

    async def _run_hooks(self, event: str) -> None:
        for job in of_kind(self.hooks(event), "Job"):
            self.said[event] = await self._cluster.run_job(job)

    async def test(self) -> str:
        """Emulate `helm test` and return the output of its pods. Raises :class:`JobFailed`."""
        printed = []
        for pod in of_kind(self.hooks("test"), "Pod"):
            code, log = await self._cluster.run_pod(pod)
            if code != 0:
                raise JobFailed(f"{name_of(pod)} ended with {code}:\n{log}")
            printed.append(log)
        return "".join(printed)

    async def uninstall(self) -> None:
        await self._cluster.delete_set()
        self._cluster.apply([])
