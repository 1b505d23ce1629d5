"""Verification of OIDC tokens, such as Kubernetes service-account tokens.

A token is verified locally with the issuer's public keys, so a request never depends on the issuer
once the node has the key. ``IssuerKeys.run`` is the only code that contacts the issuer: every
``REFRESH_S``, and sooner if a token names an unknown key, but always with a pause of ``PAUSE_S``.
The keys stay in use until a fetch succeeds, and a copy in the data directory survives a restart.

On EKS, the API server names a public issuer, and its own key set may lack the signing keys. The
node's own token reveals that, and the node then also fetches the keys that the issuer publishes.
"""

import asyncio
import logging
import ssl
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, NamedTuple

import httpcore  # noqa: F401  # httpx would import it lazily and block the loop
import httpx
import jwt
import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import Rejected, Unauthenticated
from kvorum.net.proxies import proxy_for
from kvorum.settings import Settings
from kvorum.storage.fs import OsFileSystem, write_file
from kvorum.storage.layout import OIDC_KEYS

_log = logging.getLogger("kvorum.node")

# --- Fetching the keys ----------------------------------------------------------------------------

FETCH_TIMEOUT_S: Final = 10.0
DOCUMENT_BYTES_MAX: Final = 1 << 20


class KeySet(Struct, frozen=True):
    """The issuer's name, as in a token's ``iss`` claim, and its keys (RFC 7517)."""

    issuer: str
    keys: list[dict[str, Any]]
    published: tuple[dict[str, Any], ...] | None = ()
    """Further keys from the issuer's own URL, or None if they could not be fetched."""


class _Discovery(Struct):
    issuer: str
    jwks_uri: str


class _Jwks(Struct):
    keys: list[dict[str, Any]]


class FetchFailed(Exception):
    """The issuer's keys could not be fetched. The message says why."""


class Issuer(Struct, frozen=True):
    """Where the keys come from. The fields are the OIDC_ settings."""

    name: str
    discovery_url: str = ""
    jwks_url: str = ""
    ca_file: Path | None = None
    token_file: Path | None = None

    async def fetch(self) -> KeySet:
        """Download the keys, or raise ``FetchFailed``. Rereads the files, which rotate."""
        try:
            context, token = await asyncio.to_thread(self._read_files)
        except (OSError, ValueError) as error:
            raise FetchFailed(f"cannot read OIDC_CA_FILE or OIDC_TOKEN_FILE: {error}") from error
        name, url, bearer = self.name, self.jwks_url, token
        if not (name and url):
            found = await _get(self._discovery_url, context, token, _Discovery)
            if name not in ("", found.issuer):
                raise FetchFailed(f"the issuer calls itself {found.issuer!r}, not {name!r}")
            name, url = found.issuer, url or found.jwks_uri
            # The bearer token goes only to a server that the operator has named.
            if not self.jwks_url and url.split("/")[:3] != self._discovery_url.split("/")[:3]:
                bearer = ""
        keys = KeySet(name, (await _get(url, context, bearer, _Jwks)).keys)
        is_api_server = token and self.jwks_url and not self.name
        return await _with_published_keys(keys, token) if is_api_server else keys

    @property
    def _discovery_url(self) -> str:
        return self.discovery_url or f"{self.name.rstrip('/')}/.well-known/openid-configuration"

    def _read_files(self) -> tuple[ssl.SSLContext, str]:
        if self.ca_file is None:
            context = httpx.create_ssl_context()
        else:  # Python's default context rejects the CAs of many Kubernetes clusters.
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.load_verify_locations(self.ca_file)
        if self.token_file is None:
            return context, ""
        token = self.token_file.read_text(encoding="utf-8-sig").strip()
        if not (token and token.isascii() and token.isprintable()):  # or an error would show it
            raise ValueError(f"{self.token_file} must contain one token")
        return context, token


async def _with_published_keys(found: KeySet, own_token: str) -> KeySet:
    """Add the keys at the issuer's public URL, unless one in ``found`` signed ``own_token``."""
    own_key_id = None
    with suppress(jwt.PyJWTError):  # An opaque token shows nothing either way.
        own_key_id = jwt.get_unverified_header(own_token).get("kid")
    if own_key_id and any(key.get("kid") == own_key_id for key in found.keys):
        return found
    try:
        return replace(found, published=tuple((await Issuer(found.issuer).fetch()).keys))
    except FetchFailed as error:
        if own_key_id:
            raise FetchFailed(f"OIDC_JWKS_URL lacks the signing key, and {error}") from error
        return replace(found, published=None)


async def _get[Document: (_Discovery, _Jwks)](
    url: str, context: ssl.SSLContext, bearer: str, kind: type[Document]
) -> Document:
    """Download a JSON document over HTTPS, without following redirects."""
    if not url.startswith("https://"):
        raise FetchFailed(f"{url} is not an https:// URL")
    body, headers = bytearray(), {"authorization": f"Bearer {bearer}"} if bearer else {}
    try:
        async with (
            httpx.AsyncClient(verify=context, proxy=proxy_for(url), trust_env=False) as client,
            asyncio.timeout(FETCH_TIMEOUT_S),
            client.stream("GET", url, headers=headers, timeout=FETCH_TIMEOUT_S) as response,
        ):
            if response.status_code != httpx.codes.OK:
                raise FetchFailed(f"{url} responded with {response.status_code}")
            async for part in response.aiter_bytes():
                body += part
                if len(body) > DOCUMENT_BYTES_MAX:
                    raise FetchFailed(f"{url} sent more than {DOCUMENT_BYTES_MAX} bytes")
        return msgspec.json.decode(body, type=kind)
    except (httpx.HTTPError, httpx.InvalidURL, OSError, ValueError, RecursionError) as error:
        raise FetchFailed(f"{url}: {str(error) or type(error).__name__}") from error


# --- Caching the keys -----------------------------------------------------------------------------

_RSA_ALGORITHMS: Final = ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512")
ALGORITHMS: Final = (*_RSA_ALGORITHMS, "ES256", "ES384", "ES512", "EdDSA")
"""The accepted signature algorithms. All are asymmetric."""
REFRESH_S: Final = 300.0
RETRY_S: Final = 10.0
PAUSE_S: Final = 2.0
WAIT_S: Final = 3.0
"""How long a request with an unknown key waits for the next fetch."""


class _Key(NamedTuple):
    id: str
    public: Any
    algorithms: tuple[str, ...]

    def bound_to(self, algorithm: Any) -> jwt.Key:
        """Return the key for the algorithm that a token names, if the issuer allows that one."""
        if algorithm not in self.algorithms:
            raise jwt.InvalidAlgorithmError("its key does not allow its alg value")
        return jwt.Key.load(self.public, algorithm)


class _Saved(Struct):
    source: str
    found: KeySet


class IssuerKeys:
    """The issuer's current keys.

    ``file`` keeps them across restarts. It is ignored if it was written for another ``source``.
    """

    def __init__(self, fetch: Callable[[], Awaitable[KeySet]], file: Path, source: str) -> None:
        self._fetch = fetch
        self._file = file
        self._source = source
        self.issuer = ""
        self.by_id: dict[str, _Key] = {}
        self._saved: KeySet | None = None
        self._failure = ""  # why the last fetch failed, if it did
        self._is_wanted = asyncio.Event()
        self._fetched = asyncio.Event()  # set and replaced after each fetch
        self._load()

    async def find(self, key_id: str) -> _Key:
        """Return a key, asking the issuer if it is unknown.

        Raises ``Unauthenticated`` if the issuer has no such key, and ``Rejected`` if it cannot be
        asked, so that the client tries another node.
        """
        fetched = self._fetched
        if key_id not in self.by_id:
            self._is_wanted.set()
            if not self._failure:
                with suppress(TimeoutError):
                    async with asyncio.timeout(WAIT_S):
                        await fetched.wait()
        if key_id in self.by_id:
            return self.by_id[key_id]
        if self._failure or not fetched.is_set():
            raise Rejected(
                "this node does not know the key that signed the OIDC token, and cannot fetch the "
                "issuer's keys now; retry, or see the node's log"
            )
        raise Unauthenticated("the OIDC token was not signed with one of the issuer's keys")

    async def run(self) -> None:
        """Keep the keys current, until cancelled."""
        while True:
            await self._refresh()
            self._is_wanted.clear()
            self._fetched.set()
            self._fetched = asyncio.Event()
            await asyncio.sleep(PAUSE_S)
            with suppress(TimeoutError):
                async with asyncio.timeout(RETRY_S if self._failure else REFRESH_S):
                    await self._is_wanted.wait()

    async def _refresh(self) -> None:
        try:
            found = await self._fetch()
            if found.published is None and self._saved and self._saved.issuer == found.issuer:
                found = replace(found, published=self._saved.published)
            self._use(found)
        except Exception as error:  # noqa: BLE001 - no response or proxy setting may stop the node
            failure = str(error) if isinstance(error, FetchFailed) else repr(error)
            if failure != self._failure:
                _log.warning(
                    "cannot fetch the OIDC issuer's keys, so only known keys are accepted: %s",
                    failure,
                    extra={"keys": sorted(filter(None, self.by_id))},
                )
            self._failure = failure
            return
        if self._failure or found != self._saved:
            extra = {"issuer": found.issuer, "keys": sorted(filter(None, self.by_id))}
            _log.info("fetched the OIDC issuer's keys", extra=extra)
        self._failure = ""
        if found != self._saved:
            await self._save(found)

    def _use(self, found: KeySet) -> None:
        """Replace the keys. Raise ``FetchFailed`` if none of the new ones is usable."""
        keys = list(filter(None, map(_signing_key, (*found.keys, *(found.published or ())))))
        if not keys:
            raise FetchFailed(f"the issuer has no public key for {', '.join(ALGORITHMS)}")
        self.issuer, self.by_id = found.issuer, {key.id: key for key in keys}
        if len(keys) == 1:  # Tokens then need not name it (OpenID Connect Core, §10.1).
            self.by_id[""] = keys[0]

    def _load(self) -> None:
        try:
            saved = msgspec.json.decode(self._file.read_bytes(), type=_Saved)
            if saved.source == self._source:
                self._use(saved.found)
                self._saved = saved.found
        except FileNotFoundError:
            return
        except (OSError, ValueError, FetchFailed) as error:
            _log.warning("ignoring the saved OIDC keys in %s: %s", self._file, error)

    async def _save(self, found: KeySet) -> None:
        content = msgspec.json.encode(_Saved(self._source, found))
        try:
            await asyncio.to_thread(write_file, OsFileSystem(), self._file, content)
        except OSError as error:  # the next refresh tries again
            _log.warning("cannot save the OIDC keys in %s: %s", self._file, error)
        else:
            self._saved = found


def _signing_key(member: dict[str, Any]) -> _Key | None:
    """Parse a public signing key. Return None for any other member of a key set (RFC 7517, §5)."""
    if member.get("use", "sig") != "sig" or "d" in member:
        return None
    try:
        key = jwt.PyJWK(member)
    except jwt.PyJWTError, KeyError, TypeError, NotImplementedError:
        return None
    is_any_rsa = key.key_type == "RSA" and not member.get("alg")  # It is optional (§4.4).
    algorithms = _RSA_ALGORITHMS if is_any_rsa else (key.algorithm_name,)
    return _Key(str(key.key_id or ""), key.key, algorithms) if algorithms[0] in ALGORITHMS else None


# --- Verifying tokens -----------------------------------------------------------------------------

CLOCK_SKEW_S: Final = 60
"""How far the clocks of the issuer and this node may differ."""


class VerifiedToken:
    """A token that was valid when it was verified."""

    def __init__(
        self, subject: str, expires_at_s: int, key_id: str, key: _Key, keys: IssuerKeys
    ) -> None:
        self.subject = subject
        self._expires_at_s = expires_at_s
        self._key_id = key_id
        self._key = key
        self._keys = keys

    @property
    def left_s(self) -> float:
        """The time until the token expires, or 0 if the issuer has withdrawn its key."""
        current = self._keys.by_id.get(self._key_id)
        if current is None or current.public != self._key.public:
            return 0.0
        return max(0.0, self._expires_at_s + CLOCK_SKEW_S - time.time())


class OidcVerifier:
    """Verifies the tokens that one issuer has made for one audience."""

    def __init__(self, keys: IssuerKeys, audience: str) -> None:
        self.keys = keys
        self._audience = audience

    async def verify(self, text: bytes) -> VerifiedToken:
        """Check a token's signature and claims. Raises as :meth:`IssuerKeys.find` does."""
        try:
            header = jwt.get_unverified_header(text)
            key_id = header.get("kid", "")
            key = await self.keys.find(key_id)
            claims = jwt.decode(
                text,
                key.bound_to(header.get("alg")),
                key.algorithms,
                {"require": ["exp", "sub"], "enforce_minimum_key_length": True},
                audience=self._audience,
                issuer=self.keys.issuer,
                leeway=CLOCK_SKEW_S,
            )
        except jwt.PyJWTError as error:
            raise Unauthenticated(f"the OIDC token {self._fault(error)}") from error
        return VerifiedToken(claims["sub"], int(claims["exp"]), key_id, key, self.keys)

    def _fault(self, error: jwt.PyJWTError) -> str:
        match error:
            case jwt.ExpiredSignatureError():
                return "has expired; read the token file again, or check the node's clock"
            case jwt.ImmatureSignatureError():
                return "is not valid yet; check the clocks of the node and the issuer"
            case jwt.InvalidAudienceError():
                return f"is for another audience; request one for {self._audience!r}"
            case jwt.InvalidIssuerError():
                return f"is not from the issuer {self.keys.issuer!r}"
        return f"is invalid: {str(error)[:200]}"


def open_verifier(settings: Settings) -> OidcVerifier:
    """Create the verifier of a node. The caller must run its ``keys``."""
    urls = settings.oidc_issuer, settings.oidc_discovery_url, settings.oidc_jwks_url
    issuer = Issuer(*urls, settings.oidc_ca_file, settings.oidc_token_file)
    keys = IssuerKeys(issuer.fetch, settings.data_dir / OIDC_KEYS, " ".join(urls))
    return OidcVerifier(keys, settings.oidc_audience)
