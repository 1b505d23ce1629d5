"""The `kvorum rollout restore` command, which the Helm chart runs for the `restore` values."""

import os
import secrets
import time
from argparse import Namespace
from collections.abc import Mapping
from functools import partial

from kvorum.backup.archive import Users
from kvorum.cli.console import Console
from kvorum.cli.node_setup import node_settings
from kvorum.cli.parsers.node import BUMP
from kvorum.cli.point_in_time import load
from kvorum.cli.rollout import ProgressLines, rollout_options
from kvorum.cli.session import reports_errors
from kvorum.restore.checks import limit_warnings
from kvorum.restore.job import RestoreOptions, run_job
from kvorum.restore.load import Backup
from kvorum.restore.plan import Attempt, Role
from kvorum.restore.request import RestoreRequest
from kvorum.rollout.plan import short_name
from kvorum.settings import Settings
from kvorum.util.reporting import InvalidOption, ToolError

_USERS = {"backup": Users.AT_POINT, "latest": Users.LATEST, "none": Users.NONE}
_VALUES = {
    "Pass --identity once for each key": "Put each key into restore.identitySecret",
    "--identity FILE": "restore.identitySecret",
    "--until-revision": "restore.untilRevision",
    "--until": "restore.until",
    "--chain": "restore.chain",
    "--latest-users": "restore.users=latest",
    "--without-users": "restore.users=none",
    "use --skip-hash-check": "start etcd with it, and run `etcdctl snapshot save`",
}
"""The chart's values for the options that errors and warnings mention."""

_OPERATION = "KVORUM_RESTORE_OPERATION"
"""The name of the install or upgrade that rendered the objects which were applied last."""
_UPGRADED, _ROLLED_BACK = "KVORUM_RESTORE_UPGRADED", "KVORUM_RESTORE_ROLLED_BACK"
"""The same name, from hooks that only an install or upgrade creates, or only a rollback."""
_JOB = "KVORUM_RESTORE_JOB"
"""The UID of the Job, which lets its next pod continue the attempt."""


@reports_errors
def run_restore(arguments: Namespace, console: Console) -> None:
    settings = node_settings(None, os.environ)
    options = restore_options(arguments, os.environ, time.time())
    progress = ProgressLines(console, as_json=False)
    load_backup = partial(_load, arguments, settings, console)
    run_job(options, settings, load_backup, partial(progress.report, "restore"))
    if arguments.identity_dir is not None and options.attempt.role is Role.START:
        progress.report("note", "the private key is no longer needed, and can be deleted")


def _role(arguments: Namespace, environment: Mapping[str, str]) -> Role:
    if not arguments.standby:
        return Role.WAIT if arguments.wait else Role.START
    if arguments.wait:
        return Role.FOLLOW
    operation = environment.get(_OPERATION, "")
    is_upgrade = environment.get(_UPGRADED) == operation != environment.get(_ROLLED_BACK)
    return Role.START_WITHOUT_LEADER if operation and is_upgrade else Role.FINISH


def restore_options(
    arguments: Namespace, environment: Mapping[str, str], now_s: float
) -> RestoreOptions:
    """Validate the options and variables of a Job that starts at ``now_s``. Raises ToolError."""
    nodes = rollout_options(arguments)
    voters, replicas = nodes.voters.addresses, nodes.readers.addresses if nodes.readers else ()
    by_name = {short_name(node): node for node in (*voters, *replicas)}
    if arguments.from_node and arguments.from_node not in by_name:
        raise InvalidOption(f"--from-node {arguments.from_node} is none of {', '.join(by_name)}")
    attempt = Attempt(
        request=RestoreRequest(arguments.request),
        role=_role(arguments, environment),
        name=environment.get(_JOB) or secrets.token_hex(8),
        started_s=now_s,
        survivor=by_name.get(arguments.from_node, ""),
    )
    return RestoreOptions(
        attempt=attempt,
        operation=environment.get(_OPERATION, ""),
        voters=voters,
        read_replicas=replicas,
        with_users=arguments.users != "none",
        bump_revision=BUMP,
        timeout_s=arguments.timeout,
    )


def _load(arguments: Namespace, settings: Settings, console: Console) -> tuple[Backup, int]:
    if (directory := arguments.identity_dir) is not None:
        keys = [file for file in sorted(directory.iterdir()) if not file.name.startswith(".")]
        arguments.identity = [*arguments.identity, *keys]
    try:
        loaded = load(
            arguments, _ChartConsole(*console), _USERS[arguments.users], scratch=settings.data_dir
        )
    except ToolError as error:
        raise ToolError(_in_values(str(error)), hint=_in_values(error.hint)) from error
    for warning in limit_warnings(loaded.backup, settings):
        console.warn(f"kvorum: {warning}")
    return loaded.backup, loaded.revisions[1] if loaded.revisions else 0


class _ChartConsole(Console):
    """A console whose warnings name the chart's values instead of options."""

    def warn(self, text: str) -> None:
        super().warn(_in_values(text))


def _in_values(text: str) -> str:
    for option, value in _VALUES.items():
        text = text.replace(option, value)
    return text
