"""Controllers for probes, metrics and the pages that browsers load: the console and Swagger UI.

A node serves every asset itself, so the pages work without internet access.
"""

import asyncio
import hashlib
from functools import cache, lru_cache
from gzip import compress
from importlib.util import find_spec
from pathlib import Path
from typing import Annotated, Any

from litestar import Controller, Litestar, MediaType, get
from litestar.params import FromPath
from msgspec import Struct

from kvorum.net.asgi import JSON_TYPE, NO_CACHE, TEXT_TYPE, EncodedResponse, Headers, encode_json
from kvorum.rest.errors import NOT_READY, UNKNOWN_ROUTE, RequestFailed
from kvorum.rest.framework import ANY_QUERY, Request, Response, in_query
from kvorum.rest.middleware import context_of, may_use_cluster
from kvorum.rest.openapi import build_document, errors
from kvorum.rest.probes import OK, START_WAIT_MS_MAX
from kvorum.rest.schemas import Model, doc

Verbose = Annotated[Any, in_query("If present, with any value, also return the Raft state.")]
StartWait = Annotated[
    int,
    in_query(
        "While the node is starting, wait up to this many milliseconds for it to become ready.",
        "startWaitMs",
        ge=0,
        le=START_WAIT_MS_MAX,
    ),
]


class HealthController(Controller):
    tags = ("operations",)
    opt = ANY_QUERY

    @get(
        "/livez",
        operation_id="livez",
        media_type=MediaType.TEXT,
        responses=errors(public=True),
        response_description="The process is alive.",
    )
    async def livez(self) -> Response[str]:
        """Check liveness.

        Succeeds as long as the event loop is running.
        """
        return Response(OK)

    @get(
        "/readyz",
        operation_id="readyz",
        media_type=MediaType.TEXT,
        responses=errors(NOT_READY, public=True),
        response_description="A leader is known, and this node is caught up.",
    )
    async def readyz(
        self, request: Request, verbose: Verbose = None, start_wait_ms: StartWait = 0
    ) -> Response[str]:
        """Check readiness.

        For load balancers and readiness probes: whether this node should receive requests.
        """
        response = await request.backend.probes.readyz(
            has_details=may_use_cluster(request.scope),
            verbose=verbose is not None,
            start_wait_ms=start_wait_ms,
        )
        return Response(response)

    @get(
        "/metrics",
        operation_id="metrics",
        media_type=MediaType.TEXT,
        responses=errors(),
        response_description="The metrics of this node.",
    )
    async def metrics(self, request: Request) -> Response[str]:
        """Get Prometheus metrics.

        Returns OpenMetrics if the Accept header asks for it. A series that names a prefix requires
        permission to read that prefix, or the role `kvorum:monitor`.
        """
        caller = context_of(request.scope).kv if may_use_cluster(request.scope) else None
        return Response(request.backend.probes.metrics(request.header(b"accept"), caller))


class Index(Model, frozen=True):
    """The version of this node, and links to its main routes."""

    name: Annotated[str, doc("Product name.", "kvorum")]
    version: Annotated[str, doc("Version of kvorum.", "0.1.0")]
    links: Annotated[dict[str, str], doc("Paths by name.", {"swagger": "/swagger/index.html"})]


_LINKS = {
    "console": "/console/",
    "swagger": "/swagger/index.html",
    "openapi": "/swagger/openapi.json",
    "clusterStatus": "/cluster/status",
    "clusterInfo": "/cluster/info",
    "clusterLog": "/cluster/log",
    "clusterMembers": "/cluster/members",
    "metrics": "/metrics",
    "livez": "/livez",
    "readyz": "/readyz",
}
_MEDIA_TYPES = {
    ".html": b"text/html; charset=utf-8",
    ".js": b"text/javascript; charset=utf-8",
    ".css": b"text/css; charset=utf-8",
    ".svg": b"image/svg+xml",
    ".png": b"image/png",
    ".json": JSON_TYPE,
    ".txt": TEXT_TYPE,
}


class SiteController(Controller):
    """The index and the static pages. Redirects are relative, since a proxy may add a prefix."""

    opt = ANY_QUERY

    @get("/", operation_id="index", tags=["operations"], responses=errors())
    async def index(self, request: Request) -> Index:
        """Get the version and links."""
        return Index("kvorum", request.options.version, _LINKS)

    @get("/console", include_in_schema=False)
    async def console(self, request: Request) -> Response[bytes]:
        if request.scope["raw_path"].endswith(b"/"):  # The page's links are relative.
            return Response(_console_response(request, "index.html"))
        return _redirect(b"console/")

    @get("/console/{asset:str}", include_in_schema=False)
    async def console_asset(self, request: Request, asset: FromPath[str]) -> Response[bytes]:
        # Compressing the runbooks would block the event loop for too long.
        return Response(await asyncio.to_thread(_console_response, request, asset))

    @get("/swagger", include_in_schema=False)
    async def swagger(self, request: Request) -> Response[bytes]:
        is_directory = request.scope["raw_path"].endswith(b"/")
        return _redirect(b"index.html" if is_directory else b"swagger/index.html")

    @get("/swagger/{asset:str}", include_in_schema=False)
    async def swagger_asset(self, request: Request, asset: FromPath[str]) -> Response[bytes]:
        # Generating the OpenAPI document would block the event loop for too long.
        file = await asyncio.to_thread(_swagger_asset, request.app, asset)
        caching = b"public, max-age=86400" if asset in _SWAGGER_PACKAGE_FILES else NO_CACHE
        return Response(file.response(request, _SWAGGER_HEADERS, caching))


def _redirect(location: bytes) -> Response[bytes]:
    return Response(EncodedResponse(308, b"", headers=((b"location", location),)))


class _Asset(Struct, frozen=True):
    body: bytes
    media_type: bytes
    etag: bytes

    @classmethod
    def of(cls, name: str, body: bytes, *, gzip: bool = False) -> _Asset:
        digest = hashlib.sha256(body).hexdigest()[:32].encode()
        return cls(
            compress(body, mtime=0) if gzip else body,
            _MEDIA_TYPES.get(Path(name).suffix, b"application/octet-stream"),
            b'"%b%b"' % (digest, b"-gzip" if gzip else b""),
        )

    def response(self, request: Request, headers: Headers, caching: bytes) -> EncodedResponse:
        headers = (*headers, (b"etag", self.etag))
        if self.etag in request.header(b"if-none-match"):
            return EncodedResponse(304, b"", headers=headers, cache_control=caching)
        if self.etag.endswith(b'-gzip"'):
            headers = (*headers, (b"content-encoding", b"gzip"))
        return EncodedResponse(200, self.body, self.media_type, headers, caching)


# --- The console -----------------------------------------------------------------------

CONSOLE_FILES = Path(__file__).parent.with_name("console_files")
"""The output of building ``console/``."""
_CONSOLE_HEADERS = (
    (
        b"content-security-policy",  # Forbids other origins, and inserting stored text as HTML.
        (
            b"default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; "
            b"connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
            b"require-trusted-types-for 'script'"
        ),
    ),
    (b"x-content-type-options", b"nosniff"),
    (b"referrer-policy", b"no-referrer"),
    (b"vary", b"accept-encoding"),
)


def _console_response(request: Request, name: str) -> EncodedResponse:
    path = CONSOLE_FILES / name
    if path.parent != CONSOLE_FILES or not path.is_file():
        raise RequestFailed(UNKNOWN_ROUTE, "no such file; the console is at /console/")
    stat, gzip = path.stat(), _accepts_gzip(request.header(b"accept-encoding"))
    asset = _console_asset(path, (stat.st_mtime_ns, stat.st_size), gzip=gzip)
    return asset.response(request, _CONSOLE_HEADERS, NO_CACHE)


@lru_cache(32)
def _console_asset(path: Path, _version: tuple[int, int], *, gzip: bool) -> _Asset:
    """Read and cache a static file of the web console.

    ``_version`` is part of the cache key, so a rebuilt console needs no restart.
    """
    return _Asset.of(path.name, path.read_bytes(), gzip=gzip)


def _accepts_gzip(accept_encoding: bytes) -> bool:
    for coding in accept_encoding.lower().split(b","):
        name, _, weight = coding.replace(b" ", b"").partition(b";q=")
        if name == b"gzip":
            return weight.strip(b"0.") != b"" or not weight
    return False


# --- Swagger UI ------------------------------------------------------------------------

_SWAGGER_PACKAGE_FILES = ("swagger-ui.css", "swagger-ui-bundle.js", "favicon-32x32.png")
_SWAGGER_OWN_FILES = {
    "index.html": b"""<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>kvorum - REST API</title>
<link rel="icon" href="favicon-32x32.png">
<link rel="stylesheet" href="swagger-ui.css">
</head>
<body>
<div id="swagger-ui"></div>
<script src="swagger-ui-bundle.js"></script>
<script src="start.js"></script>
</body>
</html>
""",
    "start.js": b"""// Indent JSON without rounding its numbers.
function indented(text) {
  const exact = (_, value, { source }) => typeof value === "number" ? JSON.rawJSON(source) : value;
  try {
    return JSON.stringify(JSON.parse(text, exact), null, 2);
  } catch {
    return text; // It is not JSON, or the browser lacks JSON.rawJSON.
  }
}

// Swagger UI's own view of a JSON response rounds numbers to 17 digits.
const responseBody = (Original, { React, getComponent }) => (props) => {
  if (!/json/i.test(props.contentType) || typeof props.content !== "string") {
    return React.createElement(Original, props);
  }
  const options = { language: "json", downloadable: true, fileName: "body.json", canCopy: true };
  return React.createElement(
    "div",
    null,
    React.createElement("h5", null, "Response body"),
    React.createElement(getComponent("HighlightCode", true), options, indented(props.content))
  );
};

// Swagger UI encodes a password as Latin-1, so hand it the UTF-8 bytes as characters.
const asBytes = (text = "") => String.fromCharCode(...new TextEncoder().encode(text));
const executeRequest = (original) => (request) => {
  for (const given of Object.values(request.securities?.authorized ?? {})) {
    if (given.schema?.scheme !== "basic") continue;
    const { username, password } = given.value;
    given.value = { username: asBytes(username), password: asBytes(password) };
  }
  return original(request);
};

window.ui = SwaggerUIBundle({
  url: "openapi.json",
  dom_id: "#swagger-ui",
  deepLinking: true,
  displayRequestDuration: true,
  validatorUrl: null,
  plugins: [
    { wrapComponents: { responseBody } },
    { statePlugins: { spec: { wrapActions: { executeRequest } } } }
  ],
  // The document names its server "..", because a proxy may add a path prefix. Show the address.
  responseInterceptor(response) {
    if (response.ok && response.url === new URL("openapi.json", location.href).href) {
      response.body.servers[0].url = new URL("..", location.href).href.slice(0, -1);
      response.text = JSON.stringify(response.body);
    }
    return response;
  }
});
""",
}
_SWAGGER_HEADERS = (
    (
        b"content-security-policy",
        (
            b"default-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; "
            b"base-uri 'none'; frame-ancestors 'none'"
        ),
    ),
    (b"x-content-type-options", b"nosniff"),
)


@cache
def _swagger_asset(app: Litestar, name: str) -> _Asset:
    if name == "openapi.json":
        return _Asset.of(name, encode_json(build_document(app)))
    if name in _SWAGGER_OWN_FILES:
        return _Asset.of(name, _SWAGGER_OWN_FILES[name])
    if name not in _SWAGGER_PACKAGE_FILES:
        raise RequestFailed(UNKNOWN_ROUTE, "no such file; the page is /swagger/index.html")
    spec = find_spec("swagger_ui")  # Importing it would load a template engine.
    if spec is None or not spec.submodule_search_locations:
        raise ModuleNotFoundError("the package swagger-ui-py is missing; reinstall kvorum")
    return _Asset.of(name, Path(spec.submodule_search_locations[0], "static", name).read_bytes())
