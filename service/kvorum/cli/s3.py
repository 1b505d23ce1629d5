"""A small S3 client on top of minio: put, read, list and delete objects under one path.

All errors are raised as :class:`ObjectStoreError`, whose messages never contain secrets. An object
appears only when its upload is complete, and failed uploads are aborted.
"""

import json
import os
import re
import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from ssl import SSLError
from typing import BinaryIO, Protocol, cast
from xml.etree.ElementTree import ParseError

import certifi
from minio import Minio
from minio.credentials.credentials import Credentials
from minio.credentials.providers import IamAwsProvider, Provider, StaticProvider
from minio.error import InvalidResponseError, MinioException, S3Error, ServerError
from urllib3 import PoolManager, Timeout, exceptions
from urllib3.exceptions import HTTPError
from urllib3.util import Retry
from urllib3.util.ssl_ import create_urllib3_context

from kvorum.cli.backup_location import Access, S3Location
from kvorum.cli.console import Exit
from kvorum.cli.errors import CommandFailed

# --- IAM role credentials --------------------------------------------------------------------
#
# minio fetches and renews the credentials of a Kubernetes service account (web identity) or a
# container. Its errors quote requests, including tokens, so they are never passed on.

_STATUS = re.compile(r"HTTP status code (\d{3})")


class NoCredentials(Exception):
    """The role's credentials could not be fetched. The message contains no secrets."""


class RoleCredentials(Provider):
    """A provider that uses AWS_WEB_IDENTITY_TOKEN_FILE or AWS_CONTAINER_CREDENTIALS_*."""

    def __init__(self, sts_endpoint: str, http: PoolManager) -> None:
        self._role = IamAwsProvider(custom_endpoint=sts_endpoint or None, http_client=http)

    def retrieve(self) -> Credentials:
        """Return the role's credentials. Raises :class:`NoCredentials`."""
        try:
            return self._role.retrieve()
        except (HTTPError, ValueError, KeyError, OSError, ParseError) as error:
            raise NoCredentials(_sts_reason(error)) from None


def _sts_reason(error: Exception) -> str:
    status = _STATUS.search(str(error))
    if status:
        return f"the credentials endpoint returned status {status[1]}"
    if isinstance(error, HTTPError):
        return "the credentials endpoint cannot be reached"
    if isinstance(error, OSError) or str(error).startswith("error in reading file"):
        return "the token file cannot be read"
    if isinstance(error, (json.JSONDecodeError, KeyError, ParseError)):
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
    (exceptions.NameResolutionError, "the host name in S3_ENDPOINT cannot be resolved"),
    (exceptions.ConnectTimeoutError, "the connection timed out"),
    (exceptions.NewConnectionError, "the connection failed"),
    (exceptions.ReadTimeoutError, "the response timed out"),
)
_MESSAGE_MAX = 200


class ObjectStoreError(CommandFailed):
    """An object store error. ``store_code`` is the S3 error code, or "" if there is none."""

    def __init__(self, text: str, code: str = "") -> None:
        super().__init__(Exit.FAILED, text)
        self.store_code = code


def _s3_reason(error: S3Error, permission: str) -> str:
    code = error.code or "no code"
    if code == "AccessDenied":
        return f"access denied; the credentials need {permission}"
    known = _TEXTS.get(code)
    return known or f"{code}: {(error.message or 'no message')[:_MESSAGE_MAX]}"


def _reason(error: MinioException | HTTPError | NoCredentials) -> str:
    """Describe an error without quoting the request, which may contain a token."""
    if isinstance(error, NoCredentials):
        return f"cannot get credentials for the IAM role: {error}"
    if isinstance(error, InvalidResponseError):
        return "the server there is not an object store (S3_ENDPOINT)"
    if isinstance(error, ServerError):
        return f"the store failed with status {error.status_code}"
    if isinstance(error, exceptions.MaxRetryError):
        return f"{_broken(error.reason)}, after several retries"
    return _broken(error)


def _broken(error: Exception | None) -> str:
    if isinstance(error, exceptions.NewConnectionError) and isinstance(error.__cause__, OSError):
        return error.__cause__.strerror or "the connection failed"
    if isinstance(error, (exceptions.SSLError, SSLError)):
        return f"TLS failed: {str(error)[:_MESSAGE_MAX]}"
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
_RETRIES = Retry(total=4, backoff_factor=0.5, status_forcelist=[500, 502, 503, 504])


class Reading(Protocol):
    """A stream that :meth:`Bucket.put` can upload."""

    def read(self, size_bytes: int, /) -> bytes:
        """Read ``size_bytes`` bytes, or fewer at the end. An exception aborts the upload."""


class Bucket:
    """A client for the objects under one path of a bucket."""

    def __init__(self, access: Access, location: S3Location) -> None:
        self._location = location
        self._endpoint = access.endpoint
        self._client = _client(access)

    def names(self, prefix: str) -> list[str]:
        """List the objects whose names start with ``prefix``, relative to the path."""
        full = self._location.within(prefix)
        with self._translate_errors("list", "", "s3:ListBucket"):
            objects = self._client.list_objects(self._location.bucket, full)
            found = [object_.object_name or "" for object_ in objects]
        return [name.removeprefix(self._location.within("")) for name in found]

    def put(self, name: str, reading: Reading) -> str:
        """Upload a stream and return its ETag, or "" if KMS encryption makes that no checksum."""
        with self._translate_errors("store", name, "s3:PutObject"):
            result = self._client.put_object(
                self._location.bucket,
                self._location.within(name),
                cast("BinaryIO", reading),  # minio calls only read()
                -1,
                part_size=PART_BYTES,
                num_parallel_uploads=1,
            )
        encryption = result.http_headers.get("x-amz-server-side-encryption", "")
        return "" if encryption.startswith("aws:kms") else result.etag or ""

    def size_bytes(self, name: str) -> int | None:
        """Return an object's size, or None if it does not exist."""
        try:
            with self._translate_errors("stat", name, "s3:GetObject"):
                found = self._client.stat_object(self._location.bucket, self._location.within(name))
        except ObjectStoreError as error:
            if error.store_code == "NoSuchKey":
                return None
            raise
        return found.size

    def read(self, name: str) -> Iterator[bytes]:
        """Download an object in chunks."""
        with self._translate_errors("read", name, "s3:GetObject"):
            response = self._client.get_object(self._location.bucket, self._location.within(name))
            try:
                yield from response.stream(CHUNK_BYTES)
            finally:
                response.close()

    def remove(self, name: str) -> None:
        with self._translate_errors("remove", name, "s3:DeleteObject"):
            self._client.remove_object(self._location.bucket, self._location.within(name))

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
            raise ObjectStoreError(f"{what}: {reason}", error.code or "") from None
        except (MinioException, HTTPError, NoCredentials) as error:
            raise ObjectStoreError(f"{what}: {_reason(error)}") from None


def _client(access: Access) -> Minio:
    context = create_urllib3_context()
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # Python 3.13 would reject common private CAs
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # An intermediate CA is enough.
    http = PoolManager(
        ssl_context=context,
        timeout=Timeout(connect=_CONNECT_S, read=_SILENCE_S),
        ca_certs=os.environ.get("SSL_CERT_FILE") or certifi.where(),
        retries=_RETRIES,
        maxsize=8,  # connections for the threads of a continuous backup or its restore
    )
    provider: Provider
    if keys := access.keys:
        provider = StaticProvider(keys.access_key, keys.secret_key, keys.session_token or None)
    else:
        provider = RoleCredentials(access.sts_endpoint, http)
    secure, region = access.is_secure, access.region or None
    return Minio(access.host, secure=secure, region=region, http_client=http, credentials=provider)
