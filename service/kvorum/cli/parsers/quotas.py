"""Arguments and help of `kvorum quota`."""

from kvorum.cli.declarations import flag, may_have_star, required
from kvorum.cli.parsers.common import ClientArguments, Commands
from kvorum.cli.parsers.retention import budget_bytes

QUOTA = """\
Manage the limits on the size of prefixes. Changes require the role root.

examples:
  kvorum quota set shop/ --bytes 64MiB
  kvorum quota list
"""

SET = """\
Limit the size of the keys below PREFIX, as `kvorum du` counts it. A write that would exceed the
quota fails, and changes nothing. The quota may be below the present size: deletes and other writes
that need no space always work. Quotas may be nested, and there can be 256.

The locks and elections whose names start with PREFIX may take the same size again.

examples:
  kvorum quota set shop/ --bytes 64MiB
"""

LIST = """\
List the quotas of the prefixes that you may read, with the use by their keys and by their locks.

examples:
  kvorum quota list
"""

REMOVE = """\
Remove the quota of PREFIX. Its keys and its retained history are not changed.

examples:
  kvorum quota remove shop/
"""

COMMANDS = Commands()
_quota = COMMANDS.group("quota", "limit the size of a prefix", QUOTA)


@_quota.add("set", "limit the size of a prefix", SET, ".keys.quotas:run_set")
class SetArguments(ClientArguments):
    prefix = required("PREFIX")
    bytes = required("--bytes SIZE", "the quota, such as 64MiB", type=budget_bytes)
    dry_run = flag("--dry-run", "only check the command")


_quota.add("list", "list the quotas", LIST, ".keys.quotas:run_list")


@_quota.add("remove", "remove the quota of a prefix", REMOVE, ".keys.quotas:run_remove")
class RemoveArguments(ClientArguments):
    prefix = required("PREFIX", "exactly as `kvorum quota list` shows it", type=may_have_star)
    dry_run = flag("--dry-run", "only check the command")
