"""An OIDC issuer for tests: signing keys, and an HTTPS server that acts like Kubernetes'."""

import json
import ssl
import time
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread
from typing import Any

import jwt
from cryptography.hazmat.primitives.asymmetric import ec, rsa

from tests.support.net.certificates import Authority

ISSUER = "https://issuer.invalid"
SUBJECT = "system:serviceaccount:shop:web"
DISCOVERY, JWKS = "/.well-known/openid-configuration", "/openid/v1/jwks"


class SigningKey:
    """A new private key. ``public`` is its JWK."""

    def __init__(self, key_id: str, algorithm: str = "ES256") -> None:
        self._id, self._algorithm = key_id, algorithm
        self._key = (
            rsa.generate_private_key(65537, 2048)
            if algorithm == "RS256"
            else ec.generate_private_key(ec.SECP256R1())
        )
        members = jwt.get_algorithm_by_name(algorithm).to_jwk(self._key.public_key(), as_dict=True)
        self.public: dict[str, Any] = members | {"kid": key_id, "alg": algorithm, "use": "sig"}

    def token(self, lasts_s: float = 3600, algorithm: str = "", **changes: object) -> str:
        """Sign a token like a projected one. A claim that is set to None is left out."""
        claims = {"iss": ISSUER, "sub": SUBJECT, "aud": ["kvorum"], "exp": time.time() + lasts_s}
        claims = {name: value for name, value in (claims | changes).items() if value is not None}
        algorithm = algorithm or self._algorithm
        header = {"kid": self._id} if self._id else {}
        return jwt.encode(claims, jwt.Key.load(self._key, algorithm), algorithm, header)


class IssuerServer(ThreadingHTTPServer):
    """Serves ``documents`` by path. If ``bearer`` is set, requests must send it."""

    def __init__(self, directory: Path) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        authority = Authority(directory, "issuer-ca")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*authority.node("issuer"))
        self.socket = context.wrap_socket(self.socket, server_side=True)
        self.ca = authority.ca
        self.url = f"https://127.0.0.1:{self.server_port}"
        self.bearer = ""
        self.requests: list[tuple[str, str | None]] = []  # the path and Authorization header
        self.documents: dict[str, object] = {
            DISCOVERY: {"issuer": ISSUER, "jwks_uri": f"{self.url}{JWKS}"}
        }

    def publish(self, *keys: SigningKey) -> None:
        self.documents[JWKS] = {"keys": [key.public for key in keys]}


class _Handler(BaseHTTPRequestHandler):
    server: IssuerServer

    def do_GET(self) -> None:
        server, authorization = self.server, self.headers["Authorization"]
        server.requests.append((self.path, authorization))
        if server.bearer and authorization != f"Bearer {server.bearer}":
            self.send_error(403)
        elif self.path not in server.documents:
            self.send_error(503)
        else:
            body = json.dumps(server.documents[self.path]).encode()
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


@contextmanager
def serving_issuer(directory: Path) -> Iterator[IssuerServer]:
    with IssuerServer(directory) as server:
        thread = Thread(target=server.serve_forever, args=(0.02,))
        thread.start()
        try:
            yield server
        finally:
            server.shutdown()
            thread.join()
