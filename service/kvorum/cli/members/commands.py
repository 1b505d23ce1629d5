"""`kvorum member list|add|promote|remove` and `kvorum transfer`, from arguments to exit code."""

from argparse import Namespace
from collections.abc import Callable

import msgspec

from kvorum.cli.common.command_failed import failed
from kvorum.cli.common.console import Console
from kvorum.cli.common.exit_codes import Exit
from kvorum.cli.common.session import Run, access_of, reports_errors
from kvorum.cli.members.asking import Cluster
from kvorum.cli.members.words import after_adding, described, member_table, voters_of
from kvorum.client import calls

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
