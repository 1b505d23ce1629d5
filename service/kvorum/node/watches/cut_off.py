"""Clients leave a node that hears no news, whatever keeps them from it."""

import logging
from collections.abc import Callable

from kvorum.node.health.known_leader import KnownLeader
from kvorum.node.health.stall_detector import StallDetector
from kvorum.node.watches.hub import WatchHub
from kvorum.raft.core import Core

AFTER_S = 5.0
"""Longer than elections take. New watches are let in meanwhile, and get no more time than that."""

_log = logging.getLogger("kvorum.node")


class CutOff:
    """Looked after at every tick. ``send_away`` ends connections that outlast their watches."""

    def __init__(
        self, core: Core, leadership: KnownLeader, stall: StallDetector, hub: WatchHub
    ) -> None:
        self._core = core
        self._leadership = leadership
        self._stall = stall
        self._hub = hub
        self._rounds = 0  # in which watches have ended since it hears no news
        self._is_told = False
        self._late_from_s: float | None = None  # how old its state was when that was noticed
        self.send_away: Callable[[], None] = lambda: None

    def look(self) -> None:
        deaf_s, why = max(self._reasons())
        rounds = int(deaf_s // AFTER_S)
        if rounds > self._rounds:
            self._send_on(deaf_s, why)
        elif not rounds:
            self._is_told = False
        self._rounds = rounds

    def _send_on(self, deaf_s: float, why: str) -> None:
        if self._hub.watchers and not self._is_told:
            self._is_told = True
            _log.warning(
                "watches are sent on from this node to others: %s",
                why,
                extra={"watches": self._hub.watchers, "seconds": round(deaf_s)},
            )
        self._hub.end_all()
        self.send_away()

    def _reasons(self) -> tuple[tuple[float, str], ...]:
        """For how long each has kept news away; 0: not at all."""
        leadership = self._leadership
        leaderless_s = leadership.leaderless_s()
        if leaderless_s:  # a slow election is no reason to leave
            leaderless_s -= 2 * leadership.latency.extra_election_s()
        return (
            (max(leaderless_s, leadership.mute_s()), "it reaches no leader"),
            (self._stall.hung_s(), "its disk does not answer"),
            (self._late_s(), "it lags behind its leader"),
        )

    def _late_s(self) -> float:
        """For how long its state has been too old: after a suspension it is, for a moment."""
        age_s = self._leadership.freshness.age_s(self._core.state.log) or 0.0
        if age_s <= AFTER_S:
            self._late_from_s = None
            return 0.0
        if self._late_from_s is None or age_s < self._late_from_s:
            self._late_from_s = age_s
        return age_s - self._late_from_s
