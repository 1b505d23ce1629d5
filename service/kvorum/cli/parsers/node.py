"""Arguments and help of the commands that run nodes and inspect their data directories."""

from pathlib import Path

from kvorum.cli.declarations import Argument, flag, number, optional, required
from kvorum.cli.parsers.common import OUTPUT, CommandArguments, Commands

SERVE = """\
Start a node in the foreground. Stop it with Ctrl-C or SIGTERM. Settings are read from the env file
and the environment, which takes precedence; `kvorum variables` lists them. Without settings, the
node forms a single-node cluster on localhost:8081 and stores its data in kvorum-data.

examples:
  kvorum serve
  kvorum serve --env-file 1.env
  LOG_LEVEL=debug kvorum serve --env-file 1.env
"""

DEV = """\
Start a local development cluster. With N, create N nodes and keep their env files and data in
kvorum-dev for the next run. Without N, start one node per env file, using the script runN.sh if
there is one next to N.env. The command prints the nodes' ports, waits for a leader, prints example
commands, reports nodes that exit, and stops all nodes on Ctrl-C.

With N, the REST ports start at 8081, the etcd ports at 2379 and the peer ports at 8001. If one is
in use when the nodes are created, the ports of its kind move up in steps of 100. Without N, nodes
that do not set ETCD_ADDRESS serve the etcd API on localhost, at the free ports from 23791.

examples:
  kvorum dev 3
  kvorum dev 3 --tls --users
  kvorum dev
  kvorum dev --env-file 1.env --env-file 2.env --env-file 3.env
"""

VARIABLES = """\
List all node settings in env file format.

examples:
  kvorum variables
"""

WAL_DUMP = """\
Print the contents of a data directory: the node's identity, its snapshots, and every record and
entry of its write-ahead log. Nothing is modified. Damaged parts are reported and skipped. The exit
code is 0 if a node could start from the directory, and 1 otherwise. -o json prints one JSON object
per line.

examples:
  kvorum wal-dump data/Node-1
  kvorum wal-dump data/Node-1 --from 1000 --to 1010
  kvorum wal-dump data/Node-1 -o json | jq 'select(.found == "damage")'
"""

COMMANDS = Commands()


@COMMANDS.add("serve", "start a node", SERVE, ".node.serve:run_serve")
class ServeArguments(CommandArguments):
    env_file = optional("--env-file FILE", "file with the node's settings", type=Path)


@COMMANDS.add("dev", "start a local development cluster", DEV, ".node.dev:run_dev")
class DevArguments(CommandArguments):
    env_file = Argument[list[Path] | None](
        "--env-file FILE",
        "settings of one node (repeatable; default: 1.env, 2.env, ... in this directory)",
        type=Path,
        action="append",
    )
    size = optional("N", "create N nodes, 1 to 9", type=number("number of nodes", 1, 9))
    dir = optional("--dir DIR", "directory for the created nodes (default: kvorum-dev)", type=Path)
    tls = flag("--tls", "create certificates and enable TLS")
    users = flag("--users", "enable authentication, with a generated root password")


COMMANDS.add(
    "variables",
    "list node settings",
    VARIABLES,
    ".node.serve:run_variables",
    arguments=CommandArguments,
)


@COMMANDS.add(
    "wal-dump",
    "inspect the log and snapshots in a data directory",
    WAL_DUMP,
    ".node.wal_dump:run_wal_dump",
)
class WalDumpArguments(CommandArguments):
    data_dir = required("DATA_DIR", "data directory of a running or stopped node", type=Path)
    first = optional("--from INDEX", "first entry to show", type=number("log index"), default=1)
    to = optional("--to INDEX", "last entry to show", type=number("log index"))
    output = OUTPUT
