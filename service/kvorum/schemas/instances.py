"""What a running mirror reports about itself, and what ``GET /mirrors`` returns.

An instance posts a :class:`Hello` to ``STREAM_ROUTE``. The response is a stream of server-sent
events, with a heartbeat as a watch has:

``ticket``
    A :class:`Ticket`, which is the first event. The node repeats it if a report may have been lost.
    The instance then sends a report, unless the stream is new and its ``Hello`` is still true.
``question``
    A :class:`~kvorum.schemas.checks.Question`. Only checking instances get any.

The instance posts a :class:`Report` to ``REPORTS_ROUTE`` on any node when its progress changes, and
when a change has kept it busy for ``WORKING_AFTER_S``. A checking one also reports that it stops.
These routes are not part of the public API.
A node rejects a stream with 404 if it runs 0.17.0, with 403 if the user may not read the prefix,
and with 429 at a limit. The mirror then follows its settings as before, and tries again later.
"""

from enum import StrEnum
from typing import Annotated, Final

from msgspec import Meta, Struct

from kvorum.schemas.checks import Remarks
from kvorum.schemas.verdicts import Remark

MIRRORS_ROUTE: Final = "/mirrors"
STREAM_ROUTE: Final = "/mirrors/stream"
REPORTS_ROUTE: Final = "/mirrors/reports"
COUNT_HEADER: Final = "Kvorum-Instances"
"""In the responses to a stream and to its reports: the node's instances with the same record."""

HEARTBEAT_S: Final = 5
WORKING_AFTER_S: Final = 1.0
SILENT_S: Final = 5.0
"""How long a writer waits for an instance that does not report a change."""
WORKING_S: Final = 35.0
"""A writer waits for instances only until none has finished for this long."""
WAIT_S_MAX: Final = 50
"""The longest wait of one request, which is less than the default timeout of common proxies."""
BRIEF_INSTANCES_MAX: Final = 5
TEXT_CHARACTERS_MAX: Final = 300

Text = Annotated[str, Meta(max_length=TEXT_CHARACTERS_MAX)]
Count = Annotated[int, Meta(ge=0, le=2**63 - 1)]


class InstanceState(StrEnum):
    """How far an instance is with the settings.

    It has them if it is `inForce`. It is on its way if it is `pending` or `working`. It has
    reported why it is stuck with `rejects`, `cannotCheck`, `cannotWrite` or `reloadFails`. It is
    stale if it is `silent`, or has `noAccess` any more.
    """

    IN_FORCE = "inForce"
    PENDING = "pending"
    WORKING = "working"
    REJECTS = "rejects"
    CANNOT_CHECK = "cannotCheck"
    CANNOT_WRITE = "cannotWrite"
    RELOAD_FAILS = "reloadFails"
    SILENT = "silent"
    NO_ACCESS = "noAccess"


STUCK_STATES: Final = frozenset(
    (
        InstanceState.REJECTS,
        InstanceState.CANNOT_CHECK,
        InstanceState.CANNOT_WRITE,
        InstanceState.RELOAD_FAILS,
    )
)
"""The states that an instance reports itself."""
HEALTHY_STATES: Final = frozenset(
    (InstanceState.IN_FORCE, InstanceState.PENDING, InstanceState.WORKING)
)


# --- From an instance to its node ------------------------------------------------------


class Stuck(Struct, frozen=True, omit_defaults=True):
    """Why the settings of ``revision`` are not in force. The text contains no value."""

    state: InstanceState
    revision: Count
    text: Text = ""
    problems: Remarks = []
    """With ``REJECTS``: the invalid fields."""
    valid: Count = 0
    """With ``REJECTS``: the revision of its last valid settings, which may await their reload."""


class Progress(Struct, frozen=True, rename="camel", omit_defaults=True):
    """What an instance has done with the changes of its prefix.

    All changes up to ``revision`` are in force: Python has published the value, or the file is
    written and reloaded. Those up to ``received`` have arrived. The prefix had ``key_count`` keys
    at ``received``, without the records of mirrors. All are 0 until the instance has read the
    cluster, and they can decrease after a restore.
    """

    revision: Count = 0
    received: Count = 0
    key_count: Count = 0
    stuck: Stuck | None = None
    warnings: Remarks = []
    """The keys that have no effect, starting with the one that was written last."""
    check_s: Annotated[float, Meta(ge=0)] = 0.0
    """How long its last real validation took."""


class Hello(Struct, frozen=True, rename="camel"):
    """Opens the stream of an instance. The node adds the user."""

    prefix: str
    host: Text
    pid: Count
    progress: Progress
    file: Text = ""
    record: str = ""
    """The key of its verdict, which names its application, release and type, if it has one."""
    checks: bool = False
    """Whether it gives verdicts. It is still plain unless its user may write ``record``."""
    previous: Annotated[str, Meta(max_length=400)] = ""
    """The ticket of the last stream of this mirror in this process, which the new one replaces."""


class Ticket(Struct, frozen=True):
    """The secret that identifies a stream in reports and answers."""

    ticket: str


class Report(Struct, frozen=True, rename="camel", omit_defaults=True):
    """An instance's progress. ``number`` starts at 1, and increases with each report."""

    ticket: Annotated[str, Meta(max_length=400)]
    number: int
    progress: Progress
    is_last: bool = False
    """Whether the instance stops. Otherwise, writes wait for it to return once its stream ends."""


# --- The response of GET /mirrors ------------------------------------------------------


class Instance(Struct, frozen=True, rename="camel"):
    """One running mirror. It reports its host, process and file itself."""

    state: InstanceState
    revision: Annotated[int, Meta(description="The revision of the settings in force, or 0.")]
    user: str
    host: str
    pid: int
    file: Annotated[str, Meta(description="The file of a `kvorum mirror`.")] = ""
    problem: Annotated[str, Meta(description="If it is stuck: the reason.")] = ""
    since_ms: Annotated[
        int, Meta(description="If it is stuck or stale: since when, in Unix milliseconds.")
    ] = 0


class GroupKind(StrEnum):
    """What the instances of a group can do.

    `checking` ones can refuse a write, and `plain` ones cannot. A release is `unasked` if it has no
    instances, but runs or may run: its client or its node is older than 0.18.0, or its streams were
    rejected. It has `ended` if it has accepted the awaited write, and no longer runs.
    """

    CHECKING = "checking"
    PLAIN = "plain"
    UNASKED = "unasked"
    ENDED = "ended"


class RejectedKey(Struct, frozen=True, rename="camel"):
    """Why stored settings are rejected."""

    key: Annotated[str, Meta(description="The invalid key, or the prefix if no single key is.")]
    text: str
    changeset: Annotated[
        int, Meta(description="The change that has caused it. 0 if that is unknown, or an expiry.")
    ] = 0
    valid_revision: Annotated[
        int,
        Meta(description="If the key has changed repeatedly: the revision to roll it back to."),
    ] = 0


class MirrorGroup(Struct, frozen=True, rename="camel"):
    """The instances of one release and type of an application, or the plain mirrors of one user.

    A caller who may not read the whole prefix gets only `prefix`, `kind`, `counts`, a neutral
    `name`, and the problems and warnings of the keys that it may read.
    """

    prefix: str
    name: Annotated[str, Meta(description="Such as `shop v42`.")]
    kind: GroupKind
    counts: Annotated[dict[InstanceState, int], Meta(description="The instances in each state.")]
    instances: list[Instance] = []
    application: str = ""
    release: str = ""
    type: str = ""
    problems: Annotated[list[RejectedKey], Meta(description="If an instance rejects: why.")] = []
    warnings: Annotated[list[Remark], Meta(description="Some keys that have no effect.")] = []


class Rollout(StrEnum):
    """Whether the settings have reached the instances.

    They are `rejected` if a checking instance rejects them. They are `incomplete` if an instance is
    stuck or working, if a checking one is pending or silent, or if a release has ended. Otherwise
    they are `complete`, although plain instances may be silent, and any may have lost its access.
    """

    COMPLETE = "complete"
    REJECTED = "rejected"
    INCOMPLETE = "incomplete"


class Mirrors(Struct, frozen=True, rename="camel"):
    """The running mirrors of some keys, and how far they are."""

    rollout: Rollout
    groups: list[MirrorGroup]
    silent_members: Annotated[
        list[str], Meta(description="The members that have not listed their instances.")
    ] = []
    is_waiting: Annotated[
        bool, Meta(description="Whether an instance is still worth waiting for. If so, ask again.")
    ] = False
    absent: Annotated[
        list[str],
        Meta(description="The releases that have run lately, where no instance now checks writes."),
    ] = []
