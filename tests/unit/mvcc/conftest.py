"""An empty state machine."""

import pytest

from kvorum.mvcc.state_machine import StateMachine


@pytest.fixture
def machine() -> StateMachine:
    return StateMachine()
