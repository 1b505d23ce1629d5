"""The check of a write: what a writer sends and gets, and what a node asks an instance.

:mod:`kvorum.node.mirrors` has the theory of operation.

Writers
-------
Every write of keys below a checked prefix is checked, unless its request says ``skip``. A refusal
is the problem ``settings-rejected``, whose field ``check`` is a :class:`CheckReport`.

The response to a stored write has ``STATE_HEADER`` if a mirror follows its keys, and always if the
request had ``CHECK_HEADER``. A node of 0.17.0 never sends it. The response has ``FOLLOWERS_HEADER``
only if a mirror follows its keys. That value is a comma-separated list of opaque items, which the
writer passes to ``GET /mirrors``. A command with several writes passes the union of their items.

``POST /checks`` takes the body of ``/batch`` with larger limits, and asks without writing.

Instances
---------
An instance gets a :class:`Question` as an event of its stream (:mod:`kvorum.schemas.instances`),
and posts an :class:`Answer` to ``ANSWERS_ROUTE`` on any node. It answers every question, in order.
"""

from enum import StrEnum
from typing import Annotated, Final, Literal

from msgspec import Meta, Struct

from kvorum.schemas.verdicts import Remark

CHECK_HEADER: Final = "X-Kvorum-Check"
STATE_HEADER: Final = "Kvorum-Check"
FOLLOWERS_HEADER: Final = "Kvorum-Followers"
CHECKS_ROUTE: Final = "/checks"
ANSWERS_ROUTE: Final = "/mirrors/answers"

CheckMode = Literal["skip", "wait"]
"""The values of ``CHECK_HEADER``: write without asking, or wait longer for a started check."""

CHECK_S: Final = 2.0
"""The longest that applications can delay a write."""
STARTED_CHECK_S: Final = 90.0
"""The same with ``wait``, once an instance has said that its check has started."""
QUICK_S: Final = 0.2
"""An instance that expects to need longer first says that it has started."""
CHECK_OPERATIONS_MAX: Final = 50_000
CHECK_BYTES_MAX: Final = 8 << 20
"""The limits of one check: its operations, and the size of the body of ``POST /checks``."""
REMARKS_MAX: Final = 10
"""The most problems, and the most warnings, that an instance sends about one result."""

Remarks = Annotated[list[Remark], Meta(max_length=REMARKS_MAX)]


class CheckState(StrEnum):
    """What the check of a change has found. If applications differ, the first that applies counts.

    `refused`: it turns valid settings invalid. `invalid`: the settings are invalid with and without
    it. `unchecked`: an application has not answered in time, or cannot check. `accepted`: the
    settings are valid with it. `skipped`: no application was asked.
    """

    REFUSED = "refused"
    INVALID = "invalid"
    UNCHECKED = "unchecked"
    ACCEPTED = "accepted"
    SKIPPED = "skipped"


class ApplicationResult(Struct, frozen=True, rename="camel"):
    """What one release of an application says about a change, as far as the writer may read it."""

    state: CheckState
    name: Annotated[str, Meta(description="Such as `shop v42`, or else `an application`.")]
    prefix: Annotated[str, Meta(description="The prefix that it mirrors.")] = ""
    host: Annotated[str, Meta(description="The host of the instance that has answered.")] = ""
    problems: Annotated[list[Remark], Meta(description="The invalid fields.")] = []
    warnings: Annotated[list[Remark], Meta(description="The written keys without effect.")] = []


class CheckReport(Struct, frozen=True, rename="camel"):
    """The result of asking the running applications about a change."""

    state: CheckState
    applications: list[ApplicationResult] = []
    followers: Annotated[
        str, Meta(description="For `GET /mirrors`. Empty if no mirror follows these keys.")
    ] = ""
    message: Annotated[str, Meta(description="If refused: who rejects the change, and why.")] = ""


class Edit(Struct, frozen=True, array_like=True):
    """A key's new value, or its deletion if ``value`` is None. JSON has no ``content_type``."""

    key: bytes
    value: bytes | None = None
    content_type: str = ""
    lease: str = ""


class Question(Struct, frozen=True, rename="camel"):
    """Asks whether changes that are not stored would turn valid settings invalid.

    For each stream, an instance keeps keys of its own, apart from those that its watch delivers.
    ``stored`` updates them, or replaces them if ``is_whole``. It applies even to a question that
    the instance drops. Each step is one write, and builds on the earlier steps that the instance
    has not refused. No step outlasts the question. A question without steps only tests whether the
    instance still answers.
    """

    number: int
    stored: list[Edit]
    steps: list[list[Edit]]
    timeout_s: float
    """The time after its arrival from which nobody waits for the answer."""
    is_whole: bool = False


class StepResult(Struct, frozen=True, omit_defaults=True):
    """An instance's result for one step. Its state is never ``SKIPPED``."""

    state: CheckState
    problems: Remarks = []
    warnings: Remarks = []


class Answer(Struct, frozen=True, rename="camel"):
    """The results of a question's first steps, or None to say that the check has started.

    They end once ``QUICK_S`` has been spent, and the node then asks about the other steps again.
    They are empty if the instance has dropped the question.
    """

    ticket: Annotated[str, Meta(max_length=400)]
    number: int
    results: list[StepResult] | None = None
    check_s: Annotated[float, Meta(ge=0)] = 0.0
    """How long the instance's last real validation took."""
