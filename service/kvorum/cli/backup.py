"""The `kvorum backup` command."""

import os
from argparse import Namespace
from datetime import UTC, datetime

from kvorum.backup.age import recipients_of
from kvorum.backup.location import Names
from kvorum.backup.single import BackupOptions, back_up
from kvorum.backup.source import open_target
from kvorum.cli.console import Console
from kvorum.cli.output import ConsoleReporter, json_block
from kvorum.cli.session import with_client
from kvorum.cli.signals import graceful_termination
from kvorum.client import Client
from kvorum.util.reporting import InvalidOption
from kvorum.util.sizes import size_text


@with_client
def run_backup(client: Client, arguments: Namespace, console: Console) -> None:
    if arguments.max_lag or arguments.full_every or arguments.probe_port:
        raise InvalidOption("--max-lag, --full-every and --probe-port require --follow")
    options = BackupOptions(
        prefix=arguments.prefix,
        keep=arguments.keep,
        recipients=recipients_of(arguments.encrypt_to),
        reads_back=arguments.read_back,
        timeout_s=arguments.timeout,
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
    console.print_result(arguments.output, json=json_block(report), raw=report.location, text=text)
