"""Messages to operators about a restore: what has happened to the cluster, and what to do."""

from collections.abc import Collection, Sequence

from kvorum.restore.request import RestoreRequest
from kvorum.restore.survey import Survey
from kvorum.util.addresses import pod_of, short_name
from kvorum.util.shell import option_text, shell_line

NOTICE_S = 7 * 24 * 3600
"""How long the status notes a restore."""

GUIDE = "docs/how-to/restore-on-kubernetes.md"


def kubectl_for(node: str) -> str:
    """Return the start of a kubectl command in the namespace of the pod with this peer address."""
    pod = pod_of(node)
    return "kubectl" if pod is None else shell_line(["kubectl", "-n", pod[1]])


def restore_command(node: str, options: str) -> str:
    """Return the pipeline that starts a restore, for the pod with this peer address."""
    pod = shell_line([short_name(node)])
    kubectl = kubectl_for(node)
    return f"{kubectl} exec {pod} -- kvorum rollout restore-job {options} | {kubectl} create -f -"


def undo_advice(voters: Sequence[str], replaced: str) -> str:
    command = restore_command(voters[0], option_text("--undo-to", replaced))
    return f"each node has kept its old data. To undo this restore, run: {command}"


def finishing_command(restored_node: str) -> str:
    """Return the command that gives all voters the data of one that has switched."""
    return restore_command(restored_node, option_text("--from-node", short_name(restored_node)))


def consequences(
    request: RestoreRequest, survey: Survey, switched: Collection[str], *, is_untouched: bool
) -> str:
    """Say what a failed request has done to the data, and what to do next.

    ``survey`` is from after the request was closed. ``switched`` are the nodes that have confirmed
    their switch, and may not respond because they are restarting. ``is_untouched`` means that no
    other node can have switched.
    """
    restored = survey.restored(request).items()
    changed = {node for node, state in restored if request.created(state.cluster_id)}
    changed |= survey.absent.keys() & switched
    unknown = [node for node in survey.voters if node in survey.absent and node not in changed]
    if 2 * len(changed & {*survey.voters}) > len(survey.voters):
        return (
            "The data was replaced, and is served whenever a majority of the voters runs. Another "
            "restore would discard the writes since then."
        )
    facts = []
    if changed:
        facts.append(f"The restored data is on a minority: {', '.join(sorted(changed))}.")
    if unknown and not is_untouched:
        facts.append(f"It is unknown whether the data of {', '.join(unknown)} was replaced.")
    done = " ".join(facts) or "No data was changed."
    return f"{done} {_next_steps(request, survey, changed)}"


def _next_steps(request: RestoreRequest, survey: Survey, changed: Collection[str]) -> str:
    start = "" if survey.has_all_voters else "Start all voters. "
    if changed:
        command = finishing_command(min(changed))
        back = (
            " To keep the old data instead, copy any before-restore directories of that minority, "
            "and replace its volumes."
        )
        return f"{start}To finish the restore, run `{command}`.{back if survey.has_leader else ''}"
    if request.is_bootstrap:
        return (
            f"{start}To try again, delete this Job, and upgrade or sync. To start without data, "
            "remove the bootstrap values."
        )
    pod = next(iter(survey.current), survey.voters[0])
    return f"{start}To restore, run `{restore_command(pod, '…')}`."
