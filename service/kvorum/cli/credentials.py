"""Credentials from options, environment variables, the admin socket or a saved login.

Passwords are never passed as arguments, which other users of the machine can see.
"""

import json
import os
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import cached_property, partial
from pathlib import Path
from typing import Self
lazy from getpass import getpass

import msgspec

from kvorum.cli.declarations import duration, endpoints, optional
from kvorum.client.environment import (
    DEFAULT_ENDPOINT,
    ClientOptions,
    Environment,
    read_secret,
    read_token,
    reread_token,
)
from kvorum.client.errors import InvalidRequest
from kvorum.client.wire.retry import socket_in
from kvorum.util.addresses import ADMIN_SOCKET, socket_path
from kvorum.util.directory_lock import locked_directory
from kvorum.util.reporting import InvalidOption
from kvorum.util.saved_text import with_home

_TERMINAL = "CONIN$" if sys.platform == "win32" else "/dev/tty"


class ConnectionOptions:
    """The options that select a cluster and a user.

    Commands have their own KEY and --user, so some of these are stored under other names.
    """

    endpoint = optional(
        "--endpoint URL,…",
        "comma-separated REST addresses of nodes, tried in order, or unix:PATH of an admin socket "
        f"(default: KVORUM_ENDPOINT, or {DEFAULT_ENDPOINT})",
        type=endpoints,
    )
    cluster_uid = optional(
        "--cluster-uid UID",
        "use only the cluster with this UID, which `kvorum status -o json` shows (default: "
        "KVORUM_CLUSTER_UID, or the first cluster reached)",
    )
    cacert = optional(
        "--cacert FILE",
        "PEM file with the CA of https endpoints (default: KVORUM_CACERT, SSL_CERT_FILE, or the "
        "public CAs)",
    )
    cert_file = optional("--cert FILE", "PEM file with a client certificate (default: KVORUM_CERT)")
    key_file = optional("--key FILE", "private key of the client certificate (default: KVORUM_KEY)")
    as_user = optional(
        "--user NAME",
        "user to authenticate as; the password is read from KVORUM_PASSWORD_FILE or "
        "prompted for (default: KVORUM_USER, the user of --cert, or the last `kvorum login`)",
    )
    token_file = optional(
        "--token-file FILE",
        "file with an API or OIDC token to use instead of a password (default: KVORUM_TOKEN_FILE)",
    )
    timeout = duration("--timeout TIME", "time limit including retries, such as 500ms, 10s or 2m")


class Connection(msgspec.Struct, frozen=True, kw_only=True, dict=True):
    """How a command reaches its cluster: its options, completed from the environment."""

    endpoints: tuple[str, ...]
    cluster_uid: str
    timeout_s: float | None
    ca_file: str | None
    cert_file: str | None
    key_file: str | None
    is_by_certificate: bool  # --cert is given, and not only KVORUM_CERT
    user: str | None
    token_file: str | None
    password_file: str | None
    password_owner: str | None
    is_signing_in: bool  # the command is `login` or `logout`
    socket_file: str | None
    admin_socket: str | None = None  # to use as soon as it exists
    why_unusable: str = ""  # only for a command that also works without a cluster

    @classmethod
    def of(
        cls,
        given: ConnectionOptions,
        environ: Mapping[str, str],
        *,
        is_signing_in: bool,
        is_optional: bool,
    ) -> Self:
        """Read from the environment what no option has set. Raises InvalidRequest.

        If the cluster is optional, an unusable variable sets ``why_unusable`` instead. CI systems
        give empty secrets to a pull request from a fork.
        """
        environment = Environment(environ)
        why_unusable = ""
        try:
            environment.reject_mistakes(
                has_endpoints=bool(given.endpoint),
                has_cluster_uid=bool(given.cluster_uid),
                has_caller=bool(given.as_user or given.token_file),
                has_certificate=bool(given.cert_file),
            )
        except InvalidRequest as error:
            if not is_optional:
                raise
            why_unusable = str(error)
        if given.as_user and given.token_file:
            raise InvalidRequest("give --user or --token-file, not both")
        is_named = given.endpoint or environ.get("KVORUM_ENDPOINT")
        endpoints = given.endpoint or (environment.endpoints() if is_named else _default(environ))
        names_caller = given.as_user or given.token_file
        connection = cls(
            endpoints=endpoints,
            cluster_uid=given.cluster_uid or environment.cluster_uid,
            timeout_s=given.timeout,
            ca_file=given.cacert or environment.ca_file,
            cert_file=given.cert_file or environment.cert_file,
            key_file=given.key_file or environment.key_file,
            is_by_certificate=given.cert_file is not None,
            user=given.as_user if names_caller else environment.user,
            token_file=given.token_file if names_caller else environment.token_file,
            password_file=environment.password_file,
            password_owner=environment.password_owner,
            is_signing_in=is_signing_in,
            socket_file=socket_in(endpoints),
            why_unusable=why_unusable,
        )
        if is_named:
            return connection
        socket = _admin_socket(connection, environ)
        return msgspec.structs.replace(connection, admin_socket=socket).through_admin_socket()

    @cached_property
    def password(self) -> str:
        """The password of ``user``. It is read or prompted for only once."""
        assert self.user, "only a user has a password"
        return password_of(self.user, self)

    def through_admin_socket(self) -> Self:
        """Return a connection to the admin socket if that has appeared, or else this connection.

        The socket exists while the node runs, once the cluster has users. A command does not go
        back to its endpoint while the node restarts, since another cluster may be listening there.
        """
        socket = self.admin_socket
        if self.socket_file or socket is None or not os.access(socket, os.W_OK):
            return self
        return msgspec.structs.replace(
            self, endpoints=(DEFAULT_ENDPOINT,), socket_file=socket_path(Path(socket))
        )


def credentials_of(connection: Connection) -> ClientOptions:
    """Return the credentials for a command, prompting for a password at most once."""
    if token_file := connection.token_file:
        token = first_line(token_file, read_token)
        return ClientOptions(token=token, renew_token=partial(reread_token, token_file))
    if connection.user:
        return ClientOptions(user=connection.user, password=connection.password)
    if connection.socket_file:
        return ClientOptions(socket_file=connection.socket_file)
    if connection.password_owner:  # Its password file is missing. A saved login is another user's.
        return ClientOptions()
    shown = connection.cert_file if connection.is_by_certificate else None
    token = Logins().token(connection.endpoints, shown)
    return ClientOptions(token=token) if token else ClientOptions()


def has_credentials(connection: Connection) -> bool:
    """Return whether a command may authenticate as a user with limited permissions."""
    names_caller = connection.token_file or connection.user or connection.cert_file
    return bool(names_caller or Logins().token(connection.endpoints))


def token_file_of(connection: Connection | None) -> str | None:
    """Return the file whose token the command sends, if any. `login` and `logout` ignore it."""
    return None if connection is None or connection.is_signing_in else connection.token_file


def login_warning(connection: Connection | None) -> str:
    """Return a warning if the command would use a saved login, but their file cannot be read.

    It explains why the cluster refused a request. Other commands work without the file.
    """
    if connection is None or connection.is_signing_in:
        return ""
    names_socket = connection.socket_file and connection.admin_socket is None
    if connection.token_file or connection.user or names_socket:
        return ""
    problem = Logins().problem
    return f"{problem}. No saved login is used" if problem else ""


def _admin_socket(connection: Connection, environ: Mapping[str, str]) -> str | None:
    """Return the path of the admin socket in DATA_DIR, which the command uses if it exists.

    Return None if the command has other credentials, or is `login` or `logout`.
    """
    directory = with_home(environ.get("DATA_DIR", ""))
    has_credentials = connection.user or connection.token_file or connection.is_by_certificate
    if not directory or has_credentials:
        return None
    if connection.is_signing_in or Logins().token(connection.endpoints):
        return None
    return str(Path(directory) / ADMIN_SOCKET)


def _default(environ: Mapping[str, str]) -> tuple[str, ...]:
    """Return the default endpoint. In the environment of a node, that is the node's own port.

    While the node is stopped, the usual port may belong to another cluster.
    """
    if not environ.get("DATA_DIR"):
        return (DEFAULT_ENDPOINT,)
    scheme = "https" if environ.get("TLS_CERT_FILE") else "http"
    port = environ.get("REST_ADDRESS", "").strip() or DEFAULT_ENDPOINT
    return (f"{scheme}://localhost:{port.rpartition(':')[2]}",)


def password_file_of(user: str, connection: Connection) -> str | None:
    """Return the path in KVORUM_PASSWORD_FILE, or None if KVORUM_USER names another user."""
    return connection.password_file if connection.password_owner in (None, user) else None


def password_of(user: str, connection: Connection) -> str:
    """Read a user's password from the password file, or prompt for it."""
    file = password_file_of(user, connection)
    return first_line(file) if file else prompt_password(f"Password for {user}: ")


def prompt_password(question: str) -> str:
    """Prompt for a password without echo. Raise ToolError if there is no terminal."""
    try:
        with Path(_TERMINAL).open(encoding="utf-8"):
            return getpass(question)
    except OSError, EOFError:
        raise InvalidOption(
            "cannot prompt for a password without a terminal: set KVORUM_PASSWORD_FILE or "
            "KVORUM_TOKEN_FILE (if KVORUM_USER is set, the password file applies only to that "
            "user)"
        ) from None


def first_line(file: str | Path, read: Callable[[str | Path], str] = read_secret) -> str:
    """Read a secret from the first line of a file."""
    try:
        return read(file)
    except InvalidRequest as error:
        emptied = (
            ": the shell truncated it because this command's output is redirected to it. "
            "Redirect to another file, then rename that"
        )
        raise InvalidOption(f"{error}{emptied if _is_output(Path(file)) else ''}") from error


def _is_output(file: Path) -> bool:
    """Return whether standard output is redirected to this file."""
    with suppress(OSError):
        return file.is_file() and os.path.samestat(file.stat(), os.fstat(1))
    return False


class Logins:
    """The tokens saved by `kvorum login`, by endpoint, in a file that only its owner can read.

    The client certificate used for the login is saved too. That certificate only secures the
    connection, for example to a proxy. Any other certificate identifies the user and overrides the
    token.

    A file that cannot be read has no logins, and ``problem`` then names it and the error.
    """

    def __init__(self) -> None:
        folder = os.environ.get("XDG_CONFIG_HOME")
        home = os.environ.get("HOME", os.environ.get("USERPROFILE", "/"))  # Windows has no HOME.
        # Most commands read this file, and have no other need for pathlib, which is slow to import.
        config = folder or os.path.join(home, ".config")  # noqa: PTH118
        self._file = os.path.join(config, "kvorum", "logins.json")  # noqa: PTH118
        self._kept: dict[str, str] = {}
        self.problem = ""
        self._load()

    def _load(self) -> None:
        try:
            with open(self._file, "rb") as stream:  # noqa: PTH123
                saved = stream.read().strip() or b"{}"
            self._kept = msgspec.json.decode(saved, type=dict[str, str])
        except FileNotFoundError, NotADirectoryError:
            pass  # There has been no login.
        except OSError as error:
            self.problem = f"{self._file} cannot be read: {error.strerror}"
        except (ValueError, msgspec.DecodeError) as error:
            self.problem = f"{self._file} is damaged: {error}"

    def token(self, endpoints: Sequence[str], cert_file: str | None = None) -> str:
        """Return the token saved for all of the endpoints, or "" if they do not share one.

        This keeps a token from being sent to another cluster. With ``cert_file``, the login must
        have used the same certificate.
        """
        kept = self._kept
        found = {kept.get(endpoint, "") for endpoint in endpoints}
        if cert_file:
            shown = {kept.get(_certificate_login_key(endpoint), "") for endpoint in endpoints}
            if not all(_is_same(cert_file, other) for other in shown):
                return ""
        return found.pop() if len(found) == 1 else ""

    def keep(self, endpoints: Sequence[str], token: str, cert_file: str | None = None) -> None:
        """Save a token for the endpoints. An empty token deletes the saved one."""
        shown = str(Path(cert_file).absolute()) if cert_file and token else ""
        changes = dict.fromkeys(endpoints, token)
        changes |= dict.fromkeys(map(_certificate_login_key, endpoints), shown)
        unfinished = Path(f"{self._file}.{os.getpid()}")
        try:
            unfinished.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            with locked_directory(unfinished.parent):
                self._load()  # Another command may have logged in or out since.
                kept = self._kept | changes
                text = json.dumps({name: value for name, value in kept.items() if value})
                unfinished.touch(0o600)
                unfinished.write_text(text, encoding="utf-8")
                unfinished.replace(self._file)
        except OSError as error:
            raise InvalidOption(f"{self._file} cannot be written: {error.strerror}") from error
        self._kept = kept


def _certificate_login_key(endpoint: str) -> str:
    """Return the key under which the login file stores the client certificate for an endpoint."""
    return f"{endpoint} --cert"


def _is_same(file: str, other: str) -> bool:
    """Return whether two paths refer to the same file."""
    try:
        return bool(other) and Path(file).samefile(other)
    except OSError:
        return False
