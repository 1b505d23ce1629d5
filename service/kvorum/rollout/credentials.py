"""The Secrets that the chart generates, and their creation through the Kubernetes API.

A template cannot generate them, because each rendering would differ from the last. The hook may
only create Secrets, so it never reads or replaces one: the API server rejects a name that exists.
"""

import secrets
import ssl
from base64 import b64encode
from collections.abc import Mapping
from http import HTTPStatus
from pathlib import Path

import httpx
import msgspec
from msgspec import Struct

from kvorum.mvcc.auth import ROOT
from kvorum.settings.credentials import JOBS
from kvorum.transport.hello import WITHOUT_SECRET
from kvorum.util.reporting import ToolError

_TIMEOUT_S = 30.0


class Secret(Struct, frozen=True):
    name: str
    data: Mapping[str, bytes]
    type: str = "Opaque"

    def manifest(self, labels: Mapping[str, str]) -> dict[str, object]:
        return {
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": self.name, "labels": labels},
            "type": self.type,
            "data": {key: b64encode(value).decode() for key, value in self.data.items()},
        }


def users_secret(name: str) -> Secret:
    """Return new passwords, as the files of AUTH_SETUP_DIR."""
    users = (ROOT, JOBS, "prometheus")
    return Secret(name, {user: secrets.token_hex(16).encode() for user in users})


def peers_secret(name: str) -> Secret:
    """Return a new cluster secret, as a CLUSTER_SECRET_FILE for each value of ``auth.peers``."""
    secret = secrets.token_hex(32)
    files = {"required": f"{secret}\n", "optional": f"{secret}\n{WITHOUT_SECRET}\n"}
    return Secret(name, {stage: text.encode() for stage, text in files.items()})


def tls_secret(name: str, ca_pem: bytes, certificate_pem: bytes, key_pem: bytes) -> Secret:
    data = {"ca.crt": ca_pem, "tls.crt": certificate_pem, "tls.key": key_pem}
    return Secret(name, data, "kubernetes.io/tls")


class ApiServer:
    """The Kubernetes API, as a pod reaches it. Methods raise ToolError.

    ``account`` is the directory with the service account's ``token``, ``ca.crt`` and ``namespace``.
    """

    def __init__(self, environment: Mapping[str, str], account: Path) -> None:
        try:
            host = environment["KUBERNETES_SERVICE_HOST"]
            port = int(environment["KUBERNETES_SERVICE_PORT"])
            self._token = (account / "token").read_text("ascii").strip()
            namespace = (account / "namespace").read_text("ascii").strip()
            # Python's default context rejects the CAs of some older Kubernetes clusters.
            self._context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            self._context.load_verify_locations(account / "ca.crt")
        except (KeyError, OSError, ValueError) as error:
            raise ToolError(
                f"there is no access to the Kubernetes API here ({error})",
                hint="This command runs in a hook of the Helm chart.",
            ) from error
        path = f"/api/v1/namespaces/{namespace}/secrets"
        self._url = httpx.URL(scheme="https", host=host, port=port, path=path)

    def create(self, secret: Secret, labels: Mapping[str, str]) -> bool:
        """Create the Secret. Return False if one with its name exists, which stays as it is."""
        try:
            response = httpx.post(
                self._url,
                json=secret.manifest(labels),
                headers={"authorization": f"Bearer {self._token}"},
                verify=self._context,
                timeout=_TIMEOUT_S,
                trust_env=False,
            )
        except httpx.TransportError as error:
            raise ToolError(
                f"the API server at {self._url.netloc.decode()} did not respond, so the Secret "
                f"{secret.name} may be missing: {error}",
                hint="Allow this pod to connect to it, and repeat the install or upgrade.",
            ) from error
        if response.status_code == HTTPStatus.CONFLICT:
            return False
        if not response.is_success:
            raise ToolError(
                f"the API server did not create the Secret {secret.name}: {_reason(response)}",
                hint="Fix the cause, and repeat the install or upgrade.",
            )
        return True


class _Status(Struct):
    message: str


def _reason(response: httpx.Response) -> str:
    try:
        return msgspec.json.decode(response.content, type=_Status).message
    except msgspec.DecodeError:  # A proxy has responded.
        return f"{response.status_code} {response.reason_phrase}"
