"""An application that runs in a pod, and writes up to ten keys a second until it is stopped.

It prints the key, revision and time of each acknowledged write. Each request uses a new
connection, so pauses show when the Service is usable.
"""

import http.client
import itertools
import json
import os
import ssl
import sys
import time
from contextlib import closing
from pathlib import Path
from urllib.parse import urlsplit

CONNECT_TIMEOUT_S, TIMEOUT_S = 0.5, 5


def put(key, context):
    """Return the status and the body of the response."""
    url = urlsplit(os.environ["KVORUM_ENDPOINT"])
    token = Path(os.environ["KVORUM_TOKEN_FILE"]).read_text(encoding="utf-8")
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    if url.scheme == "https":
        connection = http.client.HTTPSConnection(
            url.netloc, timeout=CONNECT_TIMEOUT_S, context=context
        )
    else:
        connection = http.client.HTTPConnection(url.netloc, timeout=CONNECT_TIMEOUT_S)
    with closing(connection):
        connection.connect()
        connection.sock.settimeout(TIMEOUT_S)
        connection.request("PUT", f"/key/{key}", json.dumps({"value": key}), headers)
        response = connection.getresponse()
        return response.status, response.read()


def main():
    context = ssl.create_default_context(cafile=os.environ.get("KVORUM_CACERT"))
    for number in itertools.count():
        time.sleep(0.1)  # noqa: TID251 - sets the rate
        key = f"shop/load/{number}"
        try:
            status, body = put(key, context)
        except (OSError, http.client.HTTPException) as error:
            print("failed", key, repr(error), file=sys.stderr, flush=True)
            continue
        if status in (200, 201):
            print("acknowledged", key, json.loads(body)["revision"], time.time(), flush=True)
        else:
            print("failed", key, status, body, file=sys.stderr, flush=True)


if __name__ == "__main__":
    main()
