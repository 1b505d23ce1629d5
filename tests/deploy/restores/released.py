"""The chart and the logic of release 0.7.0, from Git, to show that the enumeration finds faults.

Its plan and its records are loaded unchanged. Its agent and its Job were bound to sockets and
threads, so the two classes here repeat their few conditions.
"""

import io
import subprocess
import sys
import tarfile
from pathlib import Path
from types import ModuleType

from kvorum.restore.coordinator import Coordinator
from kvorum.restore.history import parse_history
from kvorum.restore.participant import Participant, Unavailable
from kvorum.restore.plan import Role
from kvorum.util.reporting import ToolError
from tests.deploy.chart.helm import CHART, ROOT
from tests.deploy.restores.world import Program

_COMMIT = "1d03bc7f"
requests, plan = ModuleType("released_request"), ModuleType("released_plan")


def load(directory: Path) -> tuple[Path, Program]:
    """Extract the release into ``directory``, and return its chart and its logic."""
    chart, package = CHART.relative_to(ROOT), Path("service/kvorum/restore")
    command = ["git", "-C", ROOT, "archive", _COMMIT, chart, package]
    archive = subprocess.run(command, capture_output=True, check=True).stdout
    with tarfile.open(fileobj=io.BytesIO(archive)) as files:
        for member in filter(tarfile.TarInfo.isfile, files):
            (directory / member.name).parent.mkdir(parents=True, exist_ok=True)
            (directory / member.name).write_bytes(files.extractfile(member).read())
    for module, name in ((requests, "request.py"), (plan, "plan.py")):
        source = (directory / package / name).read_text(encoding="utf-8")
        sys.modules[module.__name__] = module
        exec(source.replace("kvorum.restore.request", requests.__name__), vars(module))
    return directory / chart, Program(_Agent, _Job, _no_directories)


def _no_directories(_survey, _cluster_id):
    return {}


class _Agent(Participant):
    def see(self, request, _operation, _now_s):
        if request != self.configured:
            self.configured, self._failures = request, {}
        released = request and requests.RestoreRequest(request.text)
        records = requests.records_on_seeing(released, self.history.records())
        self.history |= parse_history(frozenset(records))

    def _expire(self, _now_s):
        pass

    def require_holder(self, request, _attempt):
        self._require_open(request)


class _Job(Coordinator):
    def advance(self, now_s):
        if self.attempt.request.is_command:  # The enumeration ends with today's advice.
            return super().advance(now_s)
        request = requests.RestoreRequest(self.attempt.request.text)
        survey = self._released_survey()
        loaded, survivor = self.nodes.loaded, self.attempt.survivor
        step = plan.next_step(request, survey, loaded=loaded, survivor=survivor)
        is_waiter = self.attempt.role is Role.WAIT
        if is_waiter and not isinstance(step, plan.Abort | plan.Finished):
            step = plan.Wait("the restore is in progress")
        try:
            self._take_released(step, now_s)
        except Unavailable as error:
            return plan.Wait(str(error))
        except ToolError as error:
            if is_waiter and isinstance(step, plan.Wait):
                raise
            for node in survey.states:
                self.nodes.close(node, str(error))
            hint = plan.consequences(request, self._released_survey(), self._switched)
            raise ToolError(str(error), hint=hint) from error
        return step

    def _released_survey(self):
        survey = self._take_survey({})
        return plan.Survey(survey.voters, survey.states, survey.absent)

    def _take_released(self, step, now_s):
        match step:
            case plan.Abort(why):
                raise ToolError(why)
            case plan.Wait(why) if now_s >= self.deadline_s:
                raise ToolError(f"the restore did not finish in time: {why}")
            case plan.Finished(message):
                self.report(message)
            case plan.Load():
                self.nodes.load(self._take_survey({}))
            case plan.Stage(node):
                self.nodes.stage(node)
            case plan.Switch(node, cluster_id):
                self.nodes.switch(node, cluster_id)
                self._switched.add(node)
