"""Which copy of a replaced cluster's data an undo restores.

Voters switch one after another, and the old cluster acknowledges writes until it loses its
majority. So their copies differ. Every acknowledged write is on a majority, and the most up-to-date
log of any set of voters that overlaps all majorities has all of them (thesis §3.6.1).
"""

from collections.abc import Callable, Collection, Mapping, Sequence

from kvorum.restore.in_place.advice import failure_text
from kvorum.restore.in_place.lineage import RestoreHistory, minute_text
from kvorum.restore.in_place.node_state import Copy, NodeState
from kvorum.util.reporting import InvalidOption, ToolError
from kvorum.util.shell import option_text


def cluster_to_bring_back(choice: str, node: NodeState, kept: Mapping[str, str]) -> str:
    """Return the ID of the replaced cluster that an operator has chosen. Raises ToolError.

    ``choice`` is that ID, "last", or one of the node's directories. ``kept`` has the cluster IDs
    of those by name, oldest first.
    """
    if choice == "last":
        record = node.history.replacement_of(node.cluster_id)
        if record is None:  # Old data may have no record, so take the newest directory.
            cluster_id = next(reversed([*kept.values()]), "")
        else:
            cluster_id = record.former_cluster_id
        if cluster_id:
            _check_is_last(node, cluster_id)
            return cluster_id
        raise ToolError("this pod knows of no restore that has replaced data")
    if choice in kept:
        return kept[choice]
    replaced = {record.former_cluster_id for record in node.history.replacements}
    if choice in {*kept.values(), *replaced}:
        return choice
    found = ", ".join(f"{name} (cluster {cluster_id})" for name, cluster_id in kept.items())
    raise InvalidOption(
        f"--undo-to {choice} is neither a directory of this pod nor a cluster that was replaced",
        hint=f"This pod has {found or 'no old data'}.",
    )


def _check_is_last(node: NodeState, replaced: str) -> None:
    """Reject ``--undo`` if the operator may mean a later restore, which has replaced nothing."""
    history = node.history
    if failure := history.last_failure_of(node.cluster_id):
        why = failure_text(failure)
    elif node.cluster_id in history.requested:
        why = "the last restore has not run: its Job is waiting, was deleted, or was never created"
    else:
        return
    raise ToolError(
        f"{why}. It has not replaced this pod's data, so there is nothing to undo",
        hint=f"To undo the restore before it, use {option_text('--undo-to', replaced)}. "
        f"That replaces the current "
        f"data with {describe_replaced(history, replaced)}.",
    )


def describe_replaced(history: RestoreHistory, cluster_id: str) -> str:
    """Say from when the data of a replaced cluster is, and which revision it has reached."""
    switches = [switch for switch in history.switches if switch.former_cluster_id == cluster_id]
    records = [record for record in history.replacements if record.former_cluster_id == cluster_id]
    if records:  # If several restores have replaced it, the earlier ones were left unfinished.
        last = max(records, key=history.switched_s)
        switches = [switch for switch in switches if switch.cluster_id == last.cluster_id]
        time_s = history.switched_s(last)
    else:
        time_s = max((switch.time_s for switch in switches), default=0)
    when = f"at {minute_text(time_s)}" if time_s else "when it was replaced, at an unknown time"
    text = f"the data that cluster {cluster_id} had {when}"
    # A node can apply a few more writes while it stops.
    if revision := max((switch.former_revision for switch in switches), default=0):
        return f"{text}, when it had reached revision {revision}"
    return f"{text} (`kvorum snapshot status` shows the revision of each before-restore-N)"


def copy_to_bring_back(
    cluster_id: str,
    copies: Mapping[str, Sequence[Copy]],
    voters: Collection[str],
    report: Callable[[str], None],
) -> tuple[str, Copy]:
    """Choose among the nodes' copies of a cluster, and report the choice. Raises ToolError."""
    found = [(node, copy) for node in copies for copy in copies[node]]
    for node, copy in found:
        if copy.last is None:
            report(f"warning: {_place(node, copy)} cannot be read: {' '.join(copy.warnings)}")
    readable = [(node, copy) for node, copy in found if copy.last is not None]
    if not readable:
        raise ToolError(f"no node has a readable copy of the data of cluster {cluster_id}")
    intact = {node for node, copy in readable if node in voters and not copy.warnings}
    # Half of the voters overlap every majority: two of three or four, and three of five.
    if 2 * len(intact) < len(voters):
        report(
            f"warning: only {len(intact)} of the {len(voters)} voters have an intact copy of "
            f"cluster {cluster_id}, so its last writes may be missing"
        )
    node, copy = max(readable, key=lambda each: (each[1].is_trusted, each[1].last))
    report(f"the newest copy of cluster {cluster_id} is {_place(node, copy)}")
    return node, copy


def _place(node: str, copy: Copy) -> str:
    return f"{copy.directory or 'the current data'} on {node}"
