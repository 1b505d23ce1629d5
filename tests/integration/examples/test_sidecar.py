"""The containers of ``examples/sidecar`` work as local processes, with their exact commands.

Each volume is a directory. The node requires TLS, and a token like a service account's.
"""

import json
import os
import shutil
import ssl
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from tempfile import mkdtemp

import httpx
import pytest
import yaml

from tests.deploy.chart.kubernetes import Kubernetes
from tests.support.cli.command_line import CommandLine
from tests.support.net.certificates import Authority
from tests.support.oidc_issuer import DISCOVERY, SigningKey, serving_issuer
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port
from tests.support.processes.secured import start_secured
from tests.support.sidecar import EXAMPLE, applications, change_settings
from tests.support.wait import eventually

pytestmark = pytest.mark.deploy

ACCOUNT, DEPLOYMENT = yaml.safe_load_all((EXAMPLE / "deployment.yaml").read_text())
KUSTOMIZATION = yaml.safe_load((EXAMPLE / "kustomization.yaml").read_text())
POD = DEPLOYMENT["spec"]["template"]["spec"]
PATH = f"{Path(sys.executable).parent}:{os.environ['PATH']}"


@pytest.mark.parametrize("version", ["1.29", "1.37"])
def test_the_manifests_are_valid(version: str) -> None:
    kubernetes = Kubernetes(version)
    for manifest in (ACCOUNT, DEPLOYMENT):
        kubernetes.check(manifest)


class Container:
    """A container of the pod, with the paths of its mounts replaced by those of ``volumes``."""

    def __init__(self, spec: dict, volumes: Path) -> None:
        self.spec = spec
        self._mounts = {each["mountPath"]: volumes / each["name"] for each in spec["volumeMounts"]}

    def local(self, word: str) -> str:
        if not word.startswith("/"):
            return word
        return str(self._mounts[str(Path(word).parent)] / Path(word).name)

    def start(self, **variables: str) -> subprocess.Popen[bytes]:
        command = self.spec.get("command") or ["kvorum", *self.spec["args"]]
        environ = {each["name"]: self.local(each["value"]) for each in self.spec["env"]}
        return subprocess.Popen(map(self.local, command), env=environ | {"PATH": PATH} | variables)

    def has_started(self) -> bool:
        probe = map(self.local, self.spec["startupProbe"]["exec"]["command"])
        return subprocess.call(probe) == 0


class LocalPod:
    def __init__(self, root: CommandLine, key: SigningKey, directory: Path) -> None:
        self._root = root
        self._key = key
        self._directory = directory
        self._processes = ExitStack()
        self._port = 0

    def kvorum(self, *words: str) -> subprocess.CompletedProcess[str]:
        ran = self._root(*words, code=None)
        return subprocess.CompletedProcess(words, ran.code, ran.out, ran.err)

    def responses(self) -> set[str]:
        try:
            return {httpx.get(f"http://localhost:{self._port}", trust_env=False).text.strip()}
        except httpx.ConnectError:
            return set()

    def replace(self) -> None:
        self.close()
        volumes, self._port = self._create_volumes(), free_port()
        [mirror], [web] = POD["initContainers"], POD["containers"]
        sidecar = Container(mirror, volumes)
        self._keep(sidecar.start(KVORUM_ENDPOINT=self._root.environ["KVORUM_ENDPOINT"]))
        eventually("the startup probe succeeds", sidecar.has_started)
        self._keep(Container(web, volumes).start(PORT=str(self._port)))
        eventually("the service responds", self.responses)

    def _create_volumes(self) -> Path:
        volumes = Path(mkdtemp(dir=self._directory))
        for volume in POD["volumes"]:
            (volumes / volume["name"]).mkdir()
        for name in KUSTOMIZATION["configMapGenerator"][0]["files"]:
            shutil.copy(EXAMPLE / name, volumes / "app")
        shutil.copy(self._root.environ["KVORUM_CACERT"], volumes / "kvorum/ca.crt")
        projected = POD["volumes"][-1]["projected"]["sources"][0]["serviceAccountToken"]
        subject = f"system:serviceaccount:{KUSTOMIZATION['namespace']}:{POD['serviceAccountName']}"
        token = self._key.token(sub=subject, aud=[projected["audience"]])
        (volumes / "kvorum" / projected["path"]).write_text(token)
        return volumes

    def _keep(self, process: subprocess.Popen[bytes]) -> None:
        self._processes.enter_context(process)
        self._processes.callback(process.terminate)

    def close(self) -> None:
        self._processes.close()


@pytest.fixture
def pod(tmp_path: Path) -> Iterator[LocalPod]:
    key, authority = SigningKey("1"), Authority(tmp_path)
    pair = authority.node()
    with serving_issuer(tmp_path) as issuer, closing(NodeProcess(tmp_path)) as node:
        issuer.publish(key)
        node.tls = ssl.create_default_context(cafile=authority.ca)
        start_secured(
            node,
            tmp_path,
            "correct horse battery",
            TLS_CERT_FILE=str(pair.certificate),
            TLS_KEY_FILE=str(pair.key),
            OIDC_AUDIENCE="kvorum",
            OIDC_DISCOVERY_URL=issuer.url + DISCOVERY,
            OIDC_CA_FILE=str(issuer.ca),
        )
        root = CommandLine(node.url)
        root.environ |= {
            "KVORUM_CACERT": str(authority.ca),
            "KVORUM_USER": "root",
            "KVORUM_PASSWORD_FILE": str(tmp_path / "users/root"),
        }
        file = tmp_path / "applications.json"
        file.write_text(json.dumps({"name": "chart", "applications": applications()}))
        root("auth", "apply", str(file))
        with closing(LocalPod(root, key, tmp_path)) as pod:
            yield pod


def test_the_service_gets_only_valid_settings(pod: LocalPod) -> None:
    for name, value in (("greeting", "Hello"), ("open", "true")):
        assert pod.kvorum("put", f"greeter/{name}", value).returncode == 0
    pod.replace()
    assert len(list(change_settings(pod))) == 4
