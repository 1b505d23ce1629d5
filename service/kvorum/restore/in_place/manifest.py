"""The Kubernetes Job of a restore command, built from the chart's template without I/O.

The template is a complete Job whose container runs `kvorum rollout restore` for the release's
pods. It lacks only the name, the request, the source, and the volumes that the source needs.
"""

from collections.abc import Sequence
from pathlib import PurePosixPath
from typing import Any, Final

import msgspec
from msgspec import Struct

from kvorum.restore.in_place.node_state import NodeState
from kvorum.restore.in_place.request import ReplaceToken, RestoreRequest
from kvorum.util.reporting import InvalidOption, ToolError

_BACKUPS: Final = PurePosixPath("/backups")
_IDENTITIES: Final = "/etc/kvorum/identity"
_CLAIM_ANNOTATION: Final = "kvorum/backup-claim"
_SCRATCH_VOLUME: Final = "node-data"

type Manifest = dict[str, Any]


class Source(Struct, frozen=True, kw_only=True):
    """What a Job restores, and what it needs to read that."""

    arguments: Sequence[str]  # of `kvorum rollout restore`
    path: PurePosixPath | None = None  # of a backup that is not in S3
    claim: str = ""  # the PVC for /backups, if it is not that of the release's backups
    identity_secret: str = ""


def new_request(name: str, node: NodeState, now_s: float) -> RestoreRequest:
    """Return a request that may replace the data of this node's cluster, until it expires."""
    return RestoreRequest.command(name, ReplaceToken.issue(*node.data_names[0], now_s))


def template_arguments(template: str) -> list[str]:
    """Return the command line of the template's container. Raises ToolError."""
    return list(_parts(template)[2]["args"])


def job_prefix(template: str) -> str:
    """Return the name of a command's Job, without that of its request. Raises ToolError."""
    return f"{_parts(template)[0]['metadata']['name']}-"


def build_job(template: str, request: RestoreRequest, source: Source) -> Manifest:
    """Complete the template. Raises ToolError."""
    job, pod, container = _parts(template)
    metadata = job["metadata"]
    metadata["name"] = job_prefix(template) + request.name
    release_claim = metadata.pop("annotations", {}).get(_CLAIM_ANNOTATION, "")
    arguments = ["--request", request.text, *source.arguments]

    def mount(name: str, path: str, volume: Manifest) -> None:
        others = [other for other in container["volumeMounts"] if other["mountPath"] != path]
        container["volumeMounts"] = [*others, {"name": name, "mountPath": path, "readOnly": True}]
        pod["volumes"].append({"name": name, **volume})

    if source.path is not None:
        claim = source.claim or release_claim
        if claim and source.path.is_relative_to(_BACKUPS):
            mount("restore-backups", str(_BACKUPS), {"persistentVolumeClaim": {"claimName": claim}})
        _check_mounted(source.path, container["volumeMounts"])
    if source.identity_secret:
        # It is optional, so that a wrong name fails the Job instead of leaving it pending.
        secret = {"secretName": source.identity_secret, "optional": True, "defaultMode": 0o440}
        mount("restore-identity", _IDENTITIES, {"secret": secret})
        arguments += ["--identity-dir", _IDENTITIES]
    # Kubernetes would expand $(NAME), and reduces $$ to $.
    container["args"] += [argument.replace("$", "$$") for argument in arguments]
    return job


def _parts(template: str) -> tuple[Manifest, Manifest, Manifest]:
    """Return a template's Job, its pod spec and its container."""
    try:
        job = msgspec.json.decode(template, type=Manifest)
        pod = job["spec"]["template"]["spec"]
        return job, pod, pod["containers"][0]
    except (msgspec.DecodeError, LookupError, TypeError) as error:
        raise ToolError(f"the chart's template of the restore Job is invalid: {error}") from error


def _check_mounted(path: PurePosixPath, mounts: Sequence[Manifest]) -> None:
    volumes = {mount["name"] for mount in mounts if path.is_relative_to(mount["mountPath"])}
    if _SCRATCH_VOLUME in volumes:
        raise InvalidOption(
            f"the Job cannot read {path}, because it runs in another pod",
            hint="Use --undo-to for a before-restore directory, or --from-node for a pod's data.",
        )
    if not volumes:
        raise InvalidOption(
            f"the Job cannot read {path}, because it has no volume there",
            hint=f"Give an s3:// URL, or a path below {_BACKUPS} and its PVC with --claim.",
        )
