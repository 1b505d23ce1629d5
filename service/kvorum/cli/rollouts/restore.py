"""The `kvorum rollout restore` command, which runs in the pod of a restore Job."""

import os
import secrets
import signal
import time
from collections.abc import Mapping
from functools import partial

from msgspec.structs import replace

from kvorum.backup.archive import Users
from kvorum.backup.files import time_text
from kvorum.cli.backups.point_in_time import load
from kvorum.cli.errors import CommandFailed
from kvorum.cli.node_setup import node_settings
from kvorum.cli.parsers.backup_selection import BackupSelection
from kvorum.cli.parsers.backups import BUMP
from kvorum.cli.parsers.rollouts import RestoreArguments, RestoreJobArguments
from kvorum.cli.rollouts.before_and_after import ProgressLines, rollout_options
from kvorum.cli.session import reports_errors
from kvorum.cli.signals import ENDING, handling
from kvorum.cli.stdio import Console
from kvorum.restore.checks import limit_warnings
from kvorum.restore.in_place.job import RestoreOptions, Termination, run_job
from kvorum.restore.in_place.plan import Attempt
from kvorum.restore.in_place.request import RestoreRequest
from kvorum.restore.load import Backup
from kvorum.settings import Settings
from kvorum.util.addresses import short_name
from kvorum.util.reporting import InvalidOption, ToolError

_USERS = {"backup": Users.AT_POINT, "latest": Users.LATEST, "none": Users.NONE}
_ETCD_HASH = {"use --skip-hash-check": "start etcd with it, and run `etcdctl snapshot save`"}
_BOOTSTRAP_VALUES = {
    "Pass --identity once for each key": "Put each key into bootstrap.identitySecret",
    "--identity FILE": "bootstrap.identitySecret",
    "--until-revision": "bootstrap.untilRevision",
    "--until": "bootstrap.until",
    "--chain": "bootstrap.chain",
    "--backup-users": "bootstrap.users=backup",
    "--without-users": "bootstrap.users=none",
    "with --users none": "with bootstrap.users=none",
    **_ETCD_HASH,
}
"""The chart's values for the options that errors and warnings mention."""
_JOB_OPTIONS = {
    "Pass --identity once for each key": "Put each key into the Secret of --identity-secret",
    "--identity FILE": "--identity-secret NAME",
    "--backup-users": "--users backup",
    "--without-users": "--users none",
    **_ETCD_HASH,
}
"""The same for the options of `kvorum rollout restore-job`."""

_JOB = "KVORUM_RESTORE_JOB"
"""The UID of the Job, which lets its next pod continue the attempt."""


@reports_errors
def run_restore(arguments: RestoreArguments, console: Console) -> None:
    settings = node_settings(None, os.environ)
    options = restore_options(arguments, os.environ, time.time())
    request, termination = options.attempt.request, Termination()
    progress = ProgressLines(console, as_json=False)
    report = partial(progress.report, "restore")
    load_backup = partial(_load, arguments, settings, _rewording(console, request))
    # A bootstrap replaces nothing, so its next pod continues after an eviction.
    signals = () if request.is_bootstrap else ENDING
    try:
        with handling(signals, lambda _number, _frame: termination.request()):
            run_job(options, settings, load_backup, report, termination)
    except ToolError as error:
        text, hint = _reworded(str(error), request), _reworded(error.hint, request)
        if termination.is_requested:  # The Job then starts another pod, whose log can be read.
            raise CommandFailed(128 + signal.SIGTERM, text, hint=hint) from error
        raise ToolError(text, hint=hint) from error
    if arguments.identity_dir is not None and not arguments.wait:
        progress.report("note", "the private key is no longer needed, and can be deleted")


def restore_options(
    arguments: RestoreArguments, environment: Mapping[str, str], now_s: float
) -> RestoreOptions:
    """Validate the options and variables of a Job that starts at ``now_s``. Raises ToolError."""
    nodes = rollout_options(arguments)
    voters, replicas = nodes.voters.addresses, nodes.readers.addresses if nodes.readers else ()
    by_name = {short_name(node): node for node in (*voters, *replicas)}
    if arguments.from_node and arguments.from_node not in by_name:
        raise InvalidOption(f"--from-node {arguments.from_node} is none of {', '.join(by_name)}")
    name = environment.get(_JOB) or secrets.token_hex(8)
    text = arguments.request
    attempt = Attempt(
        request=RestoreRequest.bootstrap(name)
        if text is None  # The parser then requires --bootstrap.
        else RestoreRequest.parse(text),
        only_waits=arguments.wait,
        name=name,
        started_s=now_s,
        survivor=by_name.get(arguments.from_node, ""),
        undoes=arguments.undo or "",
    )
    return RestoreOptions(
        attempt=attempt,
        voters=voters,
        read_replicas=replicas,
        source=source_text(arguments),
        with_users=arguments.users != "none",
        keeps_newest_users=arguments.users == "latest",
        bump_revision=BUMP,
        timeout_s=arguments.timeout,
    )


def source_text(arguments: RestoreArguments | RestoreJobArguments) -> str:
    """Describe what the options restore, as a phrase."""
    if arguments.undo:
        return f"the data that cluster {arguments.undo} had when it was replaced"
    if arguments.from_node:
        return f"the data of {arguments.from_node}"
    if arguments.until_revision is not None:
        return f"the backup {arguments.source} at revision {arguments.until_revision}"
    if arguments.until is not None:
        return f"the backup {arguments.source} as of {time_text(arguments.until)}"
    return f"the backup {arguments.source}"


def _load(arguments: RestoreArguments, settings: Settings, console: Console) -> tuple[Backup, int]:
    assert arguments.source is not None, "only --from loads a backup"
    selection = BackupSelection.at_point(arguments.source, arguments)
    if (directory := arguments.identity_dir) is not None:
        keys = [file for file in sorted(directory.iterdir()) if not file.name.startswith(".")]
        selection = replace(selection, identity_files=[*arguments.identity, *keys])
    users, as_json = _USERS[arguments.users], arguments.output == "json"
    loaded = load(selection, console, users, as_json=as_json, scratch=settings.data_dir)
    for warning in limit_warnings(loaded.backup, settings):
        console.warn(f"kvorum: {warning}")
    return loaded.backup, loaded.revisions[1] if loaded.revisions else 0


def _rewording(console: Console, request: RestoreRequest) -> Console:
    """Return a console whose warnings name what the request's author can set."""

    class Rewording(Console):
        def warn(self, text: str) -> None:
            super().warn(_reworded(text, request))

    return Rewording(console.stdin, console.stdout, console.stderr)


def _reworded(text: str, request: RestoreRequest) -> str:
    for option, term in (_BOOTSTRAP_VALUES if request.is_bootstrap else _JOB_OPTIONS).items():
        text = text.replace(option, term)
    return text
