"""What a user got at which time, and when they were to get nothing."""

from collections.abc import Sequence
from math import inf

from msgspec import Struct

from kvorum.mvcc.commands import Access
from kvorum.testing.history import WrongAnswer
from kvorum.testing.oracle import Oracle


class Ban(Struct):
    """From the moment when it was acknowledged until somebody began to give the right back."""

    begin_s: float
    end_s: float = inf


class Visit(Struct, frozen=True):
    """A write or linearizable read that a user was told to have succeeded."""

    what: str
    start_s: float
    end_s: float


class Visits:
    """Of one user; ``watched``: revisions of which watches told events, and their keys."""

    def __init__(self, user: str) -> None:
        self.user = user
        self.bans: list[Ban] = []
        self.successes: list[Visit] = []
        self.watched: list[tuple[int, bytes]] = []
        self.refusals = 0


def check_visits(oracle: Oracle, visits: Visits) -> None:
    """A right that was taken away counts from then on, everywhere. Raises :class:`WrongAnswer`."""
    for visit in visits.successes:
        if ban := _ban_of(visit, visits.bans):
            raise WrongAnswer(f"{visits.user} was banned in {ban}, and yet got {visit}")
    for revision, key in visits.watched:
        if not oracle.users.may(visits.user, Access.READ, key, oracle.made_by[revision]):
            raise WrongAnswer(
                f"{visits.user} was told of revision {revision}, but could not read {key!r} then"
            )


def _ban_of(visit: Visit, bans: Sequence[Ban]) -> Ban | None:
    """The one that lasted during all of it."""
    lasting = (ban for ban in bans if ban.begin_s <= visit.start_s and visit.end_s <= ban.end_s)
    return next(lasting, None)
