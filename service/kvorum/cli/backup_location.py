"""Names of backups, and which of them are to be removed."""

import re
from argparse import ArgumentTypeError
from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from urllib.parse import urlsplit

from msgspec import Struct

# --- names

PREFIX = "kvorum"

_Made = tuple[datetime, int, str]

_TIME = "%Y%m%dT%H%M%SZ"
_SHAPE = re.compile(r"(\d{8}T\d{6}Z)-r(\d+)\.snapshot")
_UNFINISHED_SHAPE = re.compile(r"(\d{8}T\d{6}Z)\.unfinished")
_ABANDONED = timedelta(days=1)
"""No backup takes that long: the command was killed."""


class Names(Struct, frozen=True):
    """Those of one series of backups: all that begin with ``prefix``, and are shaped like ours.

    Without colons, which some file systems refuse; an alphabetical listing is in order.
    """

    prefix: str

    def finished(self, time: datetime, revision: int) -> str:
        """``kvorum-20261123T030000Z-r1234.snapshot``."""
        return f"{self.prefix}-{time.astimezone(UTC):{_TIME}}-r{revision}.snapshot"

    def unfinished(self, time: datetime) -> str:
        """Of a file that is being written."""
        return f"{self.prefix}-{time.astimezone(UTC):{_TIME}}.unfinished"

    @property
    def beginning(self) -> str:
        """All of them begin like this; other files may too."""
        return f"{self.prefix}-"

    def surplus(self, names: Iterable[str], newest: str, keep: int) -> list[str]:
        """What is there beyond ``keep``, the oldest first; never ``newest``.

        Nor any up to the one at which revisions :meth:`fall`: they may be another cluster's, and
        without that one nobody would notice.
        """
        made = self._in_order(names, newest)
        ours = made[_last_fall(made) + 1 :]
        return [name for _, _, name in ours[: max(0, len(ours) - keep)]]

    def fall(self, names: Iterable[str], newest: str) -> tuple[str, str] | None:
        """The last one with a lower revision than the one before it, behind that one.

        Revisions of one cluster only grow, also when it is restored.
        """
        made = self._in_order(names, newest)
        last = _last_fall(made)
        return (made[last - 1][2], made[last][2]) if last >= 0 else None

    def count(self, names: Iterable[str]) -> int:
        """How many are ours."""
        return sum(self._made(name) is not None for name in names)

    def abandoned(self, names: Iterable[str], now: datetime) -> list[str]:
        """Unfinished files of backups that were killed."""
        return [
            name
            for name in names
            if (found := self._matched(_UNFINISHED_SHAPE, name))
            and (time := _time(found[1]))
            and now - time > _ABANDONED
        ]

    def _in_order(self, names: Iterable[str], newest: str) -> list[_Made]:
        """``newest`` was just made, whatever the clocks said at the others.

        Those that are dated after it come first: no clock that is right makes them the newest.
        """
        made = [made for name in {*names, newest} if (made := self._made(name))]
        last = self._made(newest)
        return sorted(
            made, key=lambda one: (one[2] == newest, last is None or one[0] <= last[0], one)
        )

    def _made(self, name: str) -> _Made | None:
        """Time, revision and the name, so that they are ordered by their times."""
        found = self._matched(_SHAPE, name)
        time = _time(found[1]) if found else None
        return (time, int(found[2]), name) if found and time else None

    def _matched(self, shape: re.Pattern[str], name: str) -> re.Match[str] | None:
        """Behind the beginning."""
        if not name.startswith(self.beginning):
            return None
        return shape.fullmatch(name, len(self.beginning))


def _last_fall(made: Sequence[_Made]) -> int:
    """Where a revision is below the one before it; -1: nowhere."""
    falls = (at for at in range(len(made) - 1, 0, -1) if made[at][1] < made[at - 1][1])
    return next(falls, -1)


def _time(text: str) -> datetime | None:
    """None for the thirteenth month and the like."""
    try:
        return datetime.strptime(text, _TIME).replace(tzinfo=UTC)
    except ValueError:
        return None


# --- location:
# Where objects are: ``s3://bucket/path``.

SCHEME = "s3://"

_BUCKET = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{1,61}[A-Za-z0-9]")
_PATH_BYTES_MAX = 900
"""S3 allows 1024 of a whole name; a backup's own name needs some of them."""


class S3Location(Struct, frozen=True):
    """``path`` has no slash at either end; "" is the whole bucket."""

    bucket: str
    path: str = ""

    def __str__(self) -> str:
        return f"{SCHEME}{self.bucket}/{self.path}".removesuffix("/")

    def within(self, name: str) -> str:
        """The full name of an object in here."""
        return f"{self.path}/{name}" if self.path else name


def is_s3(text: str) -> bool:
    """Whether it is meant as a location, be it right or wrong."""
    return text.lower().startswith(SCHEME)


def parse_location(text: str) -> S3Location:
    """As argparse wants it."""
    bucket, _, path = text[len(SCHEME) :].partition("/")
    if "@" in bucket:  # not shown: these may be credentials
        raise ArgumentTypeError(
            "credentials do not belong into s3://bucket/path: set AWS_ACCESS_KEY_ID and "
            "AWS_SECRET_ACCESS_KEY"
        )
    if not _BUCKET.fullmatch(bucket):
        raise ArgumentTypeError(f"{text!r} names no bucket, as s3://bucket/path does")
    path = path.strip("/")
    if "//" in path or not path.isprintable() or {"?", "#"} & {*path}:
        raise ArgumentTypeError(
            f"{text!r} is no s3://bucket/path: parts of it are empty or unprintable"
        )
    if any(part in (".", "..") for part in path.split("/")):
        raise ArgumentTypeError(f"{text!r}: an object store knows no directories . and ..")
    if len(path.encode()) > _PATH_BYTES_MAX:
        raise ArgumentTypeError(
            f"the path in {text[:40]!r}… is longer than {_PATH_BYTES_MAX} bytes"
        )
    return S3Location(bucket, path)


# --- access:
# How to get at an object store: its endpoint and credentials, from the environment alone.
#
# Options would show in process lists and in the history of shells.

AWS = "s3.amazonaws.com"

_WEB_IDENTITY = "AWS_WEB_IDENTITY_TOKEN_FILE"
_CONTAINER = ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")


class Keys(Struct, frozen=True):
    """Credentials that are known from the start."""

    access_key: str
    secret_key: str
    session_token: str = ""

    def __repr__(self) -> str:
        return "Keys(…)"  # no log or traceback may tell them


class Access(Struct, frozen=True):
    """``host`` with its port; ``region`` "": the store is asked. ``keys`` None: of the role."""

    host: str
    is_secure: bool
    region: str
    keys: Keys | None
    sts_endpoint: str = ""

    @property
    def endpoint(self) -> str:
        """For messages."""
        return f"{'https' if self.is_secure else 'http'}://{self.host}"


def access_of(environ: Mapping[str, str]) -> Access:
    """Raises ValueError, which says what to set. Blanks around a value are not meant."""
    told = {name: value.strip() for name, value in environ.items()}
    endpoint = told.get("S3_ENDPOINT") or f"https://{AWS}"
    host, is_secure = _endpoint(endpoint)
    region = told.get("AWS_REGION") or told.get("AWS_DEFAULT_REGION") or ""
    if not region and host != AWS:
        region = "us-east-1"  # what stores that have no regions answer to
    sts = told.get("AWS_ENDPOINT_URL_STS", "") if told.get(_WEB_IDENTITY) else ""
    return Access(host, is_secure, region, _keys(told), sts)


def _endpoint(text: str) -> tuple[str, bool]:
    try:
        url = urlsplit(text)
        is_url = url.scheme in ("http", "https") and bool(url.hostname) and url.port != 0
    except ValueError:  # brackets that do not match, a port that is no number
        raise ValueError("S3_ENDPOINT is no URL, such as https://minio.example:9000") from None
    if url.username or url.password:  # not shown
        raise ValueError("S3_ENDPOINT must hold no credentials: set AWS_ACCESS_KEY_ID instead")
    if not is_url or url.path.strip("/") or url.query or url.fragment:
        raise ValueError(
            f"S3_ENDPOINT is {text!r}, which is no URL such as https://minio.example:9000; "
            "the bucket belongs into s3://bucket/path"
        )
    return url.netloc, url.scheme == "https"


def _keys(told: Mapping[str, str]) -> Keys | None:
    access, secret = told.get("AWS_ACCESS_KEY_ID", ""), told.get("AWS_SECRET_ACCESS_KEY", "")
    if access and secret:
        return Keys(access, secret, told.get("AWS_SESSION_TOKEN", ""))
    if access or secret:
        there, missing = "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"
        if secret:
            there, missing = missing, there
        raise ValueError(f"{there} is set, but {missing} is not")
    if not any(told.get(name) for name in (_WEB_IDENTITY, *_CONTAINER)):
        raise ValueError(
            "there are no credentials for the object store: set AWS_ACCESS_KEY_ID and "
            f"AWS_SECRET_ACCESS_KEY, or give the pod a role ({_WEB_IDENTITY})"
        )
    return None
