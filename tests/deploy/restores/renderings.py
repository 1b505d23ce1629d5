"""What the chart renders for an operation, reduced to the objects that take part in a restore."""

from collections.abc import Mapping
from functools import cache
from typing import NamedTuple

from tests.deploy.chart.helm import Manifest, manifests, one, template

DESIRED = "prod-kvorum-desired"
SURVIVOR = 2

type Pairs = tuple[tuple[str, str], ...]


class Resource(NamedTuple):
    """A ConfigMap with its ``data``, or a Job with the restore command that it runs, if any."""

    kind: str
    name: str
    events: tuple[str, ...]  # empty unless it is a hook
    data: Pairs = ()
    args: tuple[str, ...] = ()
    needs_all_voters: bool = False  # it then runs `kvorum rollout after`


class Rendering(NamedTuple):
    has_bootstrap: bool
    resources: tuple[Resource, ...]  # hooks in their order

    def hooks(self, event: str) -> list[Resource]:
        return [each for each in self.resources if event in each.events]

    @property
    def ordinary(self) -> list[Resource]:
        return [each for each in self.resources if not each.events]


@cache
def render(has_bootstrap: bool) -> Rendering:
    """Render the chart with or without the ``bootstrap`` values."""
    found = manifests(template({"bootstrap.from": "s3://backups"} if has_bootstrap else {}))
    found.sort(key=lambda each: int(_annotations(each).get("helm.sh/hook-weight", 0)))
    kept = (each for each in found if each["kind"] == "Job" or each["metadata"]["name"] == DESIRED)
    return Rendering(has_bootstrap, tuple(map(_reduced, kept)))


@cache
def job_template() -> str:
    """Return the template from which `kvorum rollout restore-job` makes its Job."""
    return one(manifests(template()), "ConfigMap", DESIRED)["data"]["restore-job"]


def _annotations(manifest: Manifest) -> Mapping[str, str]:
    return manifest["metadata"].get("annotations", {})


def _reduced(manifest: Manifest) -> Resource:
    annotations = _annotations(manifest)
    events = tuple(filter(None, annotations.get("helm.sh/hook", "").split(",")))
    resource = Resource(manifest["kind"], manifest["metadata"]["name"], events)
    if resource.kind == "ConfigMap":
        data = (x for x in manifest["data"].items() if x[0] not in ("pods", "restore-job"))
        return resource._replace(data=tuple(data))
    pod = manifest["spec"]["template"]["spec"]
    for container in (*pod.get("initContainers", ()), *pod["containers"]):
        if container["args"][:2] == ["rollout", "after"]:
            resource = resource._replace(needs_all_voters=True)
        elif container["args"][:2] == ["rollout", "restore"]:
            resource = resource._replace(args=tuple(container["args"]))
    return resource
