"""One watch of a client: it is never cut off for being slow."""

from asyncio import Future
from collections.abc import Callable
from typing import Final

from kvorum.errors import Compacted, Forbidden, Overloaded, Unauthenticated, WatchEnded
from kvorum.etcd.key_ranges import key_range
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.types import KeyRange
from kvorum.node.service import KvService
from kvorum.node.watches.feed import Change, Changes
from kvorum.node.watches.watch import Watch

_GATHERED_MAX: Final = 1000
_GATHERED_BYTES_MAX: Final = 8 << 20
"""Changes of the past that are told in one answer, to clients that take it in parts."""


class ClientWatch:
    """Made of a request to create one; whoever makes it closes it."""

    def __init__(
        self,
        node: KvService,
        number: int,
        wish: pb.WatchCreateRequest,
        on_news: Callable[["ClientWatch"], None],
    ) -> None:
        """``on_news`` is called once after each :meth:`wait`. Raises as ``KvService.watch``."""
        self.number = number
        """By which the client knows it."""
        self.with_previous = wish.prev_kv
        self.takes_parts = wish.fragment
        self.wants_progress = wish.progress_notify
        self.was_told = False
        """Something, since progress was told last."""
        self._node = node
        self._on_news = on_news
        self._keys = watched_keys(wish)
        self._puts = pb.WatchCreateRequest.NOPUT not in wish.filters
        self._deletes = pb.WatchCreateRequest.NODELETE not in wish.filters
        self._watch = self._open(wish.start_revision or None)
        self._first_revision = wish.start_revision
        self._gathered: list[Change] = []
        self._gathered_bytes = 0
        self.told_revision = self.opened_revision = self._watch.revision
        """The highest that the client has seen in an answer."""
        self.resume_revision = (wish.start_revision or self.told_revision) - 1
        """If it has to go on elsewhere, the client asks for what came after it, or from it on.

        One that named no revision asks for the very one that the answer to it tells.
        """

    def _open(self, from_revision: int | None) -> Watch:
        """The node knows no watch of nothing: what one of everything tells is dropped then."""
        is_silent = not (self._puts or self._deletes)
        watch = self._node.watch(
            self._keys,
            from_revision=from_revision,
            puts=self._puts or is_silent,
            deletes=self._deletes or is_silent,
        )
        self._is_past = watch.tells_level = self.takes_parts and watch.feed is None
        return watch

    @property
    def progress(self) -> int:
        """Nothing at or below this revision, which the store has reached, is still to come.

        0 while the watch has not begun: it is to tell what is written from some revision on.
        """
        revision = self._node.revision
        if revision < self._first_revision:
            return 0
        if self._gathered:
            return self._gathered[0].revision - 1
        return min(self._watch.progress, revision)

    def is_fading(self, revision: int) -> bool:
        """Whether the client would ask for what came up to ``revision``, and needs none of it."""
        is_asked = 0 < revision >= self.resume_revision  # 0: nothing is forgotten before long
        return is_asked and self.resume_revision < self.progress

    def told_progress(self, revision: int) -> None:
        """The client knows that nothing up to ``revision`` is still to come."""
        self.told_revision = self.resume_revision = revision

    def wait(self) -> None:
        """For something to :meth:`take`."""
        self._watch.ready().add_done_callback(self._woken)

    def _woken(self, _ready: "Future[None]") -> None:
        self._on_news(self)

    def take(self) -> Changes:
        """What came; there may be nothing yet.

        Raises ``Compacted`` if the client was so slow that what it misses is forgotten, and
        ``WatchEnded`` if it has to go on at another node.
        """
        try:
            changes = self._watch.take()
        except WatchEnded as end:
            if self._gathered:
                return self._all_gathered()  # the end is told when it is this watch's turn again
            if end.reason == "compacted":
                raise Compacted(str(end), oldest_revision=end.resume_revision) from end
            if end.reason != "lagging":
                raise
            self._go_on(end)
            return ()
        if not (self._puts or self._deletes):
            return ()
        return self._gather(changes) if self._is_past else changes

    def _gather(self, changes: Changes) -> Changes:
        """Changes of the past go together, as far as that is bounded."""
        self._gathered += changes
        self._gathered_bytes += sum(
            len(event.record.value)
            for change in changes
            for event in change.events
            if event.record is not None
        )
        self._is_past = self._watch.feed is None
        is_much = (
            len(self._gathered) >= _GATHERED_MAX or self._gathered_bytes >= _GATHERED_BYTES_MAX
        )
        return self._all_gathered() if is_much or not self._is_past else ()

    def _all_gathered(self) -> Changes:
        changes, self._gathered, self._gathered_bytes = tuple(self._gathered), [], 0
        return changes

    def _go_on(self, end: WatchEnded) -> None:
        """From the history, at the client's own pace."""
        try:
            self._watch = self._open(end.resume_revision)
        except Overloaded:
            raise end from None  # somebody else has taken its place
        except (Forbidden, Unauthenticated) as error:
            raise WatchEnded(
                str(error), reason="forbidden", resume_revision=end.resume_revision
            ) from error

    def close(self) -> None:
        self._watch.close()


def watched_keys(wish: pb.WatchCreateRequest) -> KeyRange:
    """No key means the smallest one that there is."""
    return key_range(wish.key or b"\0", wish.range_end)
