"""A pipeline replaces a folder through a proxy that has only the routes for keys."""

import os
import subprocess
import sys
from contextlib import closing
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Thread
from urllib.parse import urlsplit

from kvorum.client import Client

name = sys.argv[1]


class Proxy(BaseHTTPRequestHandler):
    def route(self):
        if self.path.startswith(("/key", "/txn", "/batch", "/history", "/verdicts")):
            self.forward()
        else:
            self.send_error(404)

    do_GET = do_POST = do_PUT = do_DELETE = route  # noqa: N815 - the names of http.server

    def forward(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        with closing(HTTPConnection(urlsplit(os.environ["KVORUM_ENDPOINT"]).netloc)) as node:
            node.request(self.command, self.path, body, dict(self.headers))
            response = node.getresponse()
            content = response.read()
        self.send_response_only(response.status)
        for header, value in response.getheaders():
            if header.lower() not in ("transfer-encoding", "content-length"):
                self.send_header(header, value)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, *_arguments):
        pass


proxy = ThreadingHTTPServer(("127.0.0.1", 0), Proxy)
Thread(target=proxy.serve_forever, daemon=True).start()

with Client.from_env() as client, TemporaryDirectory() as directory:
    client.put(f"{name}/old", 1)
    file = Path(directory, "app.json")
    file.write_text('{"port": 8080}')
    options = ["--flatten", "--prefix", f"{name}/", "--replace"]
    done = subprocess.run(
        [sys.executable, "-m", "kvorum.cli.main", "import", file, *options],
        env=os.environ | {"KVORUM_ENDPOINT": f"http://127.0.0.1:{proxy.server_port}"},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        check=False,
    )
    keys = [item.key.removeprefix(name) for item in client.range(prefix=f"{name}/")]
    print(done.returncode, done.stderr == b"", keys)
