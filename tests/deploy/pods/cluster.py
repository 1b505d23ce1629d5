"""A miniature Kubernetes: one namespace with the features that the chart needs.

It provides a StatefulSet controller, a kubelet per pod, DNS, Services, evictions and Jobs around
real processes. :mod:`tests.deploy.pods.releases` provides Helm. Requires root.
"""

import asyncio
import copy
import os
import shutil
import tempfile
from collections import defaultdict
from collections.abc import Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from types import TracebackType
from typing import Self

from msgspec import Struct

from tests.deploy.chart.generated import generated_secrets, is_secrets_hook
from tests.deploy.pods.api_server import ApiServer
from tests.deploy.pods.environment import service_links, text_of
from tests.deploy.pods.image import Image
from tests.deploy.pods.names import Names
from tests.deploy.pods.network import DIRECTORY_PREFIX, Network
from tests.deploy.pods.objects import Manifest, Refused, annotation, name_of, of_kind, selects
from tests.deploy.pods.pods import Pod, Surroundings
from tests.deploy.pods.services import Services, search_path
from tests.deploy.pods.stateful_set import StatefulSet
from tests.deploy.pods.volumes import Claims
from tests.faults.chaos.rest_client import Access, Broken, NotSent, RestClient
from tests.support.tasks import cancel_and_join, join
from tests.support.wait import eventually_async

_SYNC_S = 0.1
_POLICY = "helm.sh/resource-policy"


class KubernetesOptions(Struct, frozen=True):
    """The cluster's settings. ``pace`` scales probe periods and restart back-off."""

    namespace: str = "shop"
    domain: str = "cluster.local"
    pace: float = 0.1
    dns_ttl_s: float = 1.0
    endpoints_delay_s: float = 0.2


class JobFailed(Exception):
    """A failed Job or test pod. The message contains the output of its last pod."""


class FakeKubernetes:
    """The simulated cluster, an async context manager that removes all but its logs on exit."""

    def __init__(self, image: Image, options: KubernetesOptions | None = None) -> None:
        self.options = options or KubernetesOptions()
        self.directory = Path(tempfile.mkdtemp(prefix=f"{DIRECTORY_PREFIX}{os.getpid()}-"))
        self.directory.chmod(0o755)
        self.network = Network()
        self.claims = Claims(self.directory / "claims")
        self._stateful: StatefulSet | None = None
        self.readers: StatefulSet | None = None
        """The StatefulSet of the read replicas, if the release has any."""
        self._tables: dict[str, dict[str, Manifest]] = {"ConfigMap": {}, "Secret": {}}
        self._budgets: Sequence[Manifest] = ()
        self.held: set[int] = set()  # Ordinals of pods that cannot be scheduled.
        self._others: list[Pod] = []  # Job and test pods.
        self._runs: dict[str, int] = defaultdict(int)
        self.services = Services(
            self.network,
            namespace=self.options.namespace,
            domain=self.options.domain,
            delay_s=self.options.endpoints_delay_s,
        )
        self.names = Names(self.services.resolve, ttl_s=self.options.dns_ttl_s)
        self._around = self._surroundings(image)
        self.api = ApiServer(self._live, self.directory / "kubeconfig")
        self._controller: asyncio.Task[None] | None = None
        self.access = Access()
        """The TLS settings and credentials that clients use for this release."""

    def _surroundings(self, image: Image) -> Surroundings:
        dns, domain = self.network.dns, self.options.domain
        return Surroundings(
            image=image,
            network=self.network,
            claims=self.claims,
            directory=self.directory,
            tables=self._tables,
            links=lambda: service_links(self.services.manifests, self.services.address),
            resolv_conf=lambda namespace: search_path(namespace, domain, dns),
            changed=self._pods_changed,
            pace=self.options.pace,
            domain=domain,
        )

    async def __aenter__(self) -> Self:
        await self.names.start(self.network.dns)
        await self.api.start()
        self._controller = asyncio.create_task(self._control())
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        async with AsyncExitStack() as cleanup:  # Runs each step, last first, even if one fails.
            cleanup.callback(self.network.close)
            for server in (self.api, self.names, self.services):
                cleanup.push_async_callback(server.close)
            cleanup.push_async_callback(self._kill_pods)
            if self._controller is not None:
                await cancel_and_join(self._controller)
        if error is None:
            shutil.rmtree(self.directory)
        else:
            kept = self.directory.rename(self.directory.with_name(f"kept-{self.directory.name}"))
            print(f"logs and data: {kept}")  # The next run does not remove this name.

    def _live(self, kind: str, namespace: str, name: str) -> Manifest | None:
        if namespace != self.options.namespace:
            return None
        if kind in self._tables:
            found = self._tables[kind].get(name)
            return None if found is None else _owned(found, namespace)
        return next((each.manifest for each in self._sets() if each.name == name), None)

    def has(self, kind: str, name: str) -> bool:
        """Return whether the ConfigMap or Secret exists."""
        return name in self._tables[kind]

    def content(self, kind: str, name: str) -> dict[str, str]:
        """Return the decoded data of an existing ConfigMap or Secret."""
        return text_of(self._tables[kind][name])

    def _sets(self) -> list[StatefulSet]:
        return [each for each in (self._stateful, self.readers) if each is not None]

    async def _kill_pods(self) -> None:
        await join(*(asyncio.create_task(pod.kill()) for pod in self.pods() if not pod.is_gone))

    async def _control(self) -> None:
        while True:
            for each in self._sets():
                each.sync()
            if self.readers is not None and self.readers.is_over:
                self.readers = None
            await asyncio.sleep(_SYNC_S)

    def _pods_changed(self) -> None:
        self.services.pods_changed(self.pods())

    # --- objects -----------------------------------------------------------------------

    def pods(self) -> list[Pod]:
        return [*(pod for each in self._sets() for pod in each.pods.values()), *self._others]

    def pod(self, ordinal: int) -> Pod:
        return self.stateful_set.pod(ordinal)

    @property
    def stateful_set(self) -> StatefulSet:
        assert self._stateful is not None, "nothing is installed"
        return self._stateful

    def apply(self, manifests: Sequence[Manifest]) -> None:
        """Apply the manifests of a release, and remove objects that it no longer contains."""
        for kind, table in self._tables.items():
            kept = {
                name: each for name, each in table.items() if annotation(each, _POLICY) == "keep"
            }
            table.clear()
            table.update(kept | {name_of(each): each for each in of_kind(manifests, kind)})
        for pod in self.pods():
            pod.update_config_maps()
        self._budgets = of_kind(manifests, "PodDisruptionBudget")
        self.services.apply(of_kind(manifests, "Service"))
        for manifest in copy.deepcopy(of_kind(manifests, "StatefulSet")):
            self._apply_set(manifest)
        names = {name_of(each) for each in of_kind(manifests, "StatefulSet")}
        if self.readers is not None and self.readers.name not in names:
            self.readers.delete()
        self._pods_changed()

    def _apply_set(self, manifest: Manifest) -> None:
        there = next((each for each in self._sets() if each.name == name_of(manifest)), None)
        if there is not None:
            there.apply(manifest)
        elif self._stateful is None and annotation(manifest, "kvorum/members"):
            self._stateful = StatefulSet(manifest, self._around, self.held)
        elif self.readers is None:
            self.readers = StatefulSet(manifest, self._around, frozenset())
        else:
            raise Refused("the harness has two StatefulSets: voters and read replicas")

    async def settled(self, *, within_s: float = 60.0) -> None:
        """Wait until all pods are updated and available, like `helm upgrade --wait`."""

        async def settled() -> bool:
            self.check()
            return all(each.is_settled() for each in self._sets())

        try:
            await eventually_async("all pods are available", settled, within_s=within_s)
        except AssertionError as error:
            error.add_note(
                "\n".join(
                    [line for pod in self.pods() for line in await _describe_pod(pod, self.access)]
                )
            )
            raise

    def check(self) -> None:
        """Raise the exception of any failed pod or of the controller."""
        if self._controller is not None and self._controller.done():
            self._controller.result()
        for pod in self.pods():
            if (failure := pod.failure()) is not None:
                raise failure

    async def delete_set(self) -> None:
        """Delete the StatefulSet and wait for its pods. PVCs follow the retention policy."""
        gone = self.stateful_set
        gone.delete()

        async def all_gone() -> bool:
            self.check()
            return not gone.pods

        await eventually_async("all pods are gone", all_gone)
        self._stateful = None

    # --- operator actions and machine failures ------------------------------------------

    def evict(self, ordinal: int) -> None:
        """Evict a pod like `kubectl drain`. Raises :class:`Refused` if a PDB forbids it."""
        pod = self.pod(ordinal)
        for budget in self._budgets:
            if selects(budget["spec"]["selector"]["matchLabels"], pod.labels):
                self._ask(budget["spec"], pod)
        pod.terminate()

    def _ask(self, budget: Manifest, pod: Pod) -> None:
        """Raise :class:`Refused` if the PodDisruptionBudget forbids evicting the pod."""
        covered = [
            each for each in self.pods() if selects(budget["selector"]["matchLabels"], each.labels)
        ]
        healthy = sum(each.serves for each in covered)
        wanted = budget.get(
            "minAvailable", self.stateful_set.replicas - budget.get("maxUnavailable", 0)
        )
        is_spared = pod.is_ready or budget.get("unhealthyPodEvictionPolicy") != "AlwaysAllow"
        left = healthy - pod.is_ready
        if is_spared and left < wanted:
            raise Refused(f"evicting {pod.name} would leave {left} of {wanted} pods")

    async def lose_claim(self, ordinal: int) -> None:
        """Simulate the loss of a machine and its disk. The pod and its PVC are then recreated."""
        pod = self.pod(ordinal)
        self.held.add(ordinal)
        await pod.kill()
        for volume in pod.manifest["spec"]["volumes"]:
            if "persistentVolumeClaim" in volume:
                self.claims.delete(volume["persistentVolumeClaim"]["claimName"])
        self.held.discard(ordinal)

    # --- jobs --------------------------------------------------------------------------

    async def run_pod(self, manifest: Manifest) -> tuple[int, str]:
        """Run a pod to completion and return its exit code and log."""
        manifest = copy.deepcopy(manifest)
        for first in manifest["spec"].pop("initContainers", ()):
            code, log = await self.run_pod(
                {**manifest, "spec": {**manifest["spec"], "containers": [first]}}
            )
            if code != 0:
                return code, log
        manifest["metadata"]["namespace"] = self.options.namespace
        pod = Pod({**manifest, "kind": "Pod"}, self._around)
        self._others.append(pod)
        before = len(pod.log.read_text()) if pod.log.exists() else 0
        try:
            code = await pod.run_once()
            return code, pod.log.read_text()[before:]
        finally:
            await pod.kill()
            self._others.remove(pod)

    def generate_secrets(self, manifests: list[Manifest]) -> None:
        """Stand in for the hook's pod, which has no API server here. `make kind-test` runs it."""
        for secret in generated_secrets(manifests):
            self._tables["Secret"].setdefault(name_of(secret), secret)

    async def run_job(self, job: Manifest) -> str:
        """Retry a Job until a pod succeeds and return its output. Raises :class:`JobFailed`."""
        if is_secrets_hook(job):
            self.generate_secrets([job])
            return ""
        spec = job["spec"]
        code, log = 1, ""
        async with asyncio.timeout(spec.get("activeDeadlineSeconds", 600)):
            for _attempt in range(spec.get("backoffLimit", 6) + 1):
                self._runs[name_of(job)] += 1
                metadata = copy.deepcopy(spec["template"].get("metadata") or {})
                metadata["name"] = f"{name_of(job)}-{self._runs[name_of(job)]}"
                code, log = await self.run_pod({**spec["template"], "metadata": metadata})
                if code == 0:
                    return log
        raise JobFailed(f"{name_of(job)} ended with {code}:\n{log}")


def _owned(manifest: Manifest, namespace: str) -> Manifest:
    """Return a copy with the ownership metadata without which Helm does not adopt an object."""
    owned = copy.deepcopy(manifest)
    metadata = owned["metadata"]
    if "app.kubernetes.io/instance" not in metadata["labels"]:  # A hook has created it.
        return owned
    metadata.setdefault("annotations", {}).update(
        {
            "meta.helm.sh/release-name": metadata["labels"]["app.kubernetes.io/instance"],
            "meta.helm.sh/release-namespace": namespace,
        }
    )
    metadata["labels"]["app.kubernetes.io/managed-by"] = "Helm"
    return owned


async def _describe_pod(pod: Pod, access: Access) -> list[str]:
    """Describe a pod's state, adding its readiness report and last log lines if not ready."""
    lines = [f"{pod.name}: ready {pod.is_ready}, restarts {pod.restarts}, {pod.exit_codes}"]
    if not pod.is_ready:
        with RestClient({0: (pod.ip, 8081)}, access) as client:
            try:
                lines.append((await client.ask(0, "GET", "/readyz?verbose", timeout_s=2.0)).text)
            except (NotSent, Broken) as error:
                lines.append(repr(error))
        lines += pod.log.read_text().splitlines()[-8:] if pod.log.exists() else ()
    return lines
