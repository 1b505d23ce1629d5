"""The `kvorum rollout restore` command, which the Helm chart runs for the `restore` values."""

import os
from argparse import Namespace

from kvorum.backup.archive import Users
from kvorum.cli.console import Console
from kvorum.cli.node_setup import node_settings
from kvorum.cli.parsers.node import BUMP
from kvorum.cli.point_in_time import load
from kvorum.cli.rollout import ProgressLines, rollout_options
from kvorum.cli.session import reports_errors
from kvorum.restore.checks import limit_warnings
from kvorum.restore.job import RestoreJob, RestoreOptions
from kvorum.restore.load import Backup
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


@reports_errors
def run_restore(arguments: Namespace, console: Console) -> None:
    settings = node_settings(None, os.environ)
    progress = ProgressLines(console, as_json=False)
    job = RestoreJob(_options(arguments), settings, lambda text: progress.report("restore", text))
    if arguments.wait:
        job.wait()
    else:
        job.run(lambda: _load(arguments, settings, console))
        if arguments.identity_dir is not None:
            progress.report("note", "the private key is no longer needed, and can be deleted")


def _options(arguments: Namespace) -> RestoreOptions:
    nodes = rollout_options(arguments)
    voters, replicas = nodes.voters.addresses, nodes.readers.addresses if nodes.readers else ()
    by_name = {short_name(node): node for node in (*voters, *replicas)}
    if arguments.from_node and arguments.from_node not in by_name:
        raise InvalidOption(f"--from-node {arguments.from_node} is none of {', '.join(by_name)}")
    return RestoreOptions(
        request=RestoreRequest(arguments.request),
        voters=voters,
        read_replicas=replicas,
        survivor=by_name.get(arguments.from_node, ""),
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
