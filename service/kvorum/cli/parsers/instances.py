"""Arguments and help of the command that lists the running mirrors."""

from kvorum.cli.declarations import optional, prefix_to_read
from kvorum.cli.parsers.common import ClientArguments, Commands

MIRRORS = """\
List every running `kvorum mirror`, and every Python mirror with an application. REVISION is that of
the settings in force there, and STATE says why an instance lacks newer ones. You see hosts, files
and reasons only if you may read a mirror's whole prefix.

examples:
  kvorum mirrors
  kvorum mirrors shop/
  kvorum mirrors shop/ -o json | jq -r .rollout     # complete, rejected or incomplete
"""

COMMANDS = Commands()


@COMMANDS.add(
    "mirrors", "show where settings are in force", MIRRORS, ".mirrors.listing:run_mirrors"
)
class MirrorsArguments(ClientArguments):
    prefix = optional(
        "PREFIX",
        "list only the mirrors that follow keys with this prefix",
        type=prefix_to_read,
        default="",
    )
