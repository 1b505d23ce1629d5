"""The inputs of a restore's :mod:`.plan`, and the steps that it returns."""

from collections.abc import Collection

from msgspec import Struct

from kvorum.restore.request import RestoreRequest
from kvorum.restore.survey import Survey


class Attempt(Struct, frozen=True, kw_only=True):
    """One Job's attempt at a request. ``name`` identifies the Job, in all its pods, to nodes."""

    request: RestoreRequest
    name: str
    started_s: float  # since 1970
    only_waits: bool = False  # it changes nothing, and succeeds when the restore is complete
    survivor: str = ""  # the node whose data is restored in place of a backup
    undoes: str = ""  # the replaced cluster whose data is restored in place of a backup


class Progress(Struct, frozen=True, kw_only=True):
    """What a coordinator remembers between steps."""

    loaded: str = ""  # the cluster ID of its snapshot
    saw_unfinished: bool = False  # it has seen the cluster before the restore was complete
    is_settled: bool = False  # the nodes have been in the same situation for a while
    is_untouched: bool = False  # it knows that no node has switched, not even an absent one
    is_stopping: bool = False  # its Job was deleted, or its pod evicted


class Claim(Struct, frozen=True):
    node: str


class Load(Struct, frozen=True):
    pass


class Stage(Struct, frozen=True):
    node: str


class Switch(Struct, frozen=True):
    """Restart a node with the staged data of ``cluster_id``, or empty if that is ""."""

    node: str
    cluster_id: str


class Wait(Struct, frozen=True):
    why: str


class Abort(Struct, frozen=True):
    """Close the request, and fail."""

    why: str


class Repeated(Struct, frozen=True):
    """Fail, because another Job has carried out this command."""

    why: str


class Finished(Struct, frozen=True):
    """Succeed. ``replaced`` is the cluster that an undo would bring back, if there is one."""

    message: str
    replaced: str = ""


Step = Claim | Load | Stage | Switch | Wait | Abort | Repeated | Finished


def wait_for_absent(survey: Survey, nodes: Collection[str]) -> Wait | None:
    """Return a step that waits for the first of ``nodes`` that has not responded, or None."""
    absent = [node for node in nodes if node in survey.absent]
    return Wait(f"{absent[0]}: {survey.absent[absent[0]]}") if absent else None
