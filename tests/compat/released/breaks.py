"""The programs of the last release's manual that do not work unchanged, each with its upgrade step.

Every other difference fails a test. The list starts empty after each release.
"""

from collections.abc import Callable
from typing import NamedTuple


class Break(NamedTuple):
    """A deliberate difference from the last release.

    ``step`` quotes one line of the changelog's "Upgrade" section. ``surface`` has the beginnings of
    the differences that ``test_surface.py`` reports, and ``examples`` those of the manual's
    commands that ``test_programs.py`` or ``test_exit_codes.py`` find failing.
    ``old_examples`` fail only with the last release's CLI or client, against today's nodes, and
    ``old_node_examples`` only with today's, against the last release's nodes. ``rejects`` selects
    the cells of the conversion tables that have become errors, by their form, type, stored value
    and result.
    """

    step: str
    surface: tuple[str, ...] = ()
    examples: tuple[str, ...] = ()
    old_examples: tuple[str, ...] = ()
    old_node_examples: tuple[str, ...] = ()
    rejects: Callable[[str, str, str, str], bool] = lambda *_cell: False


BREAKS: tuple[Break, ...] = (
    Break(
        "Upgrade the nodes, then the applications and `kvorum mirror`, and the CLI last",
        old_node_examples=(
            "kvorum put reports/retries 5O exited with 7,",
            "kvorum put shop/rate 5O exited with 7,",
            "kvorum put shop/settings/rate_limit 5O exited with 7,",
            # This follows such a typo, which is still stored.
            "kvorum put shop/settings/currency EUR exited with 7,",
        ),
    ),
    Break("Writers whose steps pass through invalid settings"),
    Break("An application can veto writes below its prefix"),
    Break("Scripts that write settings"),
    Break("Validators and `--check` commands"),
    Break(
        "Programs that call `/changesets/N/take-back`",
        surface=(
            "GET /changesets/{number}/take-back is gone",
            "POST /changesets/{number}/take-back is gone",
            "GET /verdicts 200 application/json.verdicts[].cannotCheck is gone",
            "GET /verdicts 200 application/json.verdicts[].uncheckedRevision is gone",
        ),
    ),
    Break("Schemas follow the specification"),
    Break("Templates can fail or render differently"),
    Break("A `--check` that needs the file's extension"),
    Break("Units and init containers that run `mirror --once`"),
    Break("Scripts that run `retention forget`"),
)

UNNOTICEABLE: tuple[str, ...] = ()
"""The beginnings of differences in the surface that no program of the manual can notice."""
