"""Start a node from the image's archive, to check the very file that a release pushes."""

import subprocess
import time
import uuid
from pathlib import Path

from tools.release.common import ReleaseError, output, run, say

READY_TIMEOUT_S = 60
POLL_INTERVAL_S = 0.5
CREATE_OPTIONS = ("--pull=never", "--network=none", "--env=SELF_ID=smoke", "--env=OTHER_NODES=")
REVISION_LABEL = '{{index .Config.Labels "org.opencontainers.image.revision"}}'


def smoke_test(
    engine: str, archive: Path, image: str, commit: str, *, timeout_s: float = READY_TIMEOUT_S
) -> None:
    """Raise ReleaseError unless the image is of ``commit``, stores a key and stops cleanly."""
    run(engine, "load", "--quiet", "--input", archive)
    revision = _query(engine, "image", "inspect", "--format", REVISION_LABEL, image)
    if revision != commit:
        raise ReleaseError(
            f"{archive.name} has the revision label {revision}, but the checkout is at {commit}; "
            "commit any changes, and run: make release-image"
        )
    container = f"kvorum-smoke-{uuid.uuid4().hex}"
    output(engine, "create", *CREATE_OPTIONS, f"--name={container}", image)
    try:
        output(engine, "start", container)
        _wait_until_ready(engine, container, timeout_s)
        _write_and_read(engine, container)
        _stop(engine, container)
    except ReleaseError:
        say("the container's log:")
        subprocess.run([engine, "logs", container], check=False)
        raise
    finally:
        output(engine, "rm", "--force", "--volumes", container)
    say(f"{archive.name} started, stored a key and stopped cleanly")


def _wait_until_ready(engine: str, container: str, timeout_s: float) -> None:
    deadline = time.monotonic() + timeout_s
    probe = [engine, "exec", container, "kvorum-healthcheck", "/readyz"]
    while (done := subprocess.run(probe, capture_output=True, text=True, check=False)).returncode:
        if _query(engine, "inspect", "--format", "{{.State.Running}}", container) != "true":
            raise ReleaseError("the node exited before it was ready")
        if time.monotonic() >= deadline:
            raise ReleaseError(f"the node was not ready after {timeout_s} s: {done.stderr.strip()}")
        time.sleep(POLL_INTERVAL_S)  # noqa: TID251 - polls with a deadline


def _write_and_read(engine: str, container: str) -> None:
    output(engine, "exec", container, "kvorum", "put", "greeting", "hello")
    value = _query(engine, "exec", container, "kvorum", "get", "greeting")
    if value != "hello":
        raise ReleaseError(f"the node returned {value!r} instead of 'hello'")


def _stop(engine: str, container: str) -> None:
    output(engine, "stop", "-t", "30", container)
    code = _query(engine, "wait", container)
    if code != "0":
        raise ReleaseError(f"the node exited with {code} when it was stopped")


def _query(*command: str) -> str:
    """Return only the standard output, because engines print warnings to standard error."""
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode != 0:
        raise ReleaseError(f"{command[0]} exited with {done.returncode}; see the error above")
    return done.stdout.strip()
