"""The workload of an administrator, who changes users, roles and tokens, and raises alarms.

Changes are drawn blindly from a few names, so the store must reject many of them. The reference
model decides every status, and what the auth table holds after each change.
"""

import asyncio
from contextlib import suppress

from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import (
    Access,
    AddRole,
    AddToken,
    AddUser,
    Change,
    DeleteRole,
    DeleteUser,
    GrantPermission,
    GrantRole,
    Mode,
    Permission,
    RehashPassword,
    RevokeAllTokens,
    RevokePermission,
    RevokeRole,
    RevokeTokens,
    RotateToken,
    SetMode,
    SetPassword,
    SetUp,
    UseTokens,
)
from kvorum.mvcc.format_level import ALARMS_LEVEL, BCRYPT_LEVEL
from kvorum.mvcc.types import Outcome, prefix_range
from kvorum.net.http2.calls import CallFailed
from kvorum.node.service import KvService
from tests.simulator.history import WrongAnswer
from tests.simulator.oracle import Oracle
from tests.simulator.plain_users import Contents, contents_of
from tests.simulator.sim_users import Warden
from tests.simulator.workloads.base import Workload
from tests.simulator.workloads.etcd_port import EtcdPort

_USERS = ("ann", "ann", "bob")
_ROLES = (*["readers"] * 3, "writers", "kvorum:backup", "kvorum:monitor", "kvorum:other")
_RANGES = (prefix_range(b"a/"), prefix_range(b"a/"), prefix_range(b"z/"))
_ALARMED_MEMBER = 7


class Administration(Workload):
    def start(self) -> None:
        # A seed with a warden leaves the mode to it, and the first two users.
        self._warden = next((u for u in self.cluster.users if isinstance(u, Warden)), None)
        self._is_set_up = False
        self._due: list[int] = []
        self._tables: dict[int, Contents] = {}  # Copies from running nodes, by applied index.
        self._port = EtcdPort(self.cluster, self.line, self.random)
        self.add_client(*[self._change_users] * 16, self._change_mode, self._alarm, pause_s=0.2)

    async def finish(self) -> None:
        """Let anonymous clients and puts through again, so that the last checks have input."""
        if self._warden is None:
            while not await self._change(SetMode(Mode.OFF)):
                pass
        while not await self.write(_clear_alarm):
            pass

    def check(self, oracle: Oracle) -> None:
        for index, contents in self._tables.items():
            if difference := oracle.users.difference_from(contents, index):
                raise WrongAnswer(f"the auth table after entry {index} has {difference}")

    async def _change(self, change: Change) -> Outcome | None:
        async def ask(service: KvService, request_id: str) -> Outcome:
            await service.formats.require(BCRYPT_LEVEL, "a user change")
            return await service.change_users(request_id, change)

        outcome = await self.write(ask)
        self.counts["auth changes"] += outcome is not None and outcome.success
        for node in self.cluster.running[:1]:
            if not node.machine.is_applying:
                self._tables[node.machine.applied_index] = contents_of(node.machine.users)
        return outcome

    async def _change_users(self) -> None:
        if self._warden is not None and not self._warden.token:
            return
        if self._is_set_up:
            changes = self._changes()
            if not self._due:  # Every kind has its turn before one repeats.
                self._due = self.random.sample(range(len(changes)), len(changes))
            due, self._due = self._due[:3], self._due[3:]
            await asyncio.gather(*(self._change(changes[position]) for position in due))
            return
        users = AddUser("root", "", ("root",)), AddUser("ann", "$2b$1", ("readers",))
        grant = GrantPermission("readers", Permission(Access.READ, _RANGES[0]))
        self._is_set_up = await self._change(SetUp(users, ("readers",), (grant,))) is not None
        if self._warden is None:
            await self._change(SetMode(Mode.OFF))

    def _changes(self) -> list[Change]:
        """Return one change of each kind, and more of those that add something."""
        choice = self.random.choice
        user, role, keys, token = choice(_USERS), choice(_ROLES), choice(_RANGES), choice("123")
        digest, name = self.random.randbytes(32), choice(("ci", "cron"))
        lasts_ms, password_hash = choice((0, 0, 2500)), choice(("$2b$1", "$2b$2", "$scrypt$3"))
        known = [node.machine.users.users.get(user) for node in self.cluster.running]
        generation = next((identity.generation for identity in known if identity), 0)
        additions: list[Change] = [
            AddUser(user, password_hash, choice(((), (role,)))),
            AddRole(role),
            GrantRole(user, role),
            GrantPermission(role, Permission(choice(tuple(Access)), keys)),
            AddToken(token, user, digest, name, lasts_ms),
            AddToken(token, user, digest, name, lasts_ms, idle_ms=1500, generation=generation),
            RotateToken(token, digest, choice((0, 700)), lasts_ms),
        ]
        return [
            *additions * 2,
            DeleteUser(choice((user, user, "root")) if self._warden else user),
            SetPassword(user, password_hash),
            RehashPassword(user, generation, "$scrypt$4"),
            RevokeRole(user, role),
            DeleteRole(role),
            RevokePermission(role, keys),
            RevokeTokens((token,)),
            RevokeAllTokens(user if self._warden else choice((user, ""))),
            UseTokens(("1", "2", "3")),
        ]

    async def _change_mode(self) -> None:
        if self._warden is None and self._is_set_up:
            await self._change(SetMode(self.random.choice((Mode.OPTIONAL, Mode.ON))))
            await asyncio.sleep(self.random.random() * 0.5)
            await self._change(SetMode(Mode.OFF))

    async def _alarm(self) -> None:
        """Raise a NOSPACE alarm through etcd's API for a moment."""
        if all(node.machine.level < ALARMS_LEVEL for node in self.cluster.running):
            return  # `Upgrade` has started below it.
        request = pb.AlarmRequest(memberID=_ALARMED_MEMBER, alarm=pb.NOSPACE)
        for action in (request.ACTIVATE, request.DEACTIVATE, request.DEACTIVATE):
            request.action = action
            with suppress(CallFailed):
                await self._port.call("Alarm", request)
                self.counts["alarm changes"] += 1
            await asyncio.sleep(self.random.random() * 0.3)


async def _clear_alarm(service: KvService, request_id: str) -> Outcome:
    await service.formats.require(ALARMS_LEVEL, "an alarm")
    return await service.set_alarm(request_id, _ALARMED_MEMBER, is_on=False)
