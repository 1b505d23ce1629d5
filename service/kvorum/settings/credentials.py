"""Reading the certificates, cluster secrets and initial users from the files that settings name."""

import re
from pathlib import Path
from typing import Final

from kvorum.errors import InvalidRequest, StartError
from kvorum.mvcc.commands import Access, GrantPermission, Permission
from kvorum.mvcc.types import prefix_range
from kvorum.mvcc.users.auth import BACKUP, MONITOR, OPERATOR, ROOT
from kvorum.net.tls.certificates import Credentials, Files, load
from kvorum.node.auth.admin import NewUser
from kvorum.node.auth.security import check_password, check_user_name
from kvorum.settings.model import Settings
from kvorum.transport.hello import WITHOUT_SECRET, PeerAuthenticator
from kvorum.util.addresses import split_address

_SECRET: Final = re.compile(r"[!-~]{16,4096}")
JOBS = "jobs"
"""The user for the cluster's own jobs: backups, membership changes and self-tests."""
PROMETHEUS = "prometheus"
"""The user that scrapes the metrics."""
SELFTEST = "selftest"
_ROLES = {ROOT: (ROOT,), JOBS: (OPERATOR, BACKUP, SELFTEST), PROMETHEUS: (MONITOR,)}
SELFTEST_PERMISSION = GrantPermission(
    SELFTEST, Permission(Access.BOTH, prefix_range(b"_selftest/"))
)


def peer_access(settings: Settings) -> tuple[Credentials | None, PeerAuthenticator]:
    """Load the peer credentials for HTTP between nodes. Raises UnusableFiles or StartError."""
    has_tls = settings.peer_tls_mode != "off"
    tls = load(peer_files(settings), [("http/1.1",)]) if has_tls else None
    return tls, PeerAuthenticator(
        cluster_secrets(settings.cluster_secret_file), needs_certificate=has_tls
    )


def client_files(settings: Settings) -> Files:
    pair = _required(settings.tls_cert_file), _required(settings.tls_key_file)
    return Files("TLS", *pair, settings.tls_client_ca_file, "TLS_CLIENT_CA_FILE")


def peer_files(settings: Settings) -> Files:
    pair = _required(settings.peer_tls_cert_file), _required(settings.peer_tls_key_file)
    ca_file, host = _required(settings.peer_tls_ca_file), split_address(settings.self_address)[0]
    return Files("PEER_TLS", *pair, ca_file, "PEER_TLS_CA_FILE", mutual=True, host=host)


def _required(path: Path | None) -> Path:
    assert path is not None, "validated by the settings"
    return path


def cluster_secrets(path: Path | None) -> tuple[str, ...]:
    if path is None:
        return ()
    name = f"CLUSTER_SECRET_FILE {path}"
    try:
        lines = [line.strip() for line in path.read_text(encoding="ascii").splitlines()]
    except OSError as error:
        raise StartError(f"{name} cannot be read: {error.strerror}") from error
    except UnicodeDecodeError:
        lines = [""]
    if not lines or any(not _SECRET.fullmatch(x) for x in lines if x != WITHOUT_SECRET):
        raise StartError(
            f"{name} must contain one secret of at least 16 characters per line; generate one with "
            "`openssl rand -hex 32`"
        )
    return tuple(lines)


def read_users(directory: Path) -> tuple[NewUser, ...]:
    """Read one user per file: the file name and, on the first line, the password.

    Raises ``StartError`` if a file is invalid or ``root`` is missing.
    """
    try:
        files = [file for file in sorted(directory.iterdir()) if not file.name.startswith(".")]
        passwords = {file.name: _password_in(file) for file in files}
    except OSError as error:
        raise StartError(f"AUTH_SETUP_DIR {directory} cannot be read: {error}") from error
    if not passwords.get(ROOT):
        raise StartError(
            f"AUTH_SETUP_DIR {directory} must contain a file named {ROOT} with that user's password"
        )
    return tuple(
        NewUser(name, password, initial_roles(name)) for name, password in passwords.items()
    )


def initial_roles(user: str) -> tuple[str, ...]:
    """Return the roles that a user of AUTH_SETUP_DIR gets."""
    return _ROLES.get(user, ())


def _password_in(file: Path) -> str:
    """Return the password in ``file``. Raises ``OSError``, or ``StartError`` if it is invalid."""
    try:
        text = file.read_text(encoding="utf-8-sig").strip("\r\n")
        password = text.partition("\n")[0].rstrip("\r")
        check_user_name(file.name)
        check_password(password, characters_min=0)
    except (UnicodeDecodeError, InvalidRequest) as error:
        raise StartError(
            f"AUTH_SETUP_DIR {file.parent}: the file {file.name!r} is invalid: {error}. Its name "
            "must be a user name and its first line the password. Correct or remove it"
        ) from error
    return password
