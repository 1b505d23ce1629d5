"""Stub programs that record their arguments, on a separate PATH."""

import os
import shutil
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
KIND = ROOT / "deploy" / "kind"
IMAGE_ID = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
# The real programs that the scripts need. All others are hidden, including Git, which is only
# useful in a clone.
REAL = ("bash", "basename", "cat", "cksum", "dirname", "env", "grep", "mktemp", "rm", "sed", "tail")
SCRIPT = f"""#!/usr/bin/env bash
call="$(basename "$0") $*"
echo "$call" >>"$CALLS"
[ -z "${{FAIL:-}}" ] || ! [[ $call =~ $FAIL ]] || {{ echo "stand-in: refused" >&2; exit 7; }}
case $call in
  "kind get clusters") echo "${{CLUSTERS:-}}" ;;
  "kind get nodes "*) echo node-running node-exited node-paused ;;
  *" container inspect "*) echo "${{call##*node-}}" ;;
  "kubectl config current-context") echo "${{CONTEXT:-}}" ;;
  *" image inspect "*) echo "sha256:{IMAGE_ID}" ;;
  *" apply "*"--filename -") cat >>"$APPLIED"; echo "---" >>"$APPLIED" ;;
  *" create configmap "*) echo "configmap: $call" ;;
  *" get pods "*) echo "${{PODS:-}}" ;;
  *" get pod "*) echo "status of ${{call##* }}" ;;
  *" get events "*)
    [[ $call =~ type=Warning,([^ ]+) ]] && echo "${{EVENTS:-warning for ${{BASH_REMATCH[1]}}}}" ;;
  *" logs "*" --previous") echo "${{PREVIOUS_LOG:-}}" ;;
  *" logs "*) echo "${{LOG:-}}" ;;
esac
[[ $call != "kind "* ]] || echo "$KIND_EXPERIMENTAL_PROVIDER" >"$CALLS.provider"
"""


class StandIns:
    """A PATH with the named programs; :meth:`run` starts a script of deploy/kind with it."""

    def __init__(self, directory: Path, *programs: str) -> None:
        self._path = directory / "bin"
        self._path.mkdir()
        self._calls = directory / "calls"
        self._applied = directory / "applied"
        for name in REAL:
            found = shutil.which(name)
            assert found is not None, name
            (self._path / name).symlink_to(found)
        for name in programs:
            program = self._path / name
            program.write_text(SCRIPT)
            program.chmod(0o755)

    def run(self, script: str, *arguments: str, **environ: str) -> subprocess.CompletedProcess[str]:
        self._calls.write_text("")
        self._applied.write_text("")
        reported = {
            "PATH": str(self._path),
            "HOME": os.environ.get("HOME", "/"),
            "TMPDIR": str(self._path.parent),
            "CALLS": str(self._calls),
            "APPLIED": str(self._applied),
            **environ,
        }
        return subprocess.run(
            [KIND / script, *arguments],
            env=reported,
            capture_output=True,
            text=True,
            check=False,
            timeout=60,
        )

    @property
    def calls(self) -> list[str]:
        return self._calls.read_text().splitlines()

    @property
    def provider(self) -> str:
        """Return the container engine that kind was configured to use."""
        return self._calls.with_suffix(".provider").read_text().strip()

    @property
    def applied(self) -> str:
        """Return everything that was piped to `kubectl apply`."""
        return self._applied.read_text()
