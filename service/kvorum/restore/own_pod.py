"""What `kvorum rollout restore-job` learns from the pod in which it runs. It needs no quorum."""

import msgspec

from kvorum.restore.agent import job_template_file
from kvorum.restore.calls import call_agent
from kvorum.restore.participant import Unavailable
from kvorum.restore.request import INQUIRY, NodeState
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
        file = job_template_file(self._settings)
        missing = ToolError(
            "there is no template of the restore Job here",
            hint="Run this with `kubectl exec` in a node's pod, after upgrading the Helm chart. "
            "On machines, use `kvorum snapshot restore`.",
        )
        if file is None:
            raise missing
        try:
            return file.read_text("utf-8")
        except FileNotFoundError as error:
            raise missing from error
        except OSError as error:
            raise ToolError(describe_error(error, file)) from error

    def state(self) -> NodeState:
        settings = self._settings
        try:
            with call_agent(settings, settings.self_address, INQUIRY, "GET /state", {}) as response:
                return msgspec.json.decode(response.read(), type=NodeState)
        except Unavailable as error:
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
