"""A node leads only while nothing speaks against it."""

from kvorum.node.leader import Eligibility, Fence
from kvorum.raft.core import Core
from kvorum.raft.types import Role
from tests.support.raft_cores import make_core, time_out


def elects_itself(core: Core) -> bool:
    time_out(core)
    return core.state.role is not Role.FOLLOWER


def test_nobody_elects_itself_that_its_cluster_does_not_know() -> None:
    core = make_core(voters=1)
    eligibility = Eligibility(core, Fence())
    eligibility.set_admitted(False)
    eligibility.set_disk_healthy(True)
    assert not elects_itself(core)
    eligibility.set_admitted(True)
    assert elects_itself(core)


def test_no_cause_lifts_another() -> None:
    core, fence = make_core(voters=1), Fence()
    eligibility = Eligibility(core, fence)
    eligibility.set_disk_healthy(False)
    eligibility.set_admitted(True)
    assert not elects_itself(core)
    fence.raise_for("it was removed")
    eligibility.set_disk_healthy(True)
    assert not elects_itself(core)
