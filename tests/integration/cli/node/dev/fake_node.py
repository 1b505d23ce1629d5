"""A fake node that logs its start, serves a fixed /cluster/info, and stops on SIGTERM.

Usage: fake_node.py REST_PORT LEADER_ID [SOCKET]

If SOCKET is given, only it serves requests, and the port rejects them as unauthenticated.
"""

import json
import os
import signal
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from socketserver import UnixStreamServer
from threading import Thread

PORT, LEADER = int(sys.argv[1]), sys.argv[2]
DOOR = Path(sys.argv[3]) if len(sys.argv) > 3 else None


class Info(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        body = json.dumps({"isLeader": False, "leaderId": LEADER, "info": {"currentTerm": 4}})
        is_let_in = DOOR is None or isinstance(self.server, UnixStreamServer)
        self.send_response(200 if is_let_in else 401)
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_: object) -> None:
        """Keep the log to what this script prints."""


signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
print(f"pid {os.getpid()} format {os.environ['LOG_FORMAT']}", flush=True)
if DOOR:
    DOOR.parent.mkdir(parents=True, exist_ok=True)
    Thread(target=UnixStreamServer(str(DOOR), Info).serve_forever, daemon=True).start()
HTTPServer(("127.0.0.1", PORT), Info).serve_forever()
