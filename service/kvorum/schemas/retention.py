"""A prefix that retains its history, as the REST API describes it, and its health rule.

Class names, docstrings and descriptions are published as OpenAPI schemas. A new field needs a
default, so that responses from the last release can still be decoded.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Annotated, Final

from msgspec import Struct

from kvorum.schemas.health_issues import HealthIssue, IssueKind
from kvorum.schemas.member_status import doc
from kvorum.util.shell import in_backticks, positional
from kvorum.util.sizes import size_text
from kvorum.util.text import printable

BUDGET_BYTES_MIN: Final = 1 << 10
BUDGET_BYTES_MAX: Final = 1 << 40
AGE_S_MAX: Final = 100 * 365 * 86_400
SHORT_HISTORY_S: Final = 86_400
"""A history is short if its budget keeps it from reaching back this far, or to its age limit."""


class RetentionItem(Struct, frozen=True, rename="camel", kw_only=True):
    """A prefix that retains its history, with its limits and the start of that history."""

    prefix: Annotated[str, doc("The declared prefix.", "shop/settings/")]
    bytes_max: Annotated[int, doc("The budget, which is reserved in the quota.", 16777216)]
    age_seconds_max: Annotated[int | None, doc("The age limit, or null for none.", 31536000)]
    size_bytes: Annotated[int, doc("Size of the retained changes.", 8123)]
    changes: Annotated[int, doc("Number of retained changes.", 17)]
    oldest_revision: Annotated[int, doc("The history has all changes after this revision.", 12)]
    oldest_time_ms: Annotated[
        int | None,
        doc("Unix time from which it is complete. Null just after a restore.", 1795444269000),
    ]
    start_reason: Annotated[
        str,
        doc(
            "What last moved the start: `declared`, `age`, `budget`, `forget` or `restore`.",
            "declared",
        ),
    ]
    is_short: Annotated[
        bool, doc("Whether the budget has moved the start to less than a day ago.", False)
    ]


class Discards(Struct, frozen=True, rename="camel", kw_only=True):
    """The retained changes that a request would discard, which are the oldest of their prefix."""

    changes: Annotated[int, doc("Number of changes.", 5)]
    size_bytes: Annotated[int, doc("Their size.", 2048)]
    until_revision: Annotated[int | None, doc("The last revision among them, if any.", 17)]
    until_time_ms: Annotated[int | None, doc("Its Unix time, if known.", 1795444269000)]


def set_command(prefix: str, limits: Sequence[str]) -> list[str]:
    """Return the words of the command that declares a prefix with the options ``limits``."""
    argument = "PREFIX" if "\0" in prefix else prefix  # A NUL would end it, and name another one.
    return ["kvorum", "retention", "set", *positional(argument, limits)]


def check_retention(
    items: Iterable[RetentionItem], visible: Collection[RetentionItem]
) -> Iterator[HealthIssue]:
    """Report each prefix whose history is short. Only the ``visible`` ones are named.

    The budget that discarded the changes is not recorded, and may have been raised since.
    """
    for item in items:
        if item.is_short:
            name = printable(item.prefix) if item in visible else "a prefix"
            command = set_command(item.prefix if item in visible else "PREFIX", ["--bytes", "SIZE"])
            text = (
                f"the history of {name} reaches back less than a day, because older changes did "
                f"not fit its budget at the time. It now uses {size_text(item.size_bytes)} of "
                f"{size_text(item.bytes_max)}. If that budget is still too small, raise it with "
                f"{in_backticks(*command)}, or move frequently written keys out of the prefix"
            )
            yield HealthIssue(IssueKind.SHORT_HISTORY, text)
