"""Ask an OCI registry whether it has a tag, with the login that `docker login` has saved.

The container engines and Helm report a missing tag only in the wording of an error, so this module
uses the registry's HTTP API.
"""

import json
import os
from http import HTTPStatus
from pathlib import Path
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import Request, parse_http_list, parse_keqv_list, urlopen

from tools.release.common import ReleaseError

MANIFEST_TYPES = (
    "application/vnd.oci.image.index.v1+json",
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
    "application/vnd.docker.distribution.manifest.v2+json",
)
"""A registry responds with 404 if the tag has a type that the request does not accept."""


def has_tag(repository: str, tag: str, *, plain_http: bool) -> bool:
    """Return whether ``host/path`` has the tag. Raises ReleaseError if that is unknown."""
    host, _, path = repository.partition("/")
    url = f"{'http' if plain_http else 'https'}://{host}/v2/{path}/manifests/{tag}"
    try:
        status, challenge = _ask_for_manifest(url, "")
        if status == HTTPStatus.UNAUTHORIZED:
            authorization = _authorize(challenge, host, path, plain_http=plain_http)
            status, _ = _ask_for_manifest(url, authorization)
    except (OSError, ValueError, KeyError) as error:
        raise ReleaseError(f"cannot check {url}: {error}. {_advice(host)}") from error
    if status not in (HTTPStatus.OK, HTTPStatus.NOT_FOUND):
        raise ReleaseError(f"cannot check {url}: HTTP status {status}. {_advice(host)}")
    return status == HTTPStatus.OK


def _advice(host: str) -> str:
    return f"Check REGISTRY, and that you have run `docker login {host}`"


def _ask_for_manifest(url: str, authorization: str) -> tuple[int, str]:
    """Return the response's status and its challenge."""
    try:
        _get(url, authorization, accept=", ".join(MANIFEST_TYPES))
    except HTTPError as error:
        return error.code, error.headers.get("WWW-Authenticate", "")
    return HTTPStatus.OK, ""


def _authorize(challenge: str, host: str, path: str, *, plain_http: bool) -> str:
    """Return the ``Authorization`` header that a Basic or Bearer challenge asks for."""
    scheme, _, rest = challenge.partition(" ")
    if scheme.lower() != "bearer":
        return _saved_login(host)
    fields = parse_keqv_list(parse_http_list(rest))
    realm = fields["realm"]
    if not realm.startswith(("https://", "http://") if plain_http else "https://"):
        raise ValueError(f"the token service {realm} does not use HTTPS")
    query = urlencode({"service": fields.get("service", host), "scope": f"repository:{path}:pull"})
    granted = json.loads(_get(f"{realm}?{query}", _saved_login(host), accept="application/json"))
    return f"Bearer {granted.get('token') or granted['access_token']}"


def _saved_login(host: str) -> str:
    """Return the Basic credentials in Docker's configuration, or "" if it has none."""
    file = Path(os.environ.get("DOCKER_CONFIG") or Path.home() / ".docker") / "config.json"
    logins = json.loads(file.read_bytes()).get("auths", {}) if file.exists() else {}
    encoded = logins.get(host, {}).get("auth")
    return f"Basic {encoded}" if encoded else ""


def _get(url: str, authorization: str, *, accept: str) -> bytes:
    request = Request(url, headers={"Accept": accept})  # noqa: S310 # the callers check the scheme
    if authorization:
        request.add_unredirected_header("Authorization", authorization)
    try:
        with urlopen(request, timeout=60) as response:  # noqa: S310 # as above
            body: bytes = response.read()
    except HTTPError as error:
        error.close()
        raise
    return body
