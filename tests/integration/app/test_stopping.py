"""What a node ends as soon as it announces its stop."""

import pytest

from kvorum.errors import Stopped
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.ports import Origin
from kvorum.raft.membership import Membership
from kvorum.raft.types import HardState, Term
from tests.integration.app.connected_node import running_node
from tests.support.node.instances import instance_at
from tests.support.transport.parties import ONE
from tests.support.virtual_time import in_virtual_time


@in_virtual_time
async def test_instances_move_on_before_the_node_stops_accepting_their_answers() -> None:
    origin = Origin(Membership((ONE,)), StateMachine(), HardState(Term(1), ONE), [])
    async with running_node(origin) as node, instance_at(node.service) as instance:
        node.announce_stop()
        assert not instance.held.is_open
        with pytest.raises(Stopped):
            await instance.open()
