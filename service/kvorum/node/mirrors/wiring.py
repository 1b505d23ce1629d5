"""Builds the components that know the running mirrors, and passes the node's events to them."""

import asyncio

from kvorum.errors import Stopped
from kvorum.node.consensus.context import NodeContext
from kvorum.node.mirrors.asking import Asker
from kvorum.node.mirrors.changes import Changes
from kvorum.node.mirrors.checks import Checks
from kvorum.node.mirrors.directory import Directory
from kvorum.node.mirrors.instances import HeldInstance, Instances
from kvorum.node.mirrors.listing import Listing, OwnListing
from kvorum.node.mirrors.notes import Exchange, Holdings
from kvorum.node.mirrors.questions import Questions
from kvorum.node.mirrors.queues import Queues
from kvorum.node.mirrors.verdicts import count_rejections
from kvorum.raft.types import Index
from kvorum.telemetry.metrics.mirrors import MirrorsSample


class RunningMirrors:
    def __init__(self, context: NodeContext) -> None:
        self._machine = context.machine
        self.exchange = exchange = Exchange(context)
        self._changes = changes = Changes(context)
        instances = Instances(
            context, exchange, changes, self._on_instance, self._publish_soon, on_stop=self._on_stop
        )
        self.instances = instances
        self.questions = Questions(context, exchange, instances, changes, self._publish_soon)
        self._own_listing = OwnListing(context, exchange, instances, changes)
        self.directory = directory = Directory(context, exchange, self._holdings)
        self._queues = Queues(context, Asker(context, exchange, directory))
        self.checks = Checks(context, directory, self._queues)
        self.listing = Listing(context, exchange, directory)
        self._is_publishing = False
        context.metrics.mirrors.sample_from(self._sample)

    @property
    def is_idle(self) -> bool:
        """Whether no write waits for a check, and no question is open on this node."""
        return not (self._queues.is_busy or self.questions.is_busy)

    def tick(self) -> None:
        self.instances.tick()
        self.questions.tick()
        self.directory.tick()

    def applied(self, _index: Index, _size_bytes: int, /) -> None:
        if self._changes.by_prefix:
            self._changes.update()
        if self.instances.by_ticket:
            self.instances.check_access()
            self.questions.dispatch_all()
            self._own_listing.send_deferred()

    def restored(self) -> None:
        """End the streams whose changes a snapshot has replaced, so that they start afresh."""
        self._changes.update()
        held = self.instances.by_ticket.values()
        self.instances.close_all(each for each in held if each.changes.is_lost)
        self.applied(Index(0), 0)

    def on_isolated(self, _has_leader: bool) -> None:
        """End all streams, because the questions of other nodes may not reach this one."""
        self.instances.close_all()

    def stop(self) -> None:
        """End all streams and fail the waiting writes, because this node has stopped serving."""
        self.instances.stop()
        self._queues.fail_all(Stopped("this node is stopping; use another node"))

    def _on_instance(self, instance: HeldInstance) -> None:
        self.questions.follow(instance)

    def _on_stop(self, record: str) -> None:
        self.directory.note_stop(record)

    def _publish_soon(self) -> None:
        """Announce the holdings once for all changes of this iteration of the event loop."""
        if not self._is_publishing:
            self._is_publishing = True
            asyncio.get_running_loop().call_soon(self._publish)

    def _publish(self) -> None:
        self._is_publishing = False
        self.directory.publish()

    def _holdings(self) -> Holdings:
        instances = self.instances
        prefixes, watched = frozenset(instances.by_prefix), frozenset(instances.watched)
        return Holdings(prefixes, self.questions.paces(), watched)

    def _sample(self) -> MirrorsSample:
        return MirrorsSample(
            instances=len(self.instances.by_ticket),
            waiting_writes=self._queues.count,
            problems=self.instances.count_problems(),
            rejections=count_rejections(self._machine),
        )
