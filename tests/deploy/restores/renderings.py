"""What the chart renders for an operation, reduced to the objects that take part in a restore.

Helm runs once for each kind of operation, with placeholders that are then replaced.
"""

import json
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import NamedTuple

from tests.deploy.chart.helm import NAMESPACE, Manifest, manifests, one, template
from tests.deploy.chart.live_releases import live

DESIRED = "prod-kvorum-desired"
SURVIVOR = 2
BOOTSTRAP = "bootstrap"
_ID, _REPLACES, _VERSION = "placeholder", "0123456789abcdef", "4711"
_SOURCES = {"backup": {"from": "s3://backups"}, "survivor": {"fromPod": f"prod-kvorum-{SURVIVOR}"}}

Pairs = tuple[tuple[str, str], ...]


class Values(NamedTuple):
    """The ``restore`` values. ``source`` is "backup", "survivor", or "" for none.

    With the source ``BOOTSTRAP``, they are the ``bootstrap`` values instead.
    """

    source: str = ""
    id: str = ""
    replaces: str = ""


class Resource(NamedTuple):
    """A ConfigMap with its ``data``, or a Job with the restore command that it runs, if any."""

    kind: str
    name: str
    events: tuple[str, ...]  # empty unless it is a hook
    is_deleted_on_failure: bool
    data: Pairs = ()
    args: tuple[str, ...] = ()
    variables: tuple[tuple[str, str, str], ...] = ()  # the variable, its ConfigMap and its key
    needs_all_voters: bool = False  # it then runs `kvorum rollout after`


class Rendering(NamedTuple):
    values: Values
    request: str
    resources: tuple[Resource, ...]  # hooks in their order

    def hooks(self, event: str) -> list[Resource]:
        return [each for each in self.resources if event in each.events]

    @property
    def ordinary(self) -> list[Resource]:
        return [each for each in self.resources if not each.events]


@cache
def render(chart: Path, values: Values, applied: str | None, number: int) -> Rendering:
    """Render against a release whose request is ``applied``, or without cluster access if None.

    ``number`` stands for the revision and the version of the hook's ConfigMap.
    """
    offline = _substituted(chart, values, "offline", number)
    if applied is None:
        return offline
    is_kept = bool(applied) and applied == offline.request
    return _substituted(chart, values, "kept" if is_kept else "live", number)


def _substituted(chart: Path, values: Values, how: str, number: int) -> Rendering:
    request_id = f"{values.id}@{values.replaces}".rstrip("@")

    def fill(text: str) -> str:
        return text.replace(f"{_ID}@{_REPLACES}", request_id).replace(_VERSION, str(number))

    resources = []
    for each in _template(chart, values.source, how):
        data = tuple((key, fill(value)) for key, value in each.data)
        resources.append(each._replace(data=data, args=tuple(map(fill, each.args))))
    desired = next(dict(each.data) for each in resources if each.name == DESIRED)
    suffix = json.dumps(desired)  # The name of an ordinary Job has a hash of these.
    named = [
        each._replace(name=each.name + suffix) if each.kind == "Job" and not each.events else each
        for each in resources
    ]
    return Rendering(values, desired["restore"], tuple(named))


@cache
def _template(chart: Path, source: str, how: str) -> list[Resource]:
    restore = {"id": _ID, "replaces": _REPLACES, **_SOURCES[source]} if source in _SOURCES else {}
    values = {f"restore.{name}": value for name, value in restore.items()}
    if source == BOOTSTRAP:
        values = {"bootstrap.from": "s3://backups"}
    if how == "offline":
        found = manifests(template(values, chart=chart))
    else:
        desired = one(manifests(template(values, chart=chart)), "ConfigMap", DESIRED)
        metadata = {"name": "prod-kvorum-restore-upgraded", "resourceVersion": _VERSION}
        last = desired | {"metadata": desired["metadata"] | metadata | {"namespace": NAMESPACE}}
        found = live(values, last, *([desired] if how == "kept" else []), chart=chart)
    found.sort(key=lambda each: int(_annotations(each).get("helm.sh/hook-weight", 0)))
    return [
        _reduced(each)
        for each in found
        if each["kind"] == "Job"
        or (each["kind"] == "ConfigMap" and {"restore", "operation"} & each["data"].keys())
    ]


@cache
def job_template() -> str:
    """Return the template from which `kvorum rollout restore-job` makes its Job."""
    return one(manifests(template()), "ConfigMap", DESIRED)["data"]["restore-job"]


def _annotations(manifest: Manifest) -> Mapping[str, str]:
    return manifest["metadata"].get("annotations", {})


def _reduced(manifest: Manifest) -> Resource:
    annotations = _annotations(manifest)
    events = tuple(filter(None, annotations.get("helm.sh/hook", "").split(",")))
    is_deleted = "hook-failed" in annotations.get("helm.sh/hook-delete-policy", "")
    resource = Resource(manifest["kind"], manifest["metadata"]["name"], events, is_deleted)
    if resource.kind == "ConfigMap":
        data = (x for x in manifest["data"].items() if x[0] not in ("pods", "restore-job"))
        return resource._replace(data=tuple(data))
    pod = manifest["spec"]["template"]["spec"]
    for container in (*pod.get("initContainers", ()), *pod["containers"]):
        if container["args"][:2] == ["rollout", "after"]:
            resource = resource._replace(needs_all_voters=True)
        elif container["args"][:2] == ["rollout", "restore"]:
            variables = tuple(
                (each["name"], source["name"], source["key"])
                for each in container["env"]
                if (source := each.get("valueFrom", {}).get("configMapKeyRef"))
            )
            resource = resource._replace(args=tuple(container["args"]), variables=variables)
    return resource
