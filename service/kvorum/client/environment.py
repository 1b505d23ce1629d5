"""The ``KVORUM_…`` variables, which ``Client.from_env()`` and the CLI read in the same way."""

import re
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, TypedDict

from kvorum.client.errors import InvalidRequest
from kvorum.client.interruptions import raise_interruption, suppress_failures
from kvorum.client.model import Duration
from kvorum.client.wire.http import FileName, RenewToken, TracerProvider
from kvorum.client.wire.retry import parse_endpoints
from kvorum.util.saved_text import decoded, read_at_most, with_home

DEFAULT_ENDPOINT = "http://localhost:8081"
SECRET_FILE_BYTES_MAX = 1 << 20

_HAS_PORT = re.compile(r"https:.*|unix:.*|.*:\d+")


class ClientOptions(TypedDict, total=False):
    """The arguments of a client's constructor."""

    endpoints: str | Sequence[str]
    timeout_s: Duration
    connect_timeout_s: Duration
    attempt_timeout_s: Duration
    tracer_provider: TracerProvider | None
    transport: Any
    ca_file: FileName
    cert_file: FileName
    key_file: FileName
    user: str
    password: str
    token: str
    renew_token: RenewToken | None
    socket_file: FileName
    cluster_uid: str


class Environment:
    """The connection settings in a process's environment.

    KVORUM_CACERT is ignored if its file is missing, and so is KVORUM_USER if the password file is:
    a Helm hook can run before the Secret exists, against nodes without TLS or users.
    """

    def __init__(self, environ: Mapping[str, str]) -> None:
        self._environ = environ
        ca_file, self.cert_file, self.key_file, self.token_file, self.password_file = (
            with_home(environ.get(f"KVORUM_{name}", "")) or None
            for name in ("CACERT", "CERT", "KEY", "TOKEN_FILE", "PASSWORD_FILE")
        )
        self.cluster_uid = environ.get("KVORUM_CLUSTER_UID", "").strip()
        self.password_owner = environ.get("KVORUM_USER") or None
        self.ca_file = ca_file if ca_file and Path(ca_file).exists() else None

    @property
    def user(self) -> str | None:
        """The user to authenticate as. A token file takes precedence."""
        if self.token_file or (self.password_file and not Path(self.password_file).exists()):
            return None
        return self.password_owner

    def reject_mistakes(
        self, *, has_endpoints: bool, has_cluster_uid: bool, has_caller: bool, has_certificate: bool
    ) -> None:
        """Reject an empty variable that selects the cluster or the user, unless an option does.

        Ignoring it would send requests to another cluster, or as another user. So would ignoring
        KVORUM_ENDPOINTS, which is how the users of etcd spell the variable.
        """
        is_overridden = {
            "KVORUM_ENDPOINT": has_endpoints,
            "KVORUM_CLUSTER_UID": has_cluster_uid,
            "KVORUM_USER": has_caller,
            "KVORUM_TOKEN_FILE": has_caller,
            "KVORUM_CERT": has_caller or has_certificate,
        }
        for name, has_option in is_overridden.items():
            if name in self._environ and not (has_option or self._environ[name].strip()):
                raise InvalidRequest(f"{name} is empty; give it a value, or unset it")
        is_named = has_endpoints or "KVORUM_ENDPOINT" in self._environ
        if "KVORUM_ENDPOINTS" in self._environ and not is_named:
            raise InvalidRequest(
                "KVORUM_ENDPOINTS is set, but kvorum reads KVORUM_ENDPOINT, without the S. Rename "
                "the variable; it takes several URLs too"
            )

    def endpoints(self) -> tuple[str, ...]:
        """Return the URLs of the nodes. Raise ``InvalidRequest`` if one is invalid."""
        if not (text := self._environ.get("KVORUM_ENDPOINT")):
            return (DEFAULT_ENDPOINT,)
        try:
            return endpoints_with_ports(text)
        except InvalidRequest as error:
            raise InvalidRequest(f"KVORUM_ENDPOINT: {error}") from None

    def options(self, given: ClientOptions) -> ClientOptions:
        """Return a client's arguments: ``given``, completed from the environment."""
        has_caller = bool(given.keys() & {"user", "token", "socket_file"})
        self.reject_mistakes(
            has_endpoints="endpoints" in given,
            has_cluster_uid="cluster_uid" in given,
            has_caller=has_caller,
            has_certificate="cert_file" in given,
        )
        found = ClientOptions(
            endpoints=given["endpoints"] if "endpoints" in given else self.endpoints(),
            ca_file=self.ca_file,
            cert_file=self.cert_file,
            key_file=self.key_file,
        )
        if self.cluster_uid:
            found["cluster_uid"] = self.cluster_uid
        if has_caller:
            return found | given
        if self.token_file:
            found["token"] = read_token(self.token_file)
            found["renew_token"] = partial(reread_token, self.token_file)
        elif user := self.user:
            found["user"] = user
            if self.password_file:
                found["password"] = read_secret(self.password_file)
            elif "password" not in given:
                raise InvalidRequest("KVORUM_USER is set, so set KVORUM_PASSWORD_FILE too")
        return found | given


def endpoints_with_ports(text: str) -> tuple[str, ...]:
    """Parse comma-separated node URLs. Only https URLs may omit the port."""
    urls = parse_endpoints(text)
    for url in urls:
        if not _HAS_PORT.fullmatch(url):
            host = url.removeprefix("http://")
            raise InvalidRequest(f"{host!r} has no port; expected a URL such as {DEFAULT_ENDPOINT}")
    return urls


_TOKEN_STARTS = ("kvt_", "eyJ")


def read_secret(file: str | Path, shown: str = "") -> str:
    """Read a password from the first line of a file, or raise ``InvalidRequest``.

    Errors call the file ``shown``, and by default give its path.
    """
    return _first_line(_read_text(file, shown), shown or file)


def read_token(file: str | Path) -> str:
    """Read a token from a file, without surrounding white space, or raise ``InvalidRequest``."""
    is_token = str(file).startswith(_TOKEN_STARTS)  # given by mistake in place of a path
    shown = "the token file, whose name looks like a token," if is_token else str(file)
    return _first_line(_read_text(file, shown).lstrip(), shown).rstrip()


def _read_text(file: str | Path, shown: str = "") -> str:
    try:
        with Path(file).open("rb") as stream:
            return decoded(read_at_most(stream, SECRET_FILE_BYTES_MAX))
    except (OSError, UnicodeDecodeError) as error:
        raise_interruption(error)
        reason = error.strerror if isinstance(error, OSError) else "it is not UTF-8"
        raise InvalidRequest(f"{shown or file} cannot be read: {reason}") from error


def _first_line(text: str, file: str | Path) -> str:
    secret = text.partition("\n")[0].partition("\r")[0]
    if not secret:
        raise InvalidRequest(f"{file} is empty")
    return secret


def reread_token(file: str) -> str:
    """Reread a token file. Return "" if it is unreadable or a pipe, which can be read only once."""
    with suppress_failures(InvalidRequest, OSError):
        if Path(file).is_file():
            return read_token(file)
    return ""
