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
    ``rejects`` selects the cells of the
    conversion tables that have become errors, by their form, type, stored value and result.
    """

    step: str
    surface: tuple[str, ...] = ()
    examples: tuple[str, ...] = ()
    rejects: Callable[[str, str, str, str], bool] = lambda *_cell: False


COLLECTIONS = ('"[1, 2]"', "[]", "[1.10, 2]", '["a", "7"]')
OBJECTS = ('{"host": 1.10}', '{"HOST": "a", "port": "7"}')

NOT_CONVERTED = {
    "int, seconds": ("1.0", "1E3"),
    "list[str], split_text": COLLECTIONS,
    "list[str] | None, split_text": (*COLLECTIONS, "null"),
    "dict[str, str], json.loads": OBJECTS,
    "dataclass, json.loads": OBJECTS,
}
"""The stored values that the attrs converter of each type raises on."""


def is_rejected_setting(form: str, name: str, value: str, result: str) -> bool:
    is_not_converted = form == "attrs-with-converter" and value in NOT_CONVERTED.get(name, ())
    return is_not_converted or result == "(default)"


BREAKS = (
    Break("need Python 3.15", surface=("kvorum.client.model.T is gone",)),  # a type variable
    Break(
        "import them from `kvorum.client`",
        surface=tuple(
            f"{module}.{error} is no "
            for module in ("kvorum.client", "kvorum.client.errors")
            for error in (
                *("Compacted", "Conflict", "Forbidden", "Full", "FutureRevision", "InvalidRequest"),
                *("LeaseNotFound", "OutcomeUnknown", "PermissionDenied", "Taken", "TooLarge"),
                "ValueMismatch",
            )
        ),
    ),
    Break("set `WAIT_FOR_ALL_NODES=false`", surface=("variable.WAIT_FOR_ALL_NODES had",)),
    Break("Set `auth.enabled=false`", surface=("values.auth.enabled had",)),
    Break(
        "`foundingReplicas` or `allowOfflineSecrets`:** remove them",
        surface=(
            "values.restore.",
            "values.foundingReplicas ",
            "values.allowOfflineSecrets ",
            "`kvorum rollout restore`: --attempt is gone",
            "`kvorum rollout restore`: --standby is gone",
        ),
    ),
    Break(
        "Drop `--latest-users`",
        surface=(
            "`kvorum snapshot restore`: --latest-users is gone",
            "`kvorum rollout restore`: --users had",
            "`kvorum rollout restore-job`: --users had",
            "values.bootstrap.users had",
        ),
    ),
    Break("read `remedy`", surface=("GET /verdicts 200 application/json.verdicts[].rollbackKeys",)),
    Break("drop `auth apply --yes`", surface=("`kvorum auth apply`: --yes is gone",)),
    Break("`auth enable --open-peers`", surface=("`kvorum auth enable`: --open-peers is gone",)),
    Break("**Typed settings** raise `TypeMismatch`", rejects=is_rejected_setting),
    Break("first move `tls.crt` and `tls.key` away", examples=("certs --host node2",)),
    Break(
        "Scripts with `import --undo`",
        surface=("`kvorum import`: --undo is gone", "`kvorum import`: --batched is gone"),
    ),
    Break("`export --diff`:** use `--changes`", surface=("`kvorum export`: --diff is gone",)),
)

UNNOTICEABLE = (
    # The nodes of the last release reject unknown fields too, although its document allows them.
    "PATCH /key/{key} application/json takes no other names",
    "POST /cluster/members application/json takes no other names",
    "POST /cluster/transfer application/json takes no other names",
    # A listing has the same keys, at one revision, in pages of any size.
    "kvorum.client.AsyncClient.range(page_size) had the default 500, not None",
    "kvorum.client.Client.range(page_size) had the default 500, not None",
    # The manual shows no type parameter for these classes.
    *(
        f"kvorum.client.{module}{name} is no generic class"
        for module in ("", "Async", "aio.claims.", "sync.claims.")
        for name in ("Leadership", "Lock", "Semaphore")
    ),
)
"""The beginnings of differences in the surface that no program of the manual can notice."""
