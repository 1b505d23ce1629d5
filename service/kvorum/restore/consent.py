"""Whether a restore command may replace the data that the nodes have.

A token (:mod:`kvorum.restore.replace_token`) names one cluster's data for a short time. Every
restore changes the cluster ID, so a request that has run does not match again.
"""

from kvorum.restore.replace_token import UNKNOWN_UID, VALID_S, ReplaceToken
from kvorum.restore.request import EMPTY, RestoreRequest
from kvorum.restore.survey import Survey
from kvorum.util.addresses import short_name

_CLOCK_SKEW_S = 900
"""How far ahead the clock of the machine that issued a token may be."""


def objection(request: RestoreRequest, survey: Survey, now_s: float) -> str:
    """Say why the request must not replace the nodes' data, or return ""."""
    if request.is_bootstrap:
        return "a node has data" if survey.has_data else ""
    if (token := request.token) is None:
        return "the manifest names no data to replace"
    return _expiry_problem(token, now_s) or _other_data(token, survey) or _other_voters(survey)


def _expiry_problem(token: ReplaceToken, now_s: float) -> str:
    expiry = f"{token.expiry:%Y-%m-%d %H:%M} UTC"
    if now_s > token.expires_s:
        return f"the manifest expired at {expiry}"
    if token.expires_s - now_s > VALID_S + _CLOCK_SKEW_S:
        return f"the manifest expires at {expiry}, more than {VALID_S // 60} minutes from now"
    return ""


def _other_data(token: ReplaceToken, survey: Survey) -> str:
    """Say how the nodes' data differs from what a command names, or return "".

    A node that an unfinished restore has switched also stands for the cluster that it has left.
    """
    named = (token.cluster_uid, token.cluster_id)
    current = survey.current
    switched = [
        state
        for state in survey.states.values()
        if state.unfinished and state.unfinished.former_cluster_id in survey.clusters
    ]
    if any(named in state.data_names for state in (*current.values(), *switched)):
        return ""
    node, state = next(iter(current.items()))
    found = _data_text(*state.data_names[0])
    return f"the manifest was made for {_data_text(*named)}, but {short_name(node)} has {found}"


def _other_voters(survey: Survey) -> str:
    """Name the voters that were added since the manifest was made. They would keep the old data."""
    voters = {voter for node in survey.states.values() if node.has_leader for voter in node.voters}
    if added := sorted(voters.difference(survey.voters)):
        names = ", ".join(map(short_name, added))
        return f"the manifest is for {len(survey.voters)} voters, but the cluster also has {names}"
    return ""


def _data_text(uid: str, cluster_id: str) -> str:
    if cluster_id == EMPTY:
        return f"the empty volume {uid}"
    if cluster_id == UNKNOWN_UID:
        return "unreadable data"
    return f"the data of cluster {cluster_id} (UID {uid})"
