"""The Secrets that the chart generates, and their creation through the Kubernetes API.

A template cannot generate them, because each rendering would differ from the last. The hook may
not replace a Secret. It looks for one before it creates it, because a quota counts each attempt.
"""

import secrets
import ssl
from base64 import b64encode
from collections.abc import Mapping
from http import HTTPStatus
from pathlib import Path

import httpx
import msgspec
from cryptography import x509
from msgspec import Struct

from kvorum.mvcc.users.auth import ROOT
from kvorum.settings.credentials import JOBS, PROMETHEUS
from kvorum.transport.hello import WITHOUT_SECRET
from kvorum.util.reporting import ToolError

_TIMEOUT_S = 30.0
_AGAIN = "Then repeat the upgrade. After a failed install, run `helm uninstall` and install again."


class Secret(Struct, frozen=True):
    """A new Secret. One that exists under its name may lack the ``optional`` entries."""

    name: str
    data: Mapping[str, bytes]
    type: str = "Opaque"
    optional: tuple[str, ...] = ()

    def manifest(self, labels: Mapping[str, str]) -> dict[str, object]:
        # An earlier revision may list a Secret of this name, which Helm would then delete.
        annotations = {"helm.sh/resource-policy": "keep"}
        return {
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": self.name, "labels": labels, "annotations": annotations},
            "type": self.type,
            "data": {key: b64encode(value).decode() for key, value in self.data.items()},
        }

    def check_existing(self, stored: Mapping[str, bytes]) -> None:
        """Raise ToolError if the nodes cannot use the ``stored`` entries in place of these."""
        if missing := self.data.keys() - self.optional - stored.keys():
            raise ToolError(
                f"the Secret {self.name} exists, but lacks {', '.join(sorted(missing))}",
                hint="If it belongs to something else, such as an Ingress, give that one another "
                f"name. Delete {self.name}, so that it is generated. {_AGAIN}",
            )
        if missing := _dns_names(self.data) - _dns_names(stored):
            raise ToolError(
                f"the certificate in the Secret {self.name} lacks {', '.join(sorted(missing))}",
                hint="If the nodes use it, remove these names from certificates.extraDnsNames, or "
                'follow "Switch to a generated CA" in the chart\'s README. If something else uses '
                f"it, give that one another name. Otherwise delete {self.name}. {_AGAIN}",
            )


def _dns_names(data: Mapping[str, bytes]) -> set[str]:
    """Return the DNS names of the certificate among a Secret's entries, if it has a valid one."""
    try:
        extensions = x509.load_pem_x509_certificate(data.get("tls.crt", b"")).extensions
        names = extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except ValueError, x509.ExtensionNotFound:
        return set()
    return {name.lower() for name in names.get_values_for_type(x509.DNSName)}


def users_secret(name: str) -> Secret:
    """Return new passwords, as the files of AUTH_SETUP_DIR."""
    passwords = {user: secrets.token_hex(16).encode() for user in (ROOT, JOBS, PROMETHEUS)}
    return Secret(name, passwords, optional=(PROMETHEUS,))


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
        self._path = f"/api/v1/namespaces/{namespace}/secrets"
        self._url = httpx.URL(scheme="https", host=host, port=port)

    def provide(self, secret: Secret, labels: Mapping[str, str]) -> bool:
        """Create the Secret, or check the one that has its name. Return whether it was created."""
        stored = self._read(secret.name)
        if stored is None:
            if self._create(secret, labels):
                return True
            stored = self._read(secret.name) or {}  # Another run of the hook was faster.
        secret.check_existing(stored)
        return False

    def _read(self, name: str) -> Mapping[str, bytes] | None:
        """Return the entries of a Secret, or None if it does not exist."""
        response = self._send("GET", f"{self._path}/{name}")
        if response.status_code == HTTPStatus.NOT_FOUND:
            return None
        _check(response, f"return the Secret {name}")
        return msgspec.json.decode(response.content, type=_Stored).data

    def _create(self, secret: Secret, labels: Mapping[str, str]) -> bool:
        """Create the Secret. Return False if one with its name exists, which stays as it is."""
        response = self._send("POST", self._path, secret.manifest(labels))
        if response.status_code == HTTPStatus.CONFLICT:
            return False
        _check(response, f"create the Secret {secret.name}")
        return True

    def _send(self, method: str, path: str, body: object = None) -> httpx.Response:
        try:
            return httpx.request(
                method,
                self._url.copy_with(path=path),
                json=body,
                headers={"authorization": f"Bearer {self._token}"},
                verify=self._context,
                timeout=_TIMEOUT_S,
                trust_env=False,
            )
        except httpx.TransportError as error:
            raise ToolError(
                f"the API server at {self._url.netloc.decode()} did not respond, so Secrets may "
                f"be missing: {error}",
                hint=f"Allow this pod to connect to it. {_AGAIN}",
            ) from error


class _Stored(Struct):
    data: dict[str, bytes] = {}


class _Status(Struct):
    message: str


def _check(response: httpx.Response, action: str) -> None:
    if response.is_success:
        return
    try:
        reason = msgspec.json.decode(response.content, type=_Status).message
    except msgspec.DecodeError:  # A proxy has responded.
        reason = f"{response.status_code} {response.reason_phrase}"
    raise ToolError(f"the API server did not {action}: {reason}", hint=f"Fix the cause. {_AGAIN}")
