"""An operator who knows nothing but the output of ``kvorum status``, and does what it says.

The operator reads the sentences as a person would. Advice that is reworded must be reworded here.
"""

import asyncio
import re
from functools import partial
from operator import attrgetter

from kvorum.cli.cluster.status import Overview, exit_of
from kvorum.cli.cluster.view import ClusterStatus, Endpoint
from kvorum.cli.stdio import Exit
from kvorum.client.wire.retry import Cause
from kvorum.errors import DataDirectoryError
from kvorum.node.integrity.peers import REPORT_S
from kvorum.raft.membership import address_of
from kvorum.schemas.health_issues import IssueKind
from tests.faults.accidents.machine import (
    keys_in_directory,
    keys_of,
    mount_volumes,
    name_of,
    read_directory,
)
from tests.faults.accidents.site import load_file
from tests.simulator.checks import require
from tests.simulator.sim_boot import DATA
from tests.support.storage.recovering import force_recovery

_NAMES = r"(N\d(?:, N\d| and N\d)*)"
HARMLESS_FIRST = "no data is replaced while a restart could bring it back"
_WITHOUT_MEMBERS = "^(?:no working majority has called )?NAMES(?:, so it cannot| has a log that)"
_LOOK = "look for lost writes"
_RESTORE_COPY = "no client has written to it since, restore that copy on all nodes"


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
        margin=overview.margin,
    )


async def _import(node, key):
    await node.service.put(f"import {key.decode()}", key, b"1")


def _leader_of(machine):
    return machine.node.member.leadership.leader, machine.node.member.raft.term


def is_clean(overview):
    return exit_of(overview) is Exit.DONE


def keys_on_disk(machine):
    """Return the keys in the data directory, under a late mount, and on unmounted volumes."""
    keys = keys_in_directory(machine.fs) | machine.keys_under_mount()
    if machine.lacks_volume():
        mounted = machine.fs.after_exit()
        mount_volumes(mounted)
        keys |= keys_in_directory(mounted)
    return keys


class Operator:
    """``rescued`` are the keys in the copies in which the advice says to look for lost writes.

    ``restored`` are the keys in the backup or directory that was restored, or None.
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
            self._mount_volumes,
            self._stop_second_cluster,
            self._recover,
            self._help_a_node,
        )
        for rule in rules:
            if await rule(overview):
                return True
        return False

    async def import_lost_writes(self):
        """Write the rescued keys that the cluster lacks, as with `kvorum export --changes`."""
        site = self._site
        leader = site.cluster.leader
        if lost := self.rescued - keys_of(leader.node.machine):
            self._note("import", [leader])
        for key in sorted(lost):
            await site.call(leader, _import(leader.node, key))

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
        if not running or kinds.isdisjoint({IssueKind.DUPLICATE, IssueKind.LOST_WRITES}):
            return False
        self._note("stop the copy")
        for clone in running:
            clone.crash(power=True)
        await self._site.sleep(REPORT_S)  # The cluster reports them for that long.
        return True

    async def _start_nodes(self, overview):
        is_reported = any(issue.kind == IssueKind.UNREACHABLE for issue in overview.issues)
        down = [machine for machine in self._site.machines if machine.node is None]
        if not (is_reported and down):
            return False
        self._note("start", down)
        for machine in down:
            if "Permission denied" in machine.last_error:
                machine.disk.is_denied = False
        self._site.start(down)
        return True

    async def _mount_volumes(self, overview):
        text = " ".join(issue.text for issue in overview.issues)
        if not re.search("mount (any volume|those first)", text):
            return False
        return self._put_back([each for each in self._site.machines if each.lacks_volume()])

    async def _stop_second_cluster(self, overview):
        """Stop the cluster that runs on the latest copy, and give its machines to the original."""
        if not any("serves a second cluster" in issue.text for issue in overview.issues):
            return False
        site = self._site
        running = [machine for machine in site.machines if machine.node]
        copy = max(running, key=attrgetter("copied_at_s"))
        second = [machine for machine in running if _leader_of(machine) == _leader_of(copy)]
        others = [machine.node for machine in running if machine not in second]
        known = {address_of(each) for node in others for each in node.core.membership.members}
        await self._rescue(second)
        for machine in second:
            machine.crash(power=False)
            machine.is_vacant = machine.name not in known
        self._restart([machine for machine in second if not machine.is_vacant], empty=True)
        await site.sleep(REPORT_S)  # The cluster reports them for that long.
        return True

    def _put_back(self, machines):
        found = [machine for machine in machines if machine.is_inaccessible()]
        if found:
            self._note("put back", found)
        for machine in found:
            machine.make_accessible()
        return bool(found)

    def _restart(self, machines, *, empty=False):
        self._note("replace" if empty else "restart", machines)
        for machine in machines:
            machine.crash(power=False)
            if empty:
                machine.empty()
        self._site.start(machines)

    # --- No majority is left ---

    async def _recover(self, overview):
        texts = [issue.text for issue in overview.issues if issue.kind == IssueKind.NEEDS_RECOVERY]
        if texts and self._restart_with_volumes(overview):
            return True
        for follow in (self._follow_harmless_steps, self._follow_recovery):
            for text in texts:
                if await follow(text, overview):
                    return True
        return False

    async def _follow_harmless_steps(self, text, overview):
        if self._put_back(self._named("put back the data directory of NAMES", text)):
            return True
        if machines := self._named("restart NAMES, to use", text):
            self._rescue_under_mounts(self._named("hides the directory that NAMES started", text))
            await self._rescue(self._named("against NAMES, to keep", text), text, with_disk=False)
            self._restart(machines)
        elif machines := self._named("Restart NAMES", text):
            self._restart(machines)
        elif "restart any that asks for that" in text:
            machines = await self._restart_nodes_that_ask(overview)
        return bool(machines)

    async def _restart_nodes_that_ask(self, overview):
        """Follow the first node that asks for a restart whether or not the others serve."""
        for issue in overview.issues:
            machines = self._named("^NAMES stopped serving", issue.text)
            if machines and "Restart it" in issue.text:
                await self._follow_advice(machines, issue.text, others_serve=False)
                return machines
        return []

    async def _follow_recovery(self, text, overview):
        if machines := self._named("NAMES needs an operator", text):
            await self._rescue(machines, text)
            self._restart(machines, empty=True)
        elif machines := self._named("restore the backup of NAMES", text):
            await self._rescue_lost_writes(overview)
            if (raw := await self._save(machines[0])) is not None:
                await self._rescue_forks(text, keys_of(load_file(raw).machine))
                self._restore(partial(load_file, raw))
        elif machines := self._named("`kvorum recover --data-dir DIR` on NAMES", text):
            await self._rescue_lost_writes(overview)
            await self._rescue_forks(text, keys_in_directory(machines[0].fs))
            self._recover_from(machines[0])
        elif (machines := self._named(_WITHOUT_MEMBERS, text)) and overview.view.leader_id:
            await self._rescue(machines, text)
            self._restart(machines, empty=True)
        elif self._asks_to_restore_newest(text, overview):
            await self._rescue(self._site.machines, text)
            self._restore_newest()
        else:
            return False
        return True

    def _restart_with_volumes(self, overview):
        """Restart the nodes without a readable log that have started without a volume."""
        text = "^NAMES stopped serving: .*without one of its volumes, mount that and restart it"
        named = [each for issue in overview.issues for each in self._named(text, issue.text)]
        self._put_back(named)
        if machines := [machine for machine in named if machine.new_volumes]:
            hidden = "^NAMES stopped serving: .*If a mount hides"
            copied = [each for issue in overview.issues for each in self._named(hidden, issue.text)]
            self._rescue_under_mounts([each for each in copied if each.runs_under_mount()])
            self._restart(machines)
        return bool(machines)

    def _asks_to_restore_newest(self, text, overview):
        if "Only if no node runs on a readable log" in text:
            return self._has_no_readable_log()
        if "Only if no majority is left" in text:
            return not overview.view.leader_id
        return "No node has a readable log. " in text

    def _has_no_readable_log(self):
        """Check as ``kvorum snapshot status DIR`` and the nodes' own status would show it."""
        for machine in self._site.machines:
            if machine.node and "its log is damaged" in machine.node.member.restrictions.text:
                continue  # It reports a damaged log, whatever has been put at its path since.
            backup = read_directory(machine.fs)
            if (backup and not backup.damage) or (machine.node and keys_of(machine.node.machine)):
                return False
        return True

    def _require_no_restart_left(self):
        """Fail if data is replaced before a node has been restarted on its mounted volume.

        A restart brings nothing back if the node has caught up without that volume. A key that
        was never acknowledged may be on the volume alone, and need not come back.
        """
        acknowledged = self._site.acknowledged
        late = [
            machine.name
            for machine in self._site.machines
            if machine.runs_under_mount()
            and not keys_in_directory(machine.fs) & acknowledged <= keys_of(machine.node.machine)
        ]
        require(not late, HARMLESS_FIRST, *late)

    def _recover_from(self, survivor):
        """Recover from one node. Adding the others to its cluster is tested elsewhere."""
        self._require_no_restart_left()
        self._note("recover", [survivor])
        site, cluster = self._site, self._site.cluster
        site.stop_all()
        try:
            force_recovery(survivor.fs, DATA, cluster.new_uid())
        except DataDirectoryError:  # The advice was seconds old. The command has changed nothing.
            self._note("start", site.machines)
            site.start(site.machines)
            return
        for machine in (*site.machines, *site.clones):
            machine.is_vacant = machine is not survivor
        survivor.use_disk(survivor.fs)
        cluster.checks.begin_history()
        site.start([survivor])

    def _restore_newest(self):
        """Restore the directory or the backup with the highest revision."""
        site = self._site
        sources = [partial(read_directory, machine.fs.after_exit()) for machine in site.machines]
        readable = [load for load in (*sources, partial(load_file, site.backup)) if load()]
        self._restore(max(readable, key=lambda load: load().machine.revision))

    def _restore(self, load):
        self._require_no_restart_left()
        self._note("restore")
        self.restored = keys_of(load().machine)
        self._site.restore(load)

    async def _save(self, machine):
        self._note("save", [machine])
        return await self._site.save(machine)

    # --- Lost writes ---

    async def _rescue_lost_writes(self, overview):
        """Follow the runbook that the report of lost writes refers to."""
        for issue in overview.issues:
            if issue.kind == IssueKind.LOST_WRITES:
                await self._rescue(self._named("NAMES (?:each )?holds? ", issue.text))

    def _has_all_served_writes(self, holder):
        """Check as ``kvorum export --changes`` shows it: the cluster is at the common point."""
        backup, serving = read_directory(holder.fs), self._site.serving()
        if backup is None or backup.damage or not serving:
            return False
        return all(keys_of(each.node.machine) < keys_of(backup.machine) for each in serving)

    async def _restore_lost_state(self, holder):
        """Restore a node's directory. The runbook says to look for writes in the replaced ones."""
        site = self._site
        await self._rescue([each for each in site.machines if each not in site.serving()])
        self._restore(partial(read_directory, holder.fs.after_exit()))

    async def _rescue_forks(self, text, surviving):
        """Keep the other nodes' data. That excuses no advice to use a node that is just behind."""
        is_called_newest = "has the newest data" in text
        for machine in self._named("Keep the data of NAMES", text):
            backup = read_directory(machine.fs)
            is_damaged = backup is not None and bool(backup.damage)
            for keys in await self._copies(machine):
                if _LOOK in text and (is_damaged or not (is_called_newest and surviving < keys)):
                    self.rescued |= keys

    async def _rescue(self, machines, advice=_LOOK, *, with_disk=True):
        """Keep copies. They count only if the advice says what to do with them."""
        for machine in machines if _LOOK in advice.lower() else ():
            self.rescued.update(*await self._copies(machine, with_disk=with_disk))

    def _rescue_under_mounts(self, machines):
        for machine in machines:
            if keys := machine.keys_under_mount():
                self._note("rescue", [machine])
                self.rescued |= keys

    async def _copies(self, machine, *, with_disk=True):
        """Return the keys in a backup of a node, and those in a copy of its directory."""
        self._note("rescue", [machine])
        raw = None if machine.node is None else await self._save(machine)
        saved = set() if raw is None else keys_of(load_file(raw).machine)
        return [saved, keys_in_directory(machine.fs)] if with_disk else [saved]

    # --- The other voters serve ---

    async def _help_a_node(self, overview):
        others_serve = overview.view is not None and bool(overview.view.leader_id)
        if self._restart_with_volumes(overview):
            return True
        for issue in overview.issues:
            machines = self._named("^NAMES is empty: .*`kvorum member add", issue.text)
            if machines and await self._site.add_member(machines[0]):
                self._note("add", machines)
                return True
            machines = self._named("^NAMES is empty: .*restart the node", issue.text)
            if machines and others_serve:
                self._restart(machines, empty=True)
                return True
            machines = self._named("^NAMES is empty: .*If they serve without it", issue.text)
            if machines and (others_serve or self._is_alone_in_its_cluster(machines[0])):
                self._restart(machines, empty=True)
                return True
            machines = self._named("^NAMES (?:stopped serving|has the data of another)", issue.text)
            text = self._own_advice_to_restart(issue.text, overview) or issue.text
            if machines and await self._follow_advice(machines, text, others_serve):
                return True
        return False

    def _own_advice_to_restart(self, text, overview):
        """Return a node's request for a restart, if the text says to follow that instead."""
        if machines := self._named("If NAMES asks for a restart, follow its advice", text):
            for issue in overview.issues:
                is_own = self._named("^NAMES stopped serving", issue.text) == machines
                if is_own and re.search("Restart it|only then restart it", issue.text):
                    return issue.text
        return ""

    def _is_alone_in_its_cluster(self, machine):
        ids = [each.node.member.options.cluster_id for each in self._site.machines if each.node]
        return ids.count(machine.node.member.options.cluster_id) == 1

    async def _follow_advice(self, machines, text, others_serve):
        if re.search("[Pp]ut the directory back", text) and self._put_back(machines):
            return True
        if "Restart it" in text or "if you can, and restart it" in text:
            self._rescue_under_mounts(machines if "If a mount hides" in text else ())
            self._restart(machines)
        elif not others_serve:
            return False
        elif "the other voters serve, restart it" in text:
            self._restart(machines)
        elif "against it, and only then restart it" in text:
            await self._rescue(machines, text, with_disk=False)
            self._restart(machines)
        elif _RESTORE_COPY in text and self._has_all_served_writes(machines[0]):
            await self._restore_lost_state(machines[0])
        elif "with an empty" in text:
            await self._rescue(machines, text)
            self._restart(machines, empty=True)
        else:
            return False
        return True
