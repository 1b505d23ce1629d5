"""An import is stopped and repeated, while workers finish and delete the first of its jobs."""

import json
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
jobs = [f"{name}/{number}" for number in range(6)]


class Proxy(BaseHTTPRequestHandler):
    """Stops the import at its first request after the third job is stored."""

    def route(self):
        if client.count(prefix=f"{name}/") < 3:
            self.forward()
        else:
            first.terminate()
            first.wait()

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
    file = Path(directory, "jobs.jsonl")
    file.write_text("".join(json.dumps({"key": job, "value": "pending"}) + "\n" for job in jobs))
    command = [sys.executable, "-m", "kvorum.cli.main", "import", file]
    first = subprocess.Popen(
        [*command, "--batch", "1", "--parallel", "1"],
        env=os.environ | {"KVORUM_ENDPOINT": f"http://127.0.0.1:{proxy.server_port}"},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )
    print(first.wait() != 0, client.count(prefix=f"{name}/"))
    client.put(jobs[0], "done")
    client.delete(jobs[1])
    second = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, check=False)
    values = {item.key.removeprefix(name): item.value for item in client.range(prefix=f"{name}/")}
    print(second.returncode, values)
