"""`kvorum member list|add|promote|remove` and `kvorum transfer`, from arguments to exit code."""

from argparse import Namespace
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import TypeVar

import msgspec
from msgspec import Struct, structs

from kvorum.addresses import split_address
from kvorum.cli.console import Console, Exit
from kvorum.cli.errors import CACERT_HINT, CommandFailed, failed, hint_of
from kvorum.cli.output import columns, counted
from kvorum.cli.session import Access, Run, access_of, reports_errors
from kvorum.client import Client, calls
from kvorum.client.errors import ClientError, DeadlineExceeded, OutcomeUnknown
from kvorum.client.http import UNKNOWN_CA
from kvorum.client.model import Member, Members
from kvorum.client.request import Call, Response, decoded
from kvorum.client.retry import single_endpoint_router
from kvorum.health_issues import Kind

# --- asking:
# Asking a cluster about its members: each endpoint once, until one answers.
#
# A change goes to the next endpoint only if the one before certainly did nothing: it could not be
# reached, or its node said so. Any other failure ends the command, because nobody knows whether the
# change was made.

T = TypeVar("T")

_CONNECT_S = 5.0
_READ_S = 5.0
_CHANGE_S = 60.0
"""A node gives up before that: REQUEST_TIMEOUT_MS is 5 s, unless it was raised."""

_NOT_NOW = ("429 ", "503 ")
"""What a node answers that may do it later."""
_HINT = (
    "Is a node running there, and is that its REST_ADDRESS? Name others with --endpoint or "
    "KVORUM_ENDPOINT: URLs, separated by commas, are tried in turn."
)


class Cluster:
    """A cluster, by some of its nodes. Raises :class:`CommandFailed` for whatever goes wrong.

    Each question has connections of its own: behind a Service they may lead to another node.
    """

    def __init__(
        self, endpoints: Sequence[str], access: Access, timeout_s: float | None = None
    ) -> None:
        """``timeout_s``: for each endpoint to answer; None: as long as it takes by itself."""
        self._endpoints = endpoints
        self._timeout_s = timeout_s
        self._access = access

    def ask(self, call: Call[T]) -> tuple[bytes, T]:
        """The first endpoint's answer that is one: its body, and what that says."""
        with self._client(_CHANGE_S if call.is_write else _READ_S) as client:
            return client.run(_with_body(call))

    def members(self) -> tuple[bytes, Members]:
        """As the leader sees them, if an endpoint leads; otherwise as the first one does."""
        call = _with_body(calls.members())
        with self._client(_READ_S) as client:
            first = client.run(call)
            if first[1].is_leader:
                return first
            endpoints = client.router.endpoints
            answered = endpoints.index(client.router.current)
            for endpoint in endpoints[answered + 1 :]:  # those before it have failed
                with suppress(ClientError):
                    other = client.run(call, router=single_endpoint_router(endpoint))
                    if other[1].is_leader:
                        return other
        return first

    @contextmanager
    def _client(self, limit_s: float) -> Iterator[Client]:
        limit_s = self._timeout_s or limit_s
        try:
            with Client(
                self._endpoints,
                timeout_s=limit_s * len(self._endpoints),
                connect_timeout_s=min(limit_s, _CONNECT_S),
                attempt_timeout_s=limit_s,
                **self._access,
            ) as client:
                client.limits = structs.replace(client.limits, one_round=True)
                yield client
        except ClientError as error:
            raise _failure(error) from error


def _with_body(call: Call[T]) -> Call[tuple[bytes, T]]:
    def read(answer: Response) -> tuple[bytes, T]:
        return answer.body, call.read(answer)

    def on_error(error: ClientError) -> tuple[bytes, T]:
        if call.on_error is None:
            raise error
        return b"", call.on_error(error)

    return replace(call, read=read, on_error=on_error)  # type: ignore[arg-type, return-value]  # it changes T


def _failure(error: ClientError) -> CommandFailed:
    if isinstance(error, OutcomeUnknown):
        return CommandFailed(Exit.UNKNOWN, f"{error.detail}: `kvorum member list` shows it.")
    if isinstance(error, DeadlineExceeded):
        lines = [_refusal(endpoint, reason) for endpoint, reason in error.reasons.items()]
        if UNKNOWN_CA in error.reasons.values():
            lines.append(CACERT_HINT)
        elif not all(reason.startswith(_NOT_NOW) for reason in error.reasons.values()):
            lines.append(_HINT)
        return CommandFailed(Exit.UNAVAILABLE, "\n  ".join(lines))
    text = error.problem.detail if error.problem else error.detail
    return failed(text, hint=hint_of(error))


def _refusal(endpoint: str, reason: str) -> str:
    if reason.startswith(_NOT_NOW):
        return f"{endpoint} cannot do it now: {reason[4:]}"
    if reason.startswith("cannot be reached"):
        return f"{endpoint} {reason}"
    return f"{endpoint} did not answer properly: {reason}"


# --- words:
# What the commands print for people.

UNKNOWN = "-"


def member_table(answer: Members) -> str:
    """One line a member, and what else there is to know."""
    rows = [("ID", "NAME", "ROLE", "STATE", "LAG"), *(_row(member) for member in answer.members)]
    return "\n".join([*columns(rows), "", *_remarks(answer)])


def _row(member: Member) -> tuple[str, ...]:
    lag = UNKNOWN if member.lag is None else str(member.lag)
    return member.id, member.name or UNKNOWN, member.role, _state(member), lag


def _state(member: Member) -> str:
    if member.is_leader:
        return "leader"
    if member.active is None:
        return UNKNOWN
    return "active" if member.active else "silent"


def _remarks(answer: Members) -> list[str]:
    remarks = [f"cluster {answer.cluster_id}, members as of log entry {answer.index}"]
    if answer.is_joint:
        remarks.append("a change of voters is under way")
    if not answer.is_leader:
        leader = answer.leader_id or "none is known here: see /readyz"
        remarks.append(f"only the leader ({leader}) knows state and lag; this is another node")
    return remarks


def described(member: Member) -> str:
    """Its id, and its name if it has one that is known."""
    return f"{member.id} ({member.name})" if member.name else member.id


def voters_of(answer: Members) -> str:
    """How many there are, and how many of them may fail."""
    count = sum(member.role == "voter" for member in answer.members)
    spare = (count - 1) // 2
    return f"{counted(count, 'voter')}, of which {spare} may fail"


def after_adding(member: Member, answer: Members) -> str:
    """The next steps."""
    return (
        f"added {member.id} as a learner\n"
        f"{_out_of_reach(member, answer)}"
        f"Now start its node, with SELF_ADDRESS={member.address}, and OTHER_NODES naming the\n"
        "other members. A node that was removed before sets its old data aside by itself. When\n"
        f"`member list` shows LAG 0, make it a voter by `member promote {member.address}`,\n"
        "both with the options of this command."
    )


def _out_of_reach(member: Member, answer: Members) -> str:
    """What to do if the new node is on another machine, and cannot call the others."""
    local = [one.address for one in answer.members if _is_local(one.address)]
    if not local or _is_local(member.address):
        return ""
    return (
        f"Other machines cannot reach {', '.join(local)}. If the new node is on one, it cannot\n"
        f"join: take it out again by `member remove {member.address}` with the options of this\n"
        "command, and restore a backup on all machines instead (docs/install.md, Three machines).\n"
        "Otherwise go on.\n"
    )


def _is_local(address: str) -> bool:
    return split_address(address)[0] in ("localhost", "127.0.0.1", "::1")


# --- commands

Work = Callable[[Cluster, Namespace, Console], tuple[bytes, str]]
"""Gives a node's answer as it came, and in words."""


def _answers(work: Work) -> Run:
    """Makes ``work`` a command that prints what it gives."""

    @reports_errors
    def run(arguments: Namespace, console: Console) -> int:
        cluster = Cluster(arguments.endpoint, access_of(arguments), arguments.timeout)
        body, text = work(cluster, arguments, console)
        indented = msgspec.json.format(body, indent=2).decode()
        console.answer(arguments.output, json=indented, raw=body.decode(), text=text)
        return Exit.DONE

    return run


@_answers
def run_list(cluster: Cluster, _arguments: Namespace, _console: Console) -> tuple[bytes, str]:
    body, members = cluster.members()
    return body, member_table(members)


@_answers
def run_add(cluster: Cluster, arguments: Namespace, _console: Console) -> tuple[bytes, str]:
    body, members = cluster.ask(calls.add_member(arguments.address))
    if members.member is None:
        return body, f"{arguments.address} was added, and is gone again"
    return body, after_adding(members.member, members)


@_answers
def run_promote(cluster: Cluster, arguments: Namespace, _console: Console) -> tuple[bytes, str]:
    body, members = cluster.ask(calls.promote_member(arguments.id))
    promoted = described(members.member) if members.member else arguments.id
    return body, f"{promoted} votes now: {voters_of(members)}"


@_answers
def run_remove(cluster: Cluster, arguments: Namespace, console: Console) -> tuple[bytes, str]:
    if console.stdin.isatty() and not arguments.yes:
        console.warn(member_table(cluster.members()[1]))
        question = f"Remove {arguments.id} for good? Its id never comes back. [y/N]"
        if console.ask(question).lower() not in ("y", "yes"):
            raise failed("nothing was removed")
    body, members = cluster.ask(calls.remove_member(arguments.id))
    return body, f"{arguments.id} is removed: {voters_of(members)}"


@_answers
def run_transfer(cluster: Cluster, arguments: Namespace, _console: Console) -> tuple[bytes, str]:
    body, leader = cluster.ask(calls.transfer_leadership(arguments.id))
    return body, f"{leader} leads now"


# --- status_call:
# `GET /cluster/status`, as far as these commands look at it.


class MemberStore(Struct, rename="camel"):
    keys: int
    size_bytes: int
    quota_bytes: int
    is_full: bool


class MemberStatus(Struct, rename="camel"):
    """One member; None is what it does not say now."""

    id: str
    name: str
    address: str
    role: str
    state: str
    answers: bool
    lag: int | None
    term: int | None
    commit_index: int | None
    last_applied: int | None
    last_index: int | None
    up_ms: int | None
    release: str | None
    refusal: str | None
    mismatches: int | None
    store: MemberStore | None
    is_disk_stalled: bool | None = None


class ToldFinding(Struct):
    kind: str
    text: str


class ClusterStatus(Struct, rename="camel"):
    is_leader: bool
    leader_id: str
    node_id: str
    cluster_id: str
    is_joint: bool
    store: dict[str, object]
    members: tuple[MemberStatus, ...]
    findings: tuple[ToldFinding, ...] = ()

    @property
    def security_warnings(self) -> tuple[str, ...]:
        """Return the issues that depend on the nodes' settings, which the CLI cannot see."""
        kinds = (Kind.OPEN_PEERS, Kind.ANONYMOUS_ACCESS)
        return tuple(each.text for each in self.findings if each.kind in kinds)


def status_call() -> Call[ClusterStatus | None]:
    """None: the release is too old for it."""

    def read(answer: Response) -> ClusterStatus | None:
        return decoded(answer, ClusterStatus)

    def on_error(error: ClientError) -> None:
        if error.status != 404:
            raise error

    return Call("status", "GET", "/cluster/status", read, prefers_leader=False, on_error=on_error)
