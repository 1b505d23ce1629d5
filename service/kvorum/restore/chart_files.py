"""The files with which the Helm chart configures restores, and which change while a pod runs.

They are RESTORE_REQUEST_FILE, and further files whose names add a suffix to it.

==============  ================================================================================
no suffix       the configured request, if there is one
``-operation``  the install or upgrade that delivered that request
``-job``        the template of a command's Job (:mod:`kvorum.restore.manifest`)
``-bootstrap``  not empty if a Job fills the cluster while it has no data
``-port``       replaces RESTORE_PORT, so that the port can change while no pod can be restarted
==============  ================================================================================
"""

from pathlib import Path

from msgspec import Struct

from kvorum.errors import StartError
from kvorum.restore.manifest import job_prefix
from kvorum.restore.request import RestoreRequest
from kvorum.settings import Settings
from kvorum.util.reporting import ToolError

_PORTS = range(1, 65_536)


class ChartFiles(Struct, frozen=True):
    request: RestoreRequest | None = None
    operation: str = ""
    job_template: str = ""
    awaits_bootstrap: bool = False

    @property
    def opens_port(self) -> bool:
        return self.request is not None or bool(self.job_template)

    @property
    def job_prefix(self) -> str:
        """The start of the names of restore Jobs, or a placeholder without a valid template."""
        try:
            return job_prefix(self.job_template)
        except ToolError:  # `kvorum rollout restore-job` reports it.
            return "NAME-restore-"


def read_chart_files(settings: Settings) -> ChartFiles:
    """Read the files, which the kubelet may replace between two reads. Raises StartError."""
    if (file := settings.restore_request_file) is None:
        return ChartFiles()
    found = _read_once(file)
    while (again := _read_once(file)) != found:
        found = again
    return found


def restore_port(settings: Settings) -> int:
    """Return the port on which all nodes take part in a restore. Raises StartError."""
    file = settings.restore_request_file
    if file is None or not (text := _read(file, "-port")):
        return settings.restore_port
    if not (text.isdecimal() and int(text) in _PORTS):
        raise StartError(f"{file}-port must contain a port number, not {text!r}")
    return int(text)


def _read_once(file: Path) -> ChartFiles:
    text = _read(file, "")
    return ChartFiles(
        request=RestoreRequest.parse(text) if text else None,
        operation=_read(file, "-operation"),
        job_template=_read(file, "-job"),
        awaits_bootstrap=bool(_read(file, "-bootstrap")),
    )


def _read(request_file: Path, suffix: str) -> str:
    """Return the text of one file. Those with a suffix are optional."""
    file = Path(f"{request_file}{suffix}")
    try:
        return file.read_text("utf-8-sig", "replace").strip()
    except OSError as error:
        if suffix and isinstance(error, FileNotFoundError):
            return ""
        raise StartError(f"RESTORE_REQUEST_FILE {file} cannot be read: {error.strerror}") from error
