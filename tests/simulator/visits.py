"""Records of a user's requests and revocations, and the check that revocations take effect."""

from math import inf

from msgspec import Struct

from kvorum.mvcc.commands import Access
from tests.simulator.history import WrongAnswer
from tests.simulator.oracle import Oracle


class Ban(Struct):
    """A period without access, from the acknowledged revocation until the next grant is sent."""

    begin_s: float
    end_s: float = inf


class Visit(Struct, frozen=True):
    """A user's successful write or linearizable read."""

    what: str
    start_s: float
    end_s: float


class Visits:
    """One user's recorded activity. ``watched`` holds the revision and key of each watch event."""

    def __init__(self, user: str) -> None:
        self.user = user
        self.bans: list[Ban] = []
        self.successes: list[Visit] = []
        self.watched: list[tuple[int, bytes]] = []
        self.refusals = 0


def check_visits(oracle: Oracle, visits: Visits) -> None:
    """Raise :class:`WrongAnswer` if any node served the user while access was revoked."""
    for visit in visits.successes:
        for ban in visits.bans:
            if ban.begin_s <= visit.start_s and visit.end_s <= ban.end_s:
                raise WrongAnswer(f"{visits.user} was banned during {ban}, but {visit} succeeded")
    for revision, key in visits.watched:
        if not oracle.users.may(visits.user, Access.READ, key, oracle.made_by[revision]):
            raise WrongAnswer(
                f"{visits.user} received revision {revision}, but could not read {key!r} then"
            )
