"""What `kvorum rollout restore-job` learns from the pod in which it runs. It needs no quorum."""

import msgspec

from kvorum.errors import StartError
from kvorum.restore.calls import call_agent
from kvorum.restore.chart_files import read_chart_files
from kvorum.restore.node_state import NodeState
from kvorum.restore.participant import ParticipantUnavailable
from kvorum.restore.request import INQUIRY
from kvorum.restore.undo import cluster_to_bring_back
from kvorum.settings import Settings
from kvorum.storage import staging
from kvorum.storage.fs import OsFileSystem, describe_error
from kvorum.util.reporting import ToolError


class OwnPod:
    """Methods raise ToolError."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings

    def job_template(self) -> str:
        try:
            template = read_chart_files(self._settings).job_template
        except StartError as error:
            raise ToolError(str(error)) from error
        if not template:
            raise ToolError(
                "there is no template of the restore Job here",
                hint="Run this with `kubectl exec` in a node's pod, after upgrading the Helm "
                "chart. On machines, use `kvorum snapshot restore`.",
            )
        return template

    def state(self) -> NodeState:
        fields = msgspec.json.decode(self._call("GET /state"), type=dict[str, object])
        return NodeState.from_fields(fields)

    def record_intent(self) -> None:
        """Report a new manifest to the node, which never hears of a Job that does not start."""
        self._call("POST /intent")

    def _call(self, route: str) -> bytes:
        settings = self._settings
        try:
            with call_agent(settings, settings.self_address, INQUIRY, route, {}) as response:
                return response.read()
        except ParticipantUnavailable as error:
            raise ToolError(
                f"{settings.self_id} cannot say which data it has: {error}",
                hint="Try again, or run this command in another pod.",
            ) from error

    def cluster_to_bring_back(self, choice: str, node: NodeState) -> str:
        """Resolve the value of ``--undo-to``, in which a directory may be given by its path."""
        data_dir = self._settings.data_dir
        try:
            kept = staging.kept_clusters(OsFileSystem(), data_dir)
        except OSError as error:
            raise ToolError(describe_error(error, data_dir)) from error
        return cluster_to_bring_back(choice.removeprefix(f"{data_dir}/").rstrip("/"), node, kept)
