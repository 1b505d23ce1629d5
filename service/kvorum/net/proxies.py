"""The proxy for a request to an outside service, from HTTPS_PROXY, NO_PROXY and their relatives.

httpx fails on an IPv6 network in NO_PROXY, and urllib3 reads none of these variables.
"""

import os
from contextlib import suppress
from ipaddress import ip_address, ip_network
from urllib.parse import urlsplit
from urllib.request import getproxies_environment


def proxy_for(url: str) -> str | None:
    """Return the URL of the HTTP proxy for a request to ``url``, or None to connect directly."""
    target, proxies = urlsplit(url), getproxies_environment()
    proxy = proxies.get(target.scheme, proxies.get("all", "")).strip()
    if not proxy or is_exempt(url):
        return None
    if proxy.startswith("socks") and target.scheme not in proxies:
        return None  # SOCKS is not supported, and ALL_PROXY is often meant for other programs.
    return proxy if "://" in proxy else f"http://{proxy}"


def is_exempt(url: str) -> bool:
    """Return whether NO_PROXY covers the host of ``url``. A non-empty no_proxy replaces it."""
    no_proxy = getproxies_environment().get("no", "").strip() or os.environ.get("NO_PROXY", "")
    target = urlsplit(url)
    port = target.port or (443 if target.scheme == "https" else 80)
    entries = no_proxy.lower().replace(",", " ").split()
    return any(_covers(entry, target.hostname or "", port) for entry in entries)


def _covers(entry: str, host: str, port: int) -> bool:
    """Match an entry of NO_PROXY: ``*``, a domain, an address or a network, and maybe a port."""
    names = {entry, entry.removesuffix(f":{port}")}  # An IPv6 address may end like a port.
    for name in (url.split("://")[-1].strip("[]") for url in names):
        with suppress(ValueError):  # One of the two is a host name.
            if ip_address(host) in ip_network(name, strict=False):
                return True
        if name == "*" or f".{host}".endswith("." + name.lstrip("*.")):
            return True
    return False
