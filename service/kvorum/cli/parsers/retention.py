"""Arguments and help of `kvorum retention`, whose limits `auth apply` files share."""

import math
import re
from argparse import ArgumentTypeError

from kvorum.cli.declarations import flag, may_have_star, optional, required
from kvorum.cli.parsers.common import ClientArguments, Commands
from kvorum.util.sizes import parse_duration_ms, parse_size

DEFAULT_AGE = "365d"
DEFAULT_BYTES = "16MiB"
UNLIMITED = "unlimited"
_DAY_S = 86_400
_AGE_S_MAX = 36_500 * _DAY_S
_BYTES_MIN = 1 << 10
_BYTES_MAX = 1 << 40

RETENTION = """\
Manage the prefixes that keep their own history. `kvorum history` and `kvorum rollback` then reach
back to its start, regardless of other writes and of compaction. Changes require the role root.
A wider selection, such as shop/ for shop/settings/, gets only its top-level folder's history.

examples:
  kvorum retention set shop/settings/ --age 365d --bytes 16MiB
  kvorum retention list
  kvorum retention forget shop/settings/password
"""

SET = f"""\
Keep the history of PREFIX from now on, or change its limits. The oldest changes are dropped beyond
either limit. The whole budget counts towards the store's quota. Prefixes must not overlap, and
there can be 64. If a lower limit discards changes, the command shows them, and asks.

A limit that you omit keeps its value. For a new prefix, it is {DEFAULT_AGE} or {DEFAULT_BYTES}.
The units of an age are s, min, h, d, w and y (365 days).

examples:
  kvorum retention set shop/settings/ --age 365d --bytes 16MiB
  kvorum retention set shop/settings/ --age {UNLIMITED}
"""

LIST = """\
List the retained prefixes that you may read, with their limits, their size and their start.
START shows why older changes are gone.

examples:
  kvorum retention list
"""

REMOVE = """\
Stop keeping the history of PREFIX, and discard what was kept. The keys are not changed. The command
shows what it discards, and asks.

examples:
  kvorum retention remove shop/settings/ --dry-run
"""

FORGET = """\
Erase the past values of KEY from the history, after you have replaced or deleted a leaked secret.

This also erases the history of other keys, and cannot be undone. It compacts the shared history to
the present, and discards the changes of KEY's folder and retained prefix up to KEY's last change.
The command shows what will be lost, and asks. It then lists the copies that it cannot reach.
If a mirror's copy keeps a past value, it prints how to delete that copy, and the exit code is 1.
If neither the keys, the history nor a copy has KEY, nothing is changed, and the exit code is 3.

examples:
  kvorum retention forget shop/secrets/password --dry-run
  kvorum retention forget shop/secrets/password
"""


def age_s(text: str) -> float:
    """Parse an age limit to seconds. It is infinite for "unlimited"."""
    if text == UNLIMITED:
        return math.inf
    if re.fullmatch(r"[^a-z]*m\s*", text):  # An age limit that is too short discards history.
        raise ArgumentTypeError(
            f"{text!r} is ambiguous; write minutes as 30min, and months as 180d"
        )
    age_ms = parse_duration_ms(text)
    if age_ms is None or not 1 <= age_ms / 1000 <= _AGE_S_MAX:
        raise ArgumentTypeError(
            f"{text!r} is not an age from 1s to 36500d, such as 90d, 26w or 1y, or {UNLIMITED}"
        )
    return math.ceil(age_ms / 1000)


def budget_bytes(text: str) -> int:
    size_bytes = parse_size(text)
    if size_bytes is None or not _BYTES_MIN <= size_bytes <= _BYTES_MAX:
        raise ArgumentTypeError(f"{text!r} is not a size from 1KiB to 1TiB, such as 16MiB")
    return size_bytes


class ConfirmArguments(ClientArguments):
    dry_run = flag("--dry-run", "only show what would be lost")
    yes = flag("--yes", "do not ask; required without a terminal")


COMMANDS = Commands()
_retention = COMMANDS.group(
    "retention", "keep the history of a prefix, or erase a secret's", RETENTION
)


@_retention.add(
    "set", "keep a prefix's history, or change its limits", SET, ".changes.retention:run_set"
)
class SetArguments(ConfirmArguments):
    prefix = required("PREFIX")
    age = optional(
        "--age TIME", f"drop older changes, such as 90d or 1y, or {UNLIMITED}", type=age_s
    )
    bytes = optional(
        "--bytes SIZE", "drop the oldest changes beyond this budget", type=budget_bytes
    )


_retention.add("list", "list the retained prefixes", LIST, ".changes.retention:run_list")


@_retention.add("remove", "discard a prefix's history", REMOVE, ".changes.retention:run_remove")
class RemoveArguments(ConfirmArguments):
    prefix = required("PREFIX", "a retained prefix", type=may_have_star)


@_retention.add("forget", "erase a key's past values", FORGET, ".changes.retention:run_forget")
class ForgetArguments(ConfirmArguments):
    key = required("KEY")
    force = flag("--force", "compact the store even if it has no trace of KEY")
