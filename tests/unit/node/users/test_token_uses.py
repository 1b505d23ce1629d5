"""Uses of tokens enter the log in entries that cost little."""

from types import SimpleNamespace
from typing import cast

from kvorum.mvcc.auth import change_users
from kvorum.mvcc.commands import AddToken, AddUser, ChangeUsers, UseTokens, decode_batch
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.auth.login import USAGE_BATCH_MAX, USAGE_INTERVAL_S, USAGE_PAUSE_S, TokenUsage
from kvorum.node.auth.permissions import UserPermissions
from kvorum.node.types import Identity
from tests.support.fake_history import HubKit
from tests.unit.node.fakes import STAMP, Bench, node_context


async def test_many_uses_are_told_bit_by_bit_and_each_once() -> None:
    bench, machine = Bench(), StateMachine()
    for change in (AddUser("app", "x"), AddToken("t", "app", b"d")):
        change_users(machine.users, change, 1, 0, has_keys=True)
    uses = TokenUsage(
        node_context(machine=machine, clock=bench.clock), bench.proposals, HubKit().hub
    )
    used = [f"t{number}" for number in range(2 * USAGE_BATCH_MAX + 1)]

    def use_all() -> None:
        for token in used:
            permissions = SimpleNamespace(identity=Identity(1, token=token))
            uses.record(cast("UserPermissions", permissions))

    def recorded() -> list[str]:
        uses.tick()
        found: list[str] = []
        for _, data in bench.proposals.take_batches(STAMP):
            for command in decode_batch(data)[1]:
                assert isinstance(command, ChangeUsers)
                assert isinstance(command.change, UseTokens)
                found += command.change.ids
        return found

    use_all()
    first = recorded()
    assert len(first) == USAGE_BATCH_MAX
    assert recorded() == [], "others have a turn"
    use_all()
    bench.clock.advance(USAGE_PAUSE_S)
    second = recorded()
    bench.clock.advance(USAGE_PAUSE_S)
    third = recorded()
    assert sorted(first + second + third) == sorted(used)
    bench.clock.advance(USAGE_PAUSE_S)
    assert recorded() == [], "what was used since then is told after the interval"
    bench.clock.advance(USAGE_INTERVAL_S)
    assert len(recorded()) == USAGE_BATCH_MAX
