"""The `kvorum backup` command."""

import os
import secrets
from contextlib import ExitStack, closing
from datetime import UTC, datetime
from functools import partial
from signal import SIGINT

from msgspec.structs import replace

from kvorum.backup.age import recipients_of
from kvorum.backup.files import File, time_text
from kvorum.backup.follower import Follower, FollowOptions
from kvorum.backup.location import Names
from kvorum.backup.ports import Clock, RemoteCluster
from kvorum.backup.process import FollowProcess, serving_probes
from kvorum.backup.single import BackupOptions, back_up
from kvorum.backup.source import open_target
from kvorum.cli.credentials import Connection, password_file_of
from kvorum.cli.output import Result, json_line
from kvorum.cli.parsers.backups import FULL_EVERY_S, MAX_LAG_S, ScheduledArguments
from kvorum.cli.progress import ConsoleReporter
from kvorum.cli.session import connect, options_of, reports_errors, with_client
from kvorum.cli.signals import ENDING, Interrupted, graceful_termination, handling
from kvorum.cli.stdio import Console
from kvorum.client.environment import ClientOptions, reread_token
from kvorum.client.tool_client import ToolClient
from kvorum.util.reporting import InvalidOption
from kvorum.util.sizes import size_text


@with_client
def run_backup(client: ToolClient, arguments: ScheduledArguments, console: Console) -> Result:
    if arguments.max_lag or arguments.full_every or arguments.probe_port:
        raise InvalidOption("--max-lag, --full-every and --probe-port require --follow")
    options = BackupOptions(
        prefix=arguments.prefix,
        keep=arguments.keep,
        recipients=recipients_of(arguments.encrypt_to),
        reads_back=arguments.read_back,
        timeout_s=arguments.connection.timeout_s,
    )
    started = datetime.now(UTC).replace(microsecond=0)
    unfinished = Names(options.prefix).unfinished(started)
    where = arguments.destination
    target = open_target(where, os.environ, unfinished, reads_back=options.reads_back)
    with graceful_termination():
        report = back_up(client, target, options, started, ConsoleReporter(console))
    for warning in report.warnings:
        console.warn(f"kvorum: {warning}")
    proof = "read back" if report.read_back else "not read back"
    kept = (
        f"{report.location}: {size_text(report.size_bytes)}, {report.keys} keys at revision "
        f"{report.revision} of cluster {report.cluster_id}; verified, stored, {proof}"
    )
    text = "\n".join([kept, *(f"removed {name}" for name in report.removed)])
    return Result(report, text, raw=report.location)


# --- --follow --------------------------------------------------------------------------------


class ConsoleLog(ConsoleReporter):
    """A reporter that starts each line with the time."""

    def warn(self, text: str) -> None:
        super().warn(f"{time_text(Clock().unix_ms())} {text}")

    def event(self, kind: str, text: str, file: File) -> None:
        time = time_text(Clock().unix_ms())
        fields = {"time": time, "event": kind, "name": file.name, "revision": file.revision}
        self.console.log(json_line(fields) if self.as_json else f"{time} {text}")


@reports_errors
def run_follow(arguments: ScheduledArguments, console: Console) -> None:
    options = FollowOptions(
        max_lag_ms=int(1000 * (arguments.max_lag or MAX_LAG_S)),
        full_every_ms=int(1000 * (arguments.full_every or FULL_EVERY_S)),
        prefix=arguments.prefix,
        keep=arguments.keep,
        recipients=recipients_of(arguments.encrypt_to),
    )
    if not arguments.read_back:  # Segments are deleted only after their copy was read back.
        options = replace(options, merged_segments=0)
    target = open_target(arguments.destination, os.environ, reads_back=arguments.read_back)
    clock, reporter = Clock(), ConsoleLog(console, as_json=arguments.output == "json")
    with ExitStack() as stack:
        cluster = stack.enter_context(closing(_cluster_of(arguments.connection)))
        target.check_usable(Names(options.prefix), needs_names=True)
        follower = Follower(
            cluster,
            target,
            options,
            clock=clock,
            reporter=reporter,
            new_token=lambda: secrets.token_hex(3),
        )
        process = FollowProcess(
            follower,
            options,
            clock,
            reporter,
            awaits_socket=arguments.connection.admin_socket is not None,
        )
        if arguments.probe_port:
            stack.enter_context(serving_probes(process, arguments.probe_port))
        with handling((SIGINT, *ENDING), lambda number, _: process.interrupt(Interrupted(number))):
            last = process.run()
    reporter.event("stopped", f"stopped at revision {last.revision}", last)


def _cluster_of(connection: Connection) -> RemoteCluster:
    """Connect with an endpoint and credentials that are chosen again after a failed request."""
    options = options_of(connection)
    password_file = password_file_of(options["user"], connection) if "user" in options else None

    def current_options() -> ClientOptions:
        nonlocal connection, options
        if (current := connection.through_admin_socket()) is not connection:
            connection, options = current, options_of(current)
        if password_file and (password := reread_token(password_file)):
            options = options | ClientOptions(password=password)
        return options

    return RemoteCluster(partial(connect, connection), current_options, connection.timeout_s)
