"""Backup names and retention, S3 locations, and S3 settings.

The argument parser imports this module, so it must not import an S3 library.
"""

import hashlib
import re
from argparse import ArgumentTypeError
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime, timedelta
from pathlib import Path
from urllib.parse import urlsplit

from msgspec import Struct

# --- Names and retention ---------------------------------------------------------------------

PREFIX = "kvorum"

_TIME = "%Y%m%dT%H%M%SZ"
_SHAPE = re.compile(r"(\d{8}T\d{6})Z(?:-([0-9a-f]{12}))?-r(\d+)\.snapshot(?:\.age)?")
_UNFINISHED_SHAPE = re.compile(r"(\d{8}T\d{6})(?:Z|\.\d{3}Z-.*)\.unfinished")
_ABANDONED = timedelta(days=1)
"""The age at which a temporary file is assumed to be left over from a killed backup."""


def owner_of(cluster_id: str, cluster_uid: str) -> str:
    """Return the part of a backup's name that says which cluster it is from.

    A cluster that is created again at the same addresses has another UID, and a restored or
    recovered one has another ID. Neither owns the earlier backups, which may have writes it lacks.
    """
    return hashlib.sha256(f"{cluster_id}:{cluster_uid}".encode()).hexdigest()[:12]


class Names(Struct, frozen=True):
    """The naming scheme and retention rules for one series of backups with a common prefix.

    Names sort by time, and have no colons, which some file systems reject.
    """

    prefix: str

    def finished(self, time: datetime, owner: str, revision: int) -> str:
        """Return a name such as ``kvorum-20261123T030000Z-5d41402abc4b-r1234.snapshot``."""
        return f"{self.prefix}-{time.astimezone(UTC):{_TIME}}-{owner}-r{revision}.snapshot"

    def unfinished(self, time: datetime) -> str:
        """Return the temporary name of a backup that is being written."""
        return f"{self.prefix}-{time.astimezone(UTC):{_TIME}}.unfinished"

    @property
    def beginning(self) -> str:
        """The prefix of all backup file names in this series. Other files may have it too."""
        return f"{self.prefix}-"

    def surplus(self, names: Iterable[str], newest: str, keep: int) -> list[str]:
        """Return the backups to delete so that ``keep`` of one cluster remain, oldest first.

        That cluster is the owner of ``newest``, which always remains. Its backups are ordered by
        revision, so a wrong clock does no harm.
        """
        last = self._backup(newest)
        assert last is not None, "it is a name from finished()"
        others = filter(None, map(self._backup, set(names) - {newest}))
        own = sorted((int(found[3]), found.string) for found in others if found[2] == last[2])
        return [name for _, name in own[: max(0, len(own) + 1 - keep)]]

    def foreign(self, names: Iterable[str], newest: str) -> list[str]:
        """Return the backups that do not name the owner of ``newest``, oldest first."""
        last = self._backup(newest)
        assert last is not None, "it is a name from finished()"
        backups = filter(None, map(self._backup, names))
        return sorted(found.string for found in backups if found[2] != last[2])

    def count(self, names: Iterable[str]) -> int:
        """Count the file names that are finished backups of this series."""
        return sum(self._backup(name) is not None for name in names)

    def abandoned(self, names: Iterable[str], now: datetime) -> list[str]:
        """Return the temporary files left by killed backups."""
        return [
            name
            for name in names
            if (found := self._matched(_UNFINISHED_SHAPE, name))
            and (time := _time(found[1]))
            and now - time > _ABANDONED
        ]

    def _backup(self, name: str) -> re.Match[str] | None:
        """Match a backup's time, owner and revision. Return None for other files."""
        found = self._matched(_SHAPE, name)
        return found if found and _time(found[1]) else None

    def _matched(self, shape: re.Pattern[str], name: str) -> re.Match[str] | None:
        """Match a pattern against the part of a name after the prefix."""
        if not name.startswith(self.beginning):
            return None
        return shape.fullmatch(name, len(self.beginning))


def newest_backups(names: Iterable[str]) -> list[str]:
    """Return the newest single backup of each prefix and cluster among these file names."""
    newest = {}
    for name in sorted(names):
        found = _SHAPE.search(name)
        if found and found.end() == len(name):
            newest[name[: found.start()], found[2]] = name
    return list(newest.values())


def _time(text: str) -> datetime | None:
    """Parse a timestamp. Return None if it is not a valid date."""
    try:
        return datetime.fromisoformat(text).replace(tzinfo=UTC)
    except ValueError:
        return None


# --- S3 locations ----------------------------------------------------------------------------

SCHEME = "s3://"

_BUCKET = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{1,61}[A-Za-z0-9]")
_PATH_BYTES_MAX = 900
"""The longest path. S3 allows 1024 bytes per key, which must include the backup's name."""


class S3Location(Struct, frozen=True):
    """A bucket and a path without leading or trailing slashes. An empty path is the root."""

    bucket: str
    path: str = ""

    def __str__(self) -> str:
        return f"{SCHEME}{self.bucket}/{self.path}".removesuffix("/")

    def within(self, name: str) -> str:
        """Return the full object key for a name in this location."""
        return f"{self.path}/{name}" if self.path else name


def is_s3(text: str) -> bool:
    """Return whether text has the s3:// scheme, even if the rest is invalid."""
    return text.lower().startswith(SCHEME)


def parse_location(text: str) -> S3Location:
    """Parse ``s3://bucket/path``. Raises ArgumentTypeError."""
    bucket, _, path = text[len(SCHEME) :].partition("/")
    if "@" in bucket:  # do not echo the text, which may contain credentials
        raise ArgumentTypeError(
            "an s3:// URL must not contain credentials; set AWS_ACCESS_KEY_ID and "
            "AWS_SECRET_ACCESS_KEY"
        )
    if not _BUCKET.fullmatch(bucket):
        raise ArgumentTypeError(f"{text!r} has no valid bucket name; expected s3://bucket/path")
    path = path.strip("/")
    if "//" in path or not path.isprintable() or {"?", "#"} & {*path}:
        raise ArgumentTypeError(
            f"{text!r} is not a valid s3://bucket/path: it has an empty segment, ?, # or an "
            "unprintable character"
        )
    if any(part in (".", "..") for part in path.split("/")):
        raise ArgumentTypeError(f"{text!r}: an S3 path cannot contain . or .. segments")
    if len(path.encode()) > _PATH_BYTES_MAX:
        raise ArgumentTypeError(
            f"the path in {text[:40]!r}… is longer than {_PATH_BYTES_MAX} bytes"
        )
    return S3Location(bucket, path)


# --- S3 settings -----------------------------------------------------------------------------
#
# These come only from the environment. Options would show up in process lists and shell history.

AWS = "s3.amazonaws.com"

_KEYS = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN")
_WEB_IDENTITY = "AWS_WEB_IDENTITY_TOKEN_FILE"
_CONTAINER = ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")


class Keys(Struct, frozen=True):
    """Static S3 credentials."""

    access_key: str
    secret_key: str
    session_token: str = ""

    def __repr__(self) -> str:
        return "Keys(…)"  # keep secrets out of logs and tracebacks


class Access(Struct, frozen=True):
    """The settings for connecting to an object store. ``host`` includes the port.

    An empty ``region`` is detected from the store. If ``keys`` is None, an IAM role is used.
    """

    host: str
    is_secure: bool
    region: str
    keys: Keys | None
    sts_endpoint: str = ""

    @property
    def endpoint(self) -> str:
        """The URL of the store, for messages."""
        return f"{'https' if self.is_secure else 'http'}://{self.host}"


def access_of(environ: Mapping[str, str]) -> Access:
    """Read the S3 settings from the environment, ignoring whitespace. Raises ValueError."""
    env = {name: value.strip() for name, value in environ.items()}
    host, is_secure = _endpoint(env.get("S3_ENDPOINT") or f"https://{AWS}")
    region = env.get("AWS_REGION") or env.get("AWS_DEFAULT_REGION") or ""
    if not region and host != AWS:
        region = "us-east-1"  # the convention for stores without regions
    sts = env.get("AWS_ENDPOINT_URL_STS", "") if env.get(_WEB_IDENTITY) else ""
    env |= {name: _read_key(file) for name in _KEYS if (file := env.get(f"{name}_FILE"))}
    return Access(host, is_secure, region, _keys(env), sts)


def _read_key(file: str) -> str:
    try:
        key = Path(file).read_text(encoding="utf-8-sig").strip()
    except (OSError, UnicodeDecodeError) as error:
        reason = error.strerror if isinstance(error, OSError) else "it is not UTF-8"
        raise ValueError(f"{file} cannot be read: {reason}") from None
    if len(key.split()) != 1:
        raise ValueError(f"{file} must contain one S3 key and nothing else")
    return key


def _endpoint(text: str) -> tuple[str, bool]:
    try:
        url = urlsplit(text)
        is_url = url.scheme in ("http", "https") and bool(url.hostname) and url.port != 0
    except ValueError:  # unbalanced brackets or a non-numeric port
        raise ValueError(
            "S3_ENDPOINT is not a valid URL, such as https://minio.example:9000"
        ) from None
    if url.username or url.password:  # do not echo the URL
        raise ValueError("S3_ENDPOINT must not contain credentials; set AWS_ACCESS_KEY_ID instead")
    if not is_url or url.path.strip("/") or url.query or url.fragment:
        raise ValueError(
            f"S3_ENDPOINT is {text!r}, but must be a URL such as https://minio.example:9000; give "
            "the bucket as s3://bucket/path"
        )
    return url.netloc, url.scheme == "https"


def _keys(env: Mapping[str, str]) -> Keys | None:
    access, secret = env.get("AWS_ACCESS_KEY_ID", ""), env.get("AWS_SECRET_ACCESS_KEY", "")
    if access and secret:
        return Keys(access, secret, env.get("AWS_SESSION_TOKEN", ""))
    if access or secret:
        there, missing = "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"
        if secret:
            there, missing = missing, there
        raise ValueError(f"{there} is set, but {missing} is not")
    if not any(env.get(name) for name in (_WEB_IDENTITY, *_CONTAINER)):
        raise ValueError(
            "no credentials for the object store: set AWS_ACCESS_KEY_ID and "
            f"AWS_SECRET_ACCESS_KEY, or give the pod an IAM role ({_WEB_IDENTITY})"
        )
    return None
