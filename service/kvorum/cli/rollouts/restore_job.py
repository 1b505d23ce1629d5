"""The `kvorum rollout restore-job` command, which prints a restore Job for `kubectl create`."""

import math
import os
import re
import secrets
import time
from collections.abc import Iterator, Sequence
from pathlib import Path, PurePosixPath
from typing import cast

from kvorum.backup.files import time_text
from kvorum.cli.arguments import parse
from kvorum.cli.node_setup import node_settings
from kvorum.cli.output import counted, json_block
from kvorum.cli.parsers.rollouts import RestoreArguments, RestoreJobArguments
from kvorum.cli.rollouts.restore import restore_options, source_text
from kvorum.cli.session import reports_errors
from kvorum.cli.stdio import Console
from kvorum.restore.in_place.calls import OwnPod
from kvorum.restore.in_place.job import RestoreOptions
from kvorum.restore.in_place.manifest import (
    Manifest,
    Source,
    build_job,
    new_request,
    template_arguments,
)
from kvorum.restore.in_place.node_state import NodeState
from kvorum.restore.in_place.request import VALID_S
from kvorum.restore.in_place.undo import describe_replaced
from kvorum.util.addresses import short_name
from kvorum.util.reporting import InvalidOption, ToolError

_OBJECT_NAME = re.compile(r"[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?")


@reports_errors
def run_restore_job(arguments: RestoreJobArguments, console: Console) -> None:
    _check_options(arguments)
    settings = node_settings(None, os.environ)
    pod, now_s = OwnPod(settings), time.time()
    template, node = pod.job_template(), pod.state()
    if node.is_empty and arguments.from_node:
        raise ToolError(
            f"{settings.self_id} is empty, so it cannot name the data to replace",
            hint=f"Run this command in {arguments.from_node}.",
        )
    which = arguments.undo_last or arguments.undo
    undo = None if which is None else pod.cluster_to_bring_back(which, node)
    request, source = new_request(secrets.token_hex(4), node, now_s), _source(arguments, undo)
    words = [*template_arguments(template), "--request", request.text, *source.arguments]
    of_job = cast("RestoreArguments", parse(words, {}))
    options = restore_options(of_job, {}, now_s)  # as the Job will
    job = build_job(template, request, source)
    if undo is None:
        pod.record_intent()
        restored = source_text(arguments)
    else:
        restored = describe_replaced(node.history, undo)
    for line in _summary(job, options, settings.self_id, node, restored):
        console.warn(line)
    console.say(json_block(job))


def _check_options(arguments: RestoreJobArguments) -> None:
    of_backups = {
        "--until": arguments.until is not None,
        "--until-revision": arguments.until_revision is not None,
        "--chain": arguments.chain,
        "--identity-secret": arguments.identity_secret,
        "--claim": arguments.claim,
    }
    for option, is_given in of_backups.items():
        if is_given and arguments.source is None:
            raise InvalidOption(f"{option} applies to a backup, so it requires --from")
    names = {"--identity-secret": arguments.identity_secret, "--claim": arguments.claim}
    for option, name in names.items():
        if name and not _OBJECT_NAME.fullmatch(name):
            raise InvalidOption(f"{option} {name!r} is not the name of a Kubernetes object")


def _source(arguments: RestoreJobArguments, undo: str | None) -> Source:
    """Return what the Job restores. ``undo`` is the cluster that --undo or --undo-to selects."""
    values = {
        "--from": arguments.source,
        "--from-node": arguments.from_node or None,
        "--undo-to": undo,
        "--until": None if arguments.until is None else time_text(arguments.until),
        "--until-revision": arguments.until_revision,
        "--chain": arguments.chain,
        "--users": arguments.users,
        "--timeout": f"{math.ceil(arguments.timeout)}s",
    }
    return Source(
        arguments=[f"{option}={value}" for option, value in values.items() if value is not None],
        path=PurePosixPath(arguments.source) if isinstance(arguments.source, Path) else None,
        claim=arguments.claim,
        identity_secret=arguments.identity_secret,
    )


def _summary(
    job: Manifest, options: RestoreOptions, pod: str, node: NodeState, source: str
) -> Iterator[str]:
    """Say what the Job will replace, and how to follow and cancel it."""
    name, namespace = job["metadata"]["name"], job["metadata"]["namespace"]
    yield f"The Job {name} will REPLACE ALL DATA in the namespace {namespace}."
    yield f"  pods:      {_names((*options.voters, *options.read_replicas))}"
    yield f"  replaces:  {_data_text(pod, node)}"
    yield f"  with:      {source}"
    yield f"The manifest runs once, within {VALID_S // 60} minutes. Each pod keeps its old data."
    yield f"  its log:   kubectl -n {namespace} logs --follow job/{name}"
    yield f"  cancel:    kubectl -n {namespace} delete job {name}"


def _names(nodes: Sequence[str]) -> str:
    return ", ".join(map(short_name, nodes))


def _data_text(pod: str, node: NodeState) -> str:
    if node.is_empty:
        return f"nothing, because {pod} is empty. The Job fails if another pod has data"
    if (record := node.unfinished) and record.former_cluster_id:
        return f"cluster {record.former_cluster_id}, and the unfinished restore on {pod}"
    cluster = f"cluster {node.cluster_id}" if node.cluster_id else "a cluster"
    if node.keys is None:
        return f"{cluster}, whose data {pod} cannot read"
    text = f"{cluster}, with {counted(node.keys, 'key')} at revision {node.revision}"
    return text if node.has_leader else f"{text} on {pod}, which has no leader"
