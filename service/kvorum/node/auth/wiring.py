"""Builds the components that the credentials of all callers share."""

from kvorum.node.auth.admin import AdminContext, Revocations
from kvorum.node.auth.expiry import ExpiryMonitor
from kvorum.node.auth.login import Passwords
from kvorum.node.auth.seal import UsersSeal
from kvorum.node.auth.token_usage import TokenUsage
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.driver import Driver
from kvorum.node.kv.wiring import Kv


class Users:
    def __init__(self, context: NodeContext, driver: Driver, kv: Kv) -> None:
        options = context.options
        self.revocations = Revocations(context, driver.proposals, kv.hub)
        self.token_usage = TokenUsage(context, driver.proposals, kv.hub, driver.log_time.now_ms)
        self.expiry = ExpiryMonitor(context, kv.hub, driver.log_time.now_ms)
        self.seal = UsersSeal()
        self.admin = AdminContext(
            machine=context.machine,
            passwords=Passwords(),
            seal=self.seal,
            now_ms=driver.log_time.now_ms,
            new_request_id=kv.new_request_id,
            pause=self.revocations.pause,
            wait_ms=int(2 * options.request_timeout_s * 1000),  # doubled in a slow cluster
            key_bytes_max=options.key_bytes_max,
            has_open_peers=options.has_open_peers,
        )

    def tick(self) -> None:
        self.token_usage.tick()
        self.expiry.tick()
