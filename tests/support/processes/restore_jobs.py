"""The pipeline of `kvorum rollout restore-job`, against the real nodes of a :class:`Release`."""

import json
import os
import re
import secrets
from contextlib import AbstractContextManager
from subprocess import Popen
from typing import Any
from unittest.mock import patch

from tests.support.cli.command_line import CommandLine, Ran
from tests.support.processes.restore_in_place import Release
from tests.support.wait import eventually

type Manifest = dict[str, Any]


def job_template(replicas: int, pattern: str, backups: str = "/mnt") -> str:
    """Return the parts of the chart's template that the command reads."""
    args = ["rollout", "restore", "--replicas", str(replicas), "--members", pattern]
    mounts = [{"name": "node-data", "mountPath": "/var/lib/kvorum"}]
    mounts.append({"name": "extra", "mountPath": backups})
    pod = {"containers": [{"args": args, "volumeMounts": mounts}], "volumes": []}
    metadata = {"name": "kv-restore", "namespace": "db"}
    return json.dumps({"metadata": metadata, "spec": {"template": {"spec": pod}}})


def arguments_of(job: Manifest) -> list[str]:
    return job["spec"]["template"]["spec"]["containers"][0]["args"]


class Jobs:
    """Plays `kubectl exec` and the Job controller. Each call of ``run`` is a new Job."""

    def __init__(self, release: Release) -> None:
        self.release = release
        template = job_template(release.size, release.pods.pattern, str(release.directory))
        (release.directory / "request-job").write_text(template)

    def issue(self, number: int, *options: str, code: int | None = 0) -> Ran:
        """Run `kvorum rollout restore-job` in a pod."""
        environ = self.release.pods[number].environ | self.release.settings
        with patch.dict(os.environ, environ):
            return CommandLine("")("rollout", "restore-job", *options, code=code)

    def _environ(self, uid: str) -> dict[str, str]:
        own = {"DATA_DIR": str(self.release.directory), "KVORUM_RESTORE_JOB": uid}
        return self.release.settings | own

    def run(self, job: Manifest, uid: str = "") -> tuple[int, str]:
        """Run a pod of the Job in this process, and return its exit code and log."""
        with patch.dict(os.environ, self._environ(uid or secrets.token_hex(4))):
            output, code = CommandLine("").shown(*arguments_of(job))
        return code, output

    def started(self, job: Manifest, uid: str) -> AbstractContextManager[Popen[str]]:
        return CommandLine("").started(*arguments_of(job), environ=self._environ(uid))

    def manifest(self, number: int, *options: str) -> Manifest:
        """Return the Job that the command prints, once the pod's node responds to it."""
        # The previous Job may have completed while this node was still restarting.
        eventually(
            f"node {number} has started",
            lambda: "cannot say which data" not in self.issue(number, *options, code=None).err,
        )
        return self.issue(number, *options, "--timeout=90s").json

    def await_data(self, number: int, text: str) -> None:
        """Wait until the command in a pod reports this about the data that it would replace."""
        source = f"--from={self.release.directory}/any"
        eventually(text, lambda: text in self.issue(number, source, code=None).err, within_s=60)

    def bootstrap(self, *options: str) -> tuple[int, str]:
        """Run the Job of the chart's bootstrap values."""
        nodes = [f"--replicas={self.release.size}", "--members", self.release.pods.pattern]
        container = {"args": ["rollout", "restore", "--bootstrap", *nodes, *options]}
        return self.run({"spec": {"template": {"spec": {"containers": [container]}}}})

    def restore(self, number: int, *options: str) -> str:
        """Run the whole pipeline, which must succeed, and return the Job's log."""
        code, output = self.run(self.manifest(number, *options))
        assert (code, "is complete" in output) == (0, True), output
        return output

    def follow_advice(self, text: str) -> str:
        """Run the one pipeline that a message gives."""
        pattern = r"kubectl exec (\S+) -- kvorum rollout restore-job (.*?) \| kubectl create -f -"
        ((peer, options),) = re.findall(pattern, text)
        peers = [self.release.pods.peer(number) for number in range(self.release.size)]
        return self.restore(peers.index(peer), *options.split())
