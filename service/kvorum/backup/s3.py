"""A small S3 client on top of minio: put, read, list and delete objects under one path.

All errors are raised as :class:`ObjectStoreError`, whose messages never contain secrets. An object
appears only when its upload is complete, and failed uploads are aborted.
"""

import json
import os
import re
import ssl
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import cache, partial
from ssl import SSLError
from typing import Any, BinaryIO, Protocol, cast
from urllib.parse import unquote
from xml.etree.ElementTree import ParseError, fromstring

import certifi
from minio import Minio
from minio.credentials.credentials import Credentials
from minio.credentials.providers import IamAwsProvider, Provider
from minio.error import InvalidResponseError, MinioException, S3Error, ServerError
from minio.helpers import check_bucket_name
from minio.xml import findtext
from urllib3 import BaseHTTPResponse, PoolManager, ProxyManager, Timeout, exceptions
from urllib3.exceptions import HTTPError
from urllib3.util import Retry, make_headers, parse_url
from urllib3.util.ssl_ import create_urllib3_context

from kvorum.backup.files import FileMissing
from kvorum.backup.location import Access, S3Location, access_of
from kvorum.net.proxies import proxy_for
from kvorum.util.reporting import ToolError

# --- Credentials -----------------------------------------------------------------------------
#
# minio fetches and renews the credentials of a Kubernetes service account (web identity) or a
# container. Its errors quote requests, including tokens, so they are never passed on.

_STATUS = re.compile(r"HTTP status code (\d{3})")


class NoCredentials(Exception):
    """The credentials could not be fetched. The message contains no secrets."""


class KeyCredentials(Provider):
    """A provider of static keys, which reads those in files for each request, as they rotate."""

    def __init__(self, environ: Mapping[str, str]) -> None:
        self._environ = environ

    def retrieve(self) -> Credentials:
        try:
            keys = access_of(self._environ).keys
        except ValueError as error:
            raise NoCredentials(str(error)) from None
        assert keys is not None, "an IAM role has another provider"
        return Credentials(
            access_key=keys.access_key,
            secret_key=keys.secret_key,
            session_token=keys.session_token or None,
        )


class RoleCredentials(IamAwsProvider):
    """A provider that uses AWS_WEB_IDENTITY_TOKEN_FILE or AWS_CONTAINER_CREDENTIALS_*."""

    def retrieve(self) -> Credentials:
        """Return the role's credentials. Raises :class:`NoCredentials`."""
        try:
            return super().retrieve()
        except (HTTPError, ValueError, KeyError, OSError, ParseError) as error:
            reason = f"cannot get credentials for the IAM role: {_sts_reason(error)}"
            raise NoCredentials(reason) from None


def _sts_reason(error: Exception) -> str:
    status = _STATUS.search(str(error))
    if status:
        return f"the credentials endpoint returned status {status[1]}"
    if isinstance(error, exceptions.MaxRetryError) and isinstance(
        error.reason, (exceptions.NameResolutionError, exceptions.ResponseError)
    ):
        return _broken(error.reason)
    if isinstance(error, HTTPError):
        return "the credentials endpoint cannot be reached"
    if isinstance(error, OSError) or str(error).startswith("error in reading file"):
        return "the token file cannot be read"
    is_malformed = isinstance(error, (json.JSONDecodeError, KeyError, ParseError, UnicodeError))
    if is_malformed or str(error).startswith("XML element"):
        return "the response contains no credentials"
    return f"{type(error).__name__}"


# --- Errors ----------------------------------------------------------------------------------

_TEXTS = {
    "NoSuchBucket": "the bucket does not exist; create it, or use another one",
    "NoSuchKey": "the object does not exist",
    "InvalidAccessKeyId": "the store does not recognize AWS_ACCESS_KEY_ID",
    "SignatureDoesNotMatch": "AWS_SECRET_ACCESS_KEY does not match AWS_ACCESS_KEY_ID",
    "ExpiredToken": "the credentials have expired (AWS_SESSION_TOKEN)",
    "InvalidToken": "the store rejected AWS_SESSION_TOKEN",
    "InvalidClientTokenId": "the store does not recognize the credentials",
    "RequestTimeTooSkewed": "this machine's clock differs too much from the store's",
    "AuthorizationHeaderMalformed": "the bucket is in another region: set AWS_REGION",
    "PermanentRedirect": "the bucket is in another region: set AWS_REGION",
    "XMinioStorageFull": "the store is full",
}
_BROKEN: tuple[tuple[type[Exception], str], ...] = (
    (exceptions.ProxyError, "the proxy is unreachable or rejected the request (see NO_PROXY)"),
    (exceptions.LocationValueError, "HTTPS_PROXY or HTTP_PROXY is not an http(s):// URL"),
    (exceptions.ConnectTimeoutError, "the connection timed out"),
    (exceptions.NewConnectionError, "the connection failed"),
    (exceptions.ReadTimeoutError, "the response timed out"),
)
_MESSAGE_MAX = 200
_NO_STORE = "the server there is not an object store (S3_ENDPOINT)"


class ObjectStoreError(ToolError):
    """An object store error. ``store_code`` is the S3 error code, or "" if there is none."""

    def __init__(self, text: str, code: str = "") -> None:
        super().__init__(text)
        self.store_code = code


class ObjectMissing(ObjectStoreError, FileMissing):
    pass


class Unconfirmed(Exception):
    """The response to an upload reports no error, but has no ETag either."""


def _s3_reason(error: S3Error, permission: str) -> str:
    code = error.code or "no code"
    if code == "AccessDenied":
        return f"access denied; the credentials need {permission}"
    known = _TEXTS.get(code)
    return known or f"{code}: {(error.message or 'no message')[:_MESSAGE_MAX]}"


def _reason(error: Exception) -> str:
    """Describe an error without quoting the request, which may contain a token."""
    if isinstance(error, NoCredentials):
        return str(error)
    if isinstance(error, Unconfirmed):
        return "the response does not confirm that the object was stored"
    if isinstance(error, InvalidResponseError):
        return _NO_STORE
    if isinstance(error, ServerError):
        return f"the store failed with status {error.status_code}"
    if isinstance(error, exceptions.MaxRetryError):
        return f"{_broken(error.reason)}, after several retries"
    # minio raises ParseError or ValueError for a response that is not the XML that it expects.
    return _broken(error) if isinstance(error, (HTTPError, MinioException)) else _NO_STORE


def _broken(error: Exception | None) -> str:
    if isinstance(error, exceptions.NameResolutionError):
        return str(error.__cause__)
    if isinstance(error, exceptions.NewConnectionError) and isinstance(error.__cause__, OSError):
        return error.__cause__.strerror or "the connection failed"
    if isinstance(error, (exceptions.SSLError, SSLError)):
        return f"TLS failed: {str(error)[:_MESSAGE_MAX]}"
    if isinstance(error, exceptions.ProxyError) and isinstance(
        error.original_error, exceptions.NameResolutionError
    ):
        return f"the proxy is unreachable: {_broken(error.original_error)}"
    if isinstance(error, exceptions.ResponseError):
        return str(error)
    known = (text for kind, text in _BROKEN if isinstance(error, kind))
    return next(known, "the connection was lost")


# --- The client ------------------------------------------------------------------------------

PART_BYTES = 8 << 20
"""The size of an upload part, which is held in memory. S3's 10,000 parts allow 78 GiB."""
CHUNK_BYTES = 1 << 20

_CONNECT_S = 10.0
_SILENCE_S = 30.0
"""The read timeout per attempt. A node aborts a backup download that is idle for a minute."""
_ATTEMPTS = 5
_RETRIES = Retry(
    total=_ATTEMPTS - 1,
    backoff_factor=0.5,
    status_forcelist=[408, 429, 500, 502, 503, 504],
    allowed_methods=None,  # Also POST, which starts and completes an upload, and asks STS.
)
_TRANSIENT = ("InternalError", "RequestTimeout", "ServiceUnavailable", "SlowDown")
_RESUMES = 4
"""How often a download is continued after its connection broke."""


class Reading(Protocol):
    """A stream that :meth:`Bucket.put` can upload."""

    def read(self, size_bytes: int, /) -> bytes:
        """Read ``size_bytes`` bytes, or fewer at the end. An exception aborts the upload."""


class Bucket:
    """A client for the objects under one path of a bucket."""

    def __init__(self, environ: Mapping[str, str], location: S3Location) -> None:
        """Read the settings from ``environ``. Raises ValueError."""
        access = access_of(environ)
        check_bucket_name(location.bucket)
        self._location = location
        self._endpoint = access.endpoint
        self._client = _client(access, environ)

    def names(self, prefix: str, after: str = "") -> list[str]:
        """List the objects whose names start with ``prefix`` and sort after ``after``.

        Names are relative to the path.
        """
        full, start = self._location.within(prefix), self._location.within(after) if after else None
        with self._translate_errors("list", "", "s3:ListBucket"):
            objects = self._client.list_objects(
                bucket_name=self._location.bucket, prefix=full, start_after=start
            )
            found = [object_.object_name or "" for object_ in objects]
        return [name.removeprefix(self._location.within("")) for name in found]

    def put(self, name: str, reading: Reading) -> str:
        """Upload a stream and return its ETag, or "" if KMS encryption makes that no checksum."""
        with self._translate_errors("store", name, "s3:PutObject"):
            result = self._client.put_object(
                bucket_name=self._location.bucket,
                object_name=self._location.within(name),
                data=cast("BinaryIO", reading),  # minio calls only read()
                length=-1,
                part_size=PART_BYTES,
                num_parallel_uploads=1,
            )
            if not result.etag:
                raise Unconfirmed
        encryption = result.http_headers.get("x-amz-server-side-encryption", "")
        return "" if encryption.startswith("aws:kms") else result.etag

    def size_bytes(self, name: str) -> int | None:
        """Return an object's size, or None if it does not exist."""
        try:
            with self._translate_errors("stat", name, "s3:GetObject"):
                found = self._client.stat_object(
                    bucket_name=self._location.bucket, object_name=self._location.within(name)
                )
        except ObjectMissing:
            return None
        return found.size

    def read(self, name: str) -> Iterator[bytes]:
        """Download an object in chunks. If the connection breaks, continue where it did."""
        bucket, key, done_bytes = self._location.bucket, self._location.within(name), 0
        with self._translate_errors("read", name, "s3:GetObject"):
            for attempt in range(_RESUMES + 1):
                response = self._client.get_object(
                    bucket_name=bucket, object_name=key, offset=done_bytes
                )
                offset = done_bytes if response.status == 206 else 0  # A store may ignore Range.
                try:
                    for chunk in response.stream(CHUNK_BYTES):
                        new = chunk[done_bytes - offset :]
                        offset += len(chunk)
                        done_bytes += len(new)
                        if new:
                            yield new
                except HTTPError:
                    if attempt == _RESUMES:
                        raise
                    time.sleep(_RETRIES.backoff_factor * attempt)  # noqa: TID251 - a backoff
                else:
                    return
                finally:
                    response.close()

    def remove(self, name: str) -> None:
        with self._translate_errors("remove", name, "s3:DeleteObject"):
            self._client.remove_object(
                bucket_name=self._location.bucket, object_name=self._location.within(name)
            )

    def shown(self, name: str = "") -> str:
        """Return the s3:// URL of an object, for display."""
        return f"{self._location}/{name}".removesuffix("/")

    @contextmanager
    def _translate_errors(self, action: str, name: str, permission: str) -> Iterator[None]:
        """Convert minio errors to :class:`ObjectStoreError`. ``action`` needs ``permission``."""
        what = f"cannot {action} {self.shown(name)} at {self._endpoint}"
        try:
            yield
        except S3Error as error:
            reason = _s3_reason(error, permission)
            kind = ObjectMissing if error.code == "NoSuchKey" else ObjectStoreError
            raise kind(f"{what}: {reason}", error.code or "") from None
        except (
            *(MinioException, HTTPError, NoCredentials, Unconfirmed),
            *(ParseError, ValueError),
        ) as error:
            raise ObjectStoreError(f"{what}: {_reason(error)}") from None


class _ProxyAwarePools(PoolManager):
    """Chooses the proxy for each request, because buckets and STS have their own host names."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self._through = cache(partial(_proxy_pools, options=options))

    def urlopen(self, method: str, url: str, redirect: bool = True, **kw: Any) -> BaseHTTPResponse:  # type: ignore[override]  # as in PoolManager
        send = self._through(proxy).urlopen if (proxy := proxy_for(url)) else super().urlopen
        request = partial(send, method, url, redirect, **kw)
        is_completion = method == "POST" and "?uploadId=" in url
        return _complete_upload(request) if is_completion else request()


def _complete_upload(request: Callable[[], BaseHTTPResponse]) -> BaseHTTPResponse:
    """Send CompleteMultipartUpload, and raise if status 200 does not come with an object.

    S3 sends that status before it assembles the object, and reports a failure in the body, which
    minio takes for a success. An exception makes minio abort the upload.
    """
    attempts = 0
    while True:
        response, attempts = request(), attempts + 1
        if response.status != 200:
            return response
        body = fromstring(response.data)  # noqa: S314  # minio parses it with the same parser
        if findtext(body, "ETag"):
            return response
        if not (code := findtext(body, "Code")):
            raise Unconfirmed
        if code not in _TRANSIENT or attempts == _ATTEMPTS:
            raise S3Error.fromxml(response)
        time.sleep(_RETRIES.backoff_factor * attempts)  # noqa: TID251 - a backoff


def _proxy_pools(proxy: str, options: dict[str, Any]) -> ProxyManager:
    headers = make_headers(proxy_basic_auth=unquote(parse_url(proxy).auth or "") or None)
    return ProxyManager(proxy, proxy_headers=headers, **options)


def _client(access: Access, environ: Mapping[str, str]) -> Minio:
    context = create_urllib3_context()
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # It would reject common private CAs
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # An intermediate CA is enough.
    http = _ProxyAwarePools(
        ssl_context=context,
        timeout=Timeout(connect=_CONNECT_S, read=_SILENCE_S),
        ca_certs=os.environ.get("SSL_CERT_FILE") or certifi.where(),
        retries=_RETRIES,
        maxsize=8,  # connections for the threads of a continuous backup or its restore
    )
    # A container's credentials endpoint is local, so only STS is reached through a proxy.
    uses_sts = os.environ.get("AWS_WEB_IDENTITY_TOKEN_FILE")
    pools = http if uses_sts else PoolManager(**http.connection_pool_kw)
    role = RoleCredentials(custom_endpoint=access.sts_endpoint or None, http_client=pools)
    provider = KeyCredentials(environ) if access.keys else role
    secure, region = access.is_secure, access.region or None
    return Minio(
        endpoint=access.host, secure=secure, region=region, http_client=http, credentials=provider
    )
