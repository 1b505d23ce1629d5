"""The files with which the Helm chart configures restores, and which change while a pod runs.

The name of each is RESTORE_REQUEST_FILE with a suffix, and each is optional.

==============  ================================================================================
``-job``        the template of a command's Job (:mod:`.manifest`)
``-bootstrap``  not empty if a Job fills the cluster while it has no data
``-port``       replaces RESTORE_PORT, so that the port can change while no pod can be restarted
==============  ================================================================================
"""

from pathlib import Path

from msgspec import Struct

from kvorum.errors import StartError
from kvorum.restore.in_place.manifest import job_prefix
from kvorum.settings import Settings
from kvorum.util.reporting import ToolError

_PORTS = range(1, 65_536)


class ChartFiles(Struct, frozen=True):
    job_template: str = ""
    awaits_bootstrap: bool = False

    @property
    def job_prefix(self) -> str:
        """The start of the names of restore Jobs, or a placeholder without a valid template."""
        try:
            return job_prefix(self.job_template)
        except ToolError:  # `kvorum rollout restore-job` reports it.
            return "NAME-restore-"


def read_chart_files(settings: Settings) -> ChartFiles:
    """Read the files. Raises StartError."""
    if (file := settings.restore_request_file) is None:
        return ChartFiles()
    return ChartFiles(_read(file, "-job"), awaits_bootstrap=bool(_read(file, "-bootstrap")))


def restore_port(settings: Settings) -> int:
    """Return the port on which all nodes take part in a restore. Raises StartError."""
    file = settings.restore_request_file
    if file is None or not (text := _read(file, "-port")):
        return settings.restore_port
    if not (text.isdecimal() and int(text) in _PORTS):
        raise StartError(f"{file}-port must contain a port number, not {text!r}")
    return int(text)


def _read(request_file: Path, suffix: str) -> str:
    """Return the text of one file, or "" if it is missing."""
    file = Path(f"{request_file}{suffix}")
    try:
        return file.read_text("utf-8-sig", "replace").strip()
    except FileNotFoundError:
        return ""
    except OSError as error:
        raise StartError(f"RESTORE_REQUEST_FILE {file} cannot be read: {error.strerror}") from error
