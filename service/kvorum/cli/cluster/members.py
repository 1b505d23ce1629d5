"""The `kvorum member` and `kvorum transfer` commands, and the cluster requests they share."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from msgspec import Raw
from msgspec.structs import replace

from kvorum.cli.cluster.view import status_call
from kvorum.cli.errors import CACERT_HINT, endpoint_failure, has_unknown_ca, hint_of
from kvorum.cli.output import Result, columns, counted
from kvorum.cli.parsers.cluster import (
    AddArguments,
    PromoteArguments,
    RemoveArguments,
    TransferArguments,
)
from kvorum.cli.parsers.common import ClientArguments
from kvorum.cli.session import options_of, reports_errors
from kvorum.cli.stdio import Console
from kvorum.client.environment import ClientOptions
from kvorum.client.errors import ClientError, DeadlineExceeded, OutcomeUnknown
from kvorum.client.model import Member, Members
from kvorum.client.request import Call
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire import calls
from kvorum.client.wire.cluster_tag import KnownCluster
from kvorum.client.wire.retry import Cause, causes_of, single_endpoint_router
from kvorum.rollout.plan import voters_of
from kvorum.util.addresses import split_address
from kvorum.util.reporting import ClusterUnavailable, ToolError, UnknownOutcome
from kvorum.util.shell import in_backticks

# --- Requests --------------------------------------------------------------------------------
#
# Each endpoint is tried once, in order. A membership change moves on to the next endpoint only if
# the previous one certainly did not apply it: it was unreachable, or it said so. Any other failure
# ends the command, because the outcome is unknown.


_CONNECT_S = 5.0
_READ_S = 5.0
_CHANGE_S = 60.0
"""The timeout of a membership change. Nodes time out first, after REQUEST_TIMEOUT_MS (5 s)."""

_HINT = (
    "Check that a node is running there and that this is its REST_ADDRESS, or set --endpoint or "
    "KVORUM_ENDPOINT to a comma-separated list of URLs."
)


@dataclass
class MembershipClient:
    """A client for membership requests that raises :class:`ToolError` for every error.

    Each request uses new connections, so behind a Service it may reach a different node. All of
    them go to the cluster that the first one reached.
    """

    options: ClientOptions
    timeout_s: float | None = None  # per endpoint; the default depends on the type of request
    known: KnownCluster | None = None

    def send[T](self, call: Call[T]) -> T:
        """Send a request and return the first successful response."""
        with self._client(_CHANGE_S if call.is_write else _READ_S) as client:
            return client.executor.run(call)

    def members(self) -> tuple[bytes, Members]:
        """Return the member list from the leader if it is an endpoint, else the first response."""
        call = _with_body(calls.members())
        with self._client(_READ_S) as client:
            first = client.executor.run(call)
            if first[1].is_leader:
                return first
            router = client.executor.router
            endpoints, current = router.endpoints, router.endpoints.index(router.current)
            for endpoint in endpoints[current + 1 :]:  # the earlier ones have failed
                with suppress(ClientError):
                    only = single_endpoint_router(endpoint, router.cluster)
                    other = client.executor.run(call, router=only)
                    if other[1].is_leader:
                        return other
        return first

    @contextmanager
    def _client(self, limit_s: float) -> Iterator[ToolClient]:
        limit_s = self.timeout_s or limit_s
        limits = ClientOptions(
            timeout_s=limit_s * len(self.options["endpoints"]),
            connect_timeout_s=min(limit_s, _CONNECT_S),
            attempt_timeout_s=limit_s,
        )
        try:
            with ToolClient(one_round=True, **self.options | limits) as client:
                router = client.executor.router
                router.cluster = self.known = self.known or router.cluster
                yield client
        except ClientError as error:
            raise _failure(error) from error


def _with_body[T](call: Call[T]) -> Call[tuple[bytes, T]]:
    """Make a call without ``on_error`` also return the raw response."""
    return replace(call, read=lambda response: (response.body, call.read(response)))  # type: ignore[arg-type]  # it changes T


def _failure(error: ClientError) -> ToolError:
    if isinstance(error, OutcomeUnknown):
        return UnknownOutcome(f"{error.detail}. Check the result with `kvorum member list`.")
    if isinstance(error, DeadlineExceeded):
        causes = causes_of(error)
        lines = [endpoint_failure(url, error.reasons[url], cause) for url, cause in causes.items()]
        if has_unknown_ca(error):
            lines.append(CACERT_HINT)
        elif not all(cause is Cause.BUSY for cause in causes.values()):
            lines.append(_HINT)
        return ClusterUnavailable("\n  ".join(lines))
    text = error.problem.detail if error.problem else error.detail
    return ToolError(text, hint=hint_of(error))


# --- Text output -----------------------------------------------------------------------------

UNKNOWN = "-"


def member_table(response: Members) -> str:
    """Format the members as a table, followed by notes."""
    rows = [("ID", "NAME", "ROLE", "STATE", "LAG"), *map(_row, response.members)]
    return "\n".join([*columns(rows), "", *_notes(response)])


def _row(member: Member) -> tuple[str, ...]:
    states = {None: UNKNOWN, True: "active", False: "silent"}
    state = "leader" if member.is_leader else states[member.active]
    lag = UNKNOWN if member.lag is None else str(member.lag)
    return member.id, member.name or UNKNOWN, member.role, state, lag


def _notes(response: Members) -> list[str]:
    remarks = [f"cluster {response.cluster_id}, members as of log entry {response.index}"]
    if response.is_joint:
        remarks.append("a membership change is in progress")
    if not response.is_leader:
        leader = response.leader_id or "unknown; see /readyz"
        remarks.append(
            f"state and lag are known only to the leader ({leader}), and this response is "
            "from another node"
        )
    return remarks


def _voters_text(members: Members) -> str:
    """Describe the number of voters, and how many can fail if that is known."""
    if members.margin is not None:
        return voters_of(members)
    count = sum(member.role == "voter" for member in members.members)
    return f"{counted(count, 'voter')}; `status` shows how many may fail"


def learner_instructions(member: Member, response: Members) -> str:
    """Return the instructions to print after adding a learner."""
    promote = in_backticks("member", "promote", member.address)
    return (
        f"added {member.id} as a learner\n"
        f"{_loopback_warning(member, response)}"
        f"Next, start the node with SELF_ADDRESS={member.address} "
        "and the other members in OTHER_NODES.\n"
        "A previously removed node moves its old data aside automatically.\n"
        f"When `member list` shows LAG 0, run {promote}.\n"
        "Use the same connection options for both commands."
    )


def _loopback_warning(member: Member, response: Members) -> str:
    """Return a warning if a new remote member cannot reach members on loopback, or ""."""
    local = [member.address for member in response.members if _is_local(member.address)]
    if not local or _is_local(member.address):
        return ""
    return (
        f"Warning: other machines cannot reach {', '.join(local)}.\n"
        "A node on another machine cannot join. In that case, run `member remove "
        f"{member.address}`\n"
        "and restore a backup on all machines instead (docs/getting-started/install.md).\n"
    )


def _is_local(address: str) -> bool:
    return split_address(address)[0] in ("localhost", "127.0.0.1", "::1")


# --- Commands --------------------------------------------------------------------------------


def _cluster_of(arguments: ClientArguments) -> MembershipClient:
    return MembershipClient(options_of(arguments.connection), arguments.connection.timeout_s)


def _result(body: bytes, text: str) -> Result:
    """Return a summary, with the node's own response as JSON."""
    return Result(Raw(body), text, raw=body.decode())


@reports_errors
def run_list(arguments: ClientArguments, _console: Console) -> Result:
    body, members = _cluster_of(arguments).members()
    return _result(body, member_table(members))


@reports_errors
def run_add(arguments: AddArguments, _console: Console) -> Result:
    body, members = _cluster_of(arguments).send(_with_body(calls.add_member(arguments.address)))
    if members.member is None:
        return _result(body, f"{arguments.address} was added, but has since been removed")
    return _result(body, learner_instructions(members.member, members))


@reports_errors
def run_promote(arguments: PromoteArguments, _console: Console) -> Result:
    body, members = _cluster_of(arguments).send(_with_body(calls.promote_member(arguments.id)))
    promoted = arguments.id
    if member := members.member:
        promoted = f"{member.id} ({member.name})" if member.name else member.id
    return _result(body, f"promoted {promoted} to voter: {_voters_text(members)}")


@reports_errors
def run_remove(arguments: RemoveArguments, console: Console) -> Result:
    cluster = _cluster_of(arguments)
    if console.stdin.isatty() and not arguments.yes:
        console.warn(member_table(cluster.members()[1]))
        question = f"Permanently remove {arguments.id}? Its ID cannot be reused. [y/N]"
        if not console.confirm(question):
            raise ToolError("nothing was removed")
    margins = _margins_if_removed(cluster)
    body, members = cluster.send(_with_body(calls.remove_member(arguments.id)))
    removed = margins.keys() - {member.id for member in members.members}
    if members.margin is None and len(removed) == 1:  # The leader was removed.
        members = replace(members, margin=margins[removed.pop()])
    return _result(body, f"removed {arguments.id}: {_voters_text(members)}")


def _margins_if_removed(cluster: MembershipClient) -> dict[str, int | None]:
    """Return how many voters could fail after the removal of each member, by its ID."""
    try:
        status = cluster.send(status_call())
    except ToolError:  # The removal may still succeed, and reports its own error.
        return {}
    return {member.id: member.margin_if_removed for member in status.members}


@reports_errors
def run_transfer(arguments: TransferArguments, _console: Console) -> Result:
    body, leader = _cluster_of(arguments).send(_with_body(calls.transfer_leadership(arguments.id)))
    return _result(body, f"{leader} is now the leader")
