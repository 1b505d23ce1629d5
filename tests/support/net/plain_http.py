"""A cheap TLS context for plain HTTP requests: ``httpx.get(url, verify=NO_TLS)``.

By default, httpx loads the system's CA certificates for every client, which takes 30 ms of CPU
time. A readiness poll would then starve the node that it waits for.
"""

import ssl
from typing import Final

NO_TLS: Final = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
"""A TLS context without any trusted CA."""
