"""An operator who knows nothing but the output of ``kvorum status``, and does what it says.

The operator reads the sentences as a person would. Advice that is reworded must be reworded here.
"""

import asyncio
import re
from contextlib import closing, suppress
from pathlib import Path

from msgspec.structs import replace

from kvorum.cli.cluster_view import ClusterStatus, Endpoint
from kvorum.cli.console import Exit
from kvorum.cli.status import Overview, exit_of
from kvorum.client.retry import Cause
from kvorum.errors import KvorumError
from kvorum.mvcc.types import prefix_range
from kvorum.restore.load import load_backup, load_survivor
from kvorum.schemas.health_issues import Kind
from kvorum.storage.recover_cluster import force_new_cluster
from kvorum.storage.recovery import UnreadableLog
from kvorum.testing.memory_fs import MemoryFileSystem
from kvorum.testing.sim_boot import DATA
from tests.faults.accidents.site import AWAY, name_of
from tests.faults.accidents.steps import back

_NAMES = r"(N\d(?:, N\d| and N\d)*)"
_BACKUP = Path("/backup")


async def status(site):
    """Run the logic of ``kvorum status`` with all nodes as its endpoints."""
    asked = {each: site.inside(each, _status_of(each.node)) for each in site.machines if each.node}
    if asked:
        await asyncio.wait(asked.values(), timeout=1)
    endpoints = [
        Endpoint(f"http://{machine.name}", name_of(machine.name), asked[machine].result())
        if machine in asked and asked[machine].done()
        else Endpoint(f"http://{machine.name}", "", None, "refused", Cause.UNREACHABLE)
        for machine in site.machines
    ]
    return Overview.of(endpoints)


async def _status_of(node):
    service = node.service
    overview = await service.overviews.collect()
    return ClusterStatus(
        leader_id=service.leadership().leader_id,
        node_id=service.node_id,
        cluster_id=overview.membership.cluster_id,
        cluster_uid=service.cluster_uid.value,
        term=service.term,
        is_joint=overview.membership.is_joint,
        store={},
        members=overview.members,
        findings=overview.findings,
    )


def is_clean(overview):
    return exit_of(overview) is Exit.DONE


def keys_of(state):
    page = state.range(prefix_range(b"<"), limit=1 << 20, bytes_max=1 << 40)
    return {key for key, _ in page.items}


def keys_on_disk(machine):
    """Return the keys that ``kvorum recover`` finds in a copy of the data directory."""
    with suppress(KvorumError, OSError):
        return keys_of(load_survivor(machine.fs.after_exit(), DATA, [machine.name])[1])
    return set()


class Operator:
    """``rescued`` are the keys that the operator has read from copies, to write them again.

    ``restored`` are the keys of a new cluster that was restored from a file, or None.
    """

    def __init__(self, site):
        self._site = site
        self._by_name = {name_of(machine.name): machine for machine in site.cluster.machines}
        self.actions = []
        self.rescued = set()
        self.restored = None

    async def act(self, overview):
        """Follow the most urgent advice. Return False if there is none that can be followed."""
        rules = (
            self._stop_clones,
            self._start_nodes,
            self._stop_second_cluster,
            self._recover,
            self._help_a_node,
        )
        for rule in rules:
            if await rule(overview):
                return True
        return False

    def _note(self, action, machines=()):
        self._site.trace.tell("operator", action, *(machine.name for machine in machines))
        self.actions.append(action)

    def _named(self, pattern, text):
        found = re.search(pattern.replace("NAMES", _NAMES), text)
        return [self._by_name[name] for name in re.findall(r"N\d", found[1])] if found else []

    async def _stop_clones(self, overview):
        """Stop the copies if two processes run as a member, or one may be from a rehearsal."""
        running = [clone for clone in self._site.clones if clone.process is not None]
        kinds = {issue.kind for issue in overview.issues}
        if not running or kinds.isdisjoint({Kind.DUPLICATE, Kind.LOST_WRITES}):
            return False
        self._note("stop the copy")
        for clone in running:
            clone.crash(power=True)
        await self._site.sleep(10)  # The cluster reports them for that long.
        return True

    async def _start_nodes(self, overview):
        is_reported = any(issue.kind == Kind.UNREACHABLE for issue in overview.issues)
        down = [machine for machine in self._site.machines if machine.process is None]
        if not (is_reported and down):
            return False
        self._note("start", down)
        self._site.start(down)
        return True

    async def _stop_second_cluster(self, overview):
        """Stop the cluster that an image has founded, and give its machine to the original."""
        if not any("serves a second cluster" in issue.text for issue in overview.issues):
            return False
        image, added = self._site.victims[0], self._site.spare
        await self._rescue([image])
        added.crash(power=False)
        added.is_vacant = True
        self._restart([image], empty=True)
        return True

    async def _put_back(self, machines):
        found = [machine for machine in machines if machine.fs.exists(AWAY)]
        if found:
            self._note("put back", found)
            await back(self._site, found)
        return bool(found)

    def _restart(self, machines, *, empty=False):
        self._note("replace" if empty else "restart", machines)
        for machine in machines:
            machine.crash(power=False)
            if empty:
                self._site.move_aside(machine)
                machine.tenant = replace(machine.tenant, assigned=None)
        self._site.start(machines)

    # --- No majority is left ---

    async def _recover(self, overview):
        texts = [issue.text for issue in overview.issues if issue.kind == Kind.NEEDS_RECOVERY]
        for text in texts:
            if await self._follow_recovery(text, overview):
                return True
        return False

    async def _follow_recovery(self, text, overview):
        if await self._put_back(self._named("put back the data directory of NAMES", text)):
            return True
        if machines := self._named("restart NAMES, to use", text):
            await self._rescue(self._named("against NAMES, to keep", text))
            self._restart(machines)
        elif machines := self._named("Restart NAMES", text):
            self._restart(machines)
        elif machines := self._named("NAMES needs an operator", text):
            await self._rescue(machines)
            self._restart(machines, empty=True)
        elif machines := self._named("restore the backup of NAMES", text):
            await self._rescue_lost_writes(overview)
            if (keys := await self._save(machines[0])) is not None:
                await self._rescue_forks(text, keys)
                self._restore(keys)
        elif machines := self._named("`kvorum recover --data-dir DIR` on NAMES", text):
            await self._rescue_lost_writes(overview)
            await self._rescue_forks(text, keys_on_disk(machines[0]))
            self._force_new_cluster(machines[0])
        elif (machines := self._named("has called NAMES", text)) and overview.view.leader_id:
            self._restart(machines, empty=True)
        elif "No node has a readable log. " in text or (
            "Only if no node has a readable log" in text and self._has_no_data_left()
        ):
            self._restore(set())
        else:
            return False
        return True

    def _has_no_data_left(self):
        """Check as ``kvorum wal-dump`` and the nodes' own status would show it."""
        return not any(
            keys_on_disk(machine) or (machine.node and keys_of(machine.node.machine))
            for machine in self._site.machines
        )

    def _force_new_cluster(self, survivor):
        """Recover from one node. Adding the others to its cluster is tested elsewhere."""
        self._note("recover", [survivor])
        cluster = self._site.cluster
        machines = [*self._site.machines, *self._site.clones]
        for machine in machines:
            machine.crash(power=False)
        try:
            force_new_cluster(
                survivor.fs, DATA, cluster_id=cluster.new_uid(), uid=cluster.new_uid()
            )
        except UnreadableLog:  # The advice was seconds old. The command has changed nothing.
            self._note("start", self._site.machines)
            self._site.start(self._site.machines)
            return
        for machine in machines:
            machine.is_vacant = machine is not survivor
        survivor.tenant = replace(survivor.tenant, assigned=None)
        self._site.start([survivor])

    def _restore(self, keys):
        self._note("restore")
        self.restored = keys

    async def _save(self, machine):
        """Return the keys in a backup, as ``kvorum snapshot save`` takes it, or None."""
        self._note("save", [machine])
        for stale in (False, True):
            with suppress(KvorumError):
                fs = MemoryFileSystem()
                fs.replace(
                    _BACKUP, await self._site.inside(machine, _download(machine.node, stale))
                )
                return keys_of(load_backup(fs, _BACKUP, lambda *_: None).machine)
        return None

    # --- Lost writes ---

    async def _rescue_lost_writes(self, overview):
        for issue in overview.issues:
            if issue.kind == Kind.LOST_WRITES:
                await self._rescue(self._named("NAMES (?:each )?holds? ", issue.text))

    async def _rescue_forks(self, text, surviving):
        """Keep the other nodes' data. It excuses no survivor that is merely behind one of them."""
        for machine in self._named("Keep the data of NAMES", text):
            keys = await self._read(machine)
            if not surviving < keys:
                self.rescued |= keys

    async def _rescue(self, machines):
        for machine in machines:
            self.rescued |= await self._read(machine)

    async def _read(self, machine):
        """Read a node's data as the runbook says: from a copy of the directory, or a backup."""
        self._note("rescue", [machine])
        saved = None if machine.node is None else await self._save(machine)
        return keys_on_disk(machine) | (saved or set())

    # --- The other voters serve ---

    async def _help_a_node(self, overview):
        others_serve = overview.view is not None and bool(overview.view.leader_id)
        for issue in overview.issues:
            machines = self._named("^NAMES is empty: .*`kvorum member add", issue.text)
            if machines and await self._site.add_member(machines[0]):
                self._note("add", machines)
                return True
            machines = self._named("^NAMES is empty: .*restart the node", issue.text)
            if machines and others_serve:
                self._restart(machines, empty=True)
                return True
            machines = self._named("^NAMES stopped serving", issue.text)
            if machines and await self._follow_advice(machines, issue.text, others_serve):
                return True
        return False

    async def _follow_advice(self, machines, text, others_serve):
        if re.search("[Pp]ut the directory back", text) and await self._put_back(machines):
            return True
        if "Restart it" in text or "if you can, and restart it" in text:
            self._restart(machines)
        elif not others_serve:
            return False
        elif "the other voters serve, restart it" in text:
            self._restart(machines)
        elif "against it, and only then restart it" in text:
            await self._rescue(machines)
            self._restart(machines)
        elif "with an empty one" in text:
            if "look for lost writes" in text:
                await self._rescue(machines)
            self._restart(machines, empty=True)
        else:
            return False
        return True


async def _download(node, stale):
    raw = b""
    with closing(await node.service.open_backup(stale=stale)) as backup:
        while piece := await backup.read(len(raw), 1 << 20):
            raw += piece
    return raw
