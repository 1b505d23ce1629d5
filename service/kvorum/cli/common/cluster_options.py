"""What every command has that asks a running cluster: where it is, how long, in what form.

The same options stand before the command too (``kvorum -o json get x``); what stands after it
wins.
"""

import re
from argparse import ArgumentParser, ArgumentTypeError, _ActionsContainer

from kvorum.client.errors import InvalidRequest
from kvorum.client.retry import parse_endpoints

DEFAULT_ENDPOINT = "http://localhost:8081"
OUTPUTS = ("json", "table", "raw")


_HAS_PORT = re.compile(r"https:.*|.*:\d+")
_UNITS_S = {"ms": 0.001, "s": 1.0, "m": 60.0, "h": 3600.0, "d": 86400.0}


def add_asking_options(
    parser: ArgumentParser, *, default: str | None, timeout: str = "10s"
) -> None:
    """``endpoint`` (a tuple of URLs), ``timeout`` (seconds) and ``output``."""
    asking = parser.add_argument_group("asking a cluster")
    asking.add_argument(
        "--endpoint",
        type=endpoints,
        default=default,
        metavar="URL,…",
        help="REST addresses of nodes, tried in turn (default: KVORUM_ENDPOINT, or else "
        f"{DEFAULT_ENDPOINT})",
    )
    _add_credentials(asking, default)
    asking.add_argument(
        "--timeout",
        type=duration_s,
        default=default,
        metavar="TIME",
        help=f"time limit, retries included: 500ms, 10s, 2m (default: {timeout})",
    )
    asking.add_argument(
        "-o",
        "--output",
        choices=OUTPUTS,
        default=default,
        help="json: for programs; table: for people; raw: only the result itself",
    )


def _add_credentials(asking: _ActionsContainer, default: str | None) -> None:
    """Whom the user trusts, and who that is."""
    asking.add_argument(
        "--cacert",
        default=default,
        metavar="FILE",
        help="certificate authority of https endpoints, as PEM (default: KVORUM_CACERT, "
        "SSL_CERT_FILE, or else the public authorities)",
    )
    asking.add_argument(
        "--cert",
        dest="cert_file",
        default=default,
        metavar="FILE",
        help="a certificate of your own, as PEM (default: KVORUM_CERT)",
    )
    asking.add_argument(
        "--key",
        dest="key_file",  # many commands have a KEY of another kind
        default=default,
        metavar="FILE",
        help="its private key (default: KVORUM_KEY)",
    )
    asking.add_argument(
        "--user",
        dest="as_user",  # commands about users have another one
        default=default,
        metavar="NAME",
        help="who you are; the password is asked for, or read from KVORUM_PASSWORD_FILE (default: "
        "KVORUM_USER, or else that of --cert, or as `kvorum login` left it)",
    )
    asking.add_argument(
        "--token-file",
        default=default,
        metavar="FILE",
        help="a token in place of user and password (default: KVORUM_TOKEN_FILE)",
    )


def add_request_id(parser: ArgumentParser) -> None:
    """For a command that makes one change; ``request_id`` "" lets the client make one up."""
    parser.add_argument(
        "--request-id",
        default="",
        metavar="ID",
        help="repeat a change whose outcome is unknown: with its ID it is made only once",
    )


def endpoints(text: str) -> tuple[str, ...]:
    """URLs separated by commas, as argparse wants them; only those of https may lack a port."""
    try:
        urls = parse_endpoints(text)
    except InvalidRequest as error:
        raise ArgumentTypeError(str(error)) from error
    for url in urls:
        if not _HAS_PORT.fullmatch(url):
            text = url.removeprefix("http://")
            raise ArgumentTypeError(
                f"{text!r} is no URL of a node, such as {DEFAULT_ENDPOINT}: it has no port"
            )
    return urls


def duration_s(text: str) -> float:
    """Seconds of ``500ms``, ``30s``, ``5m``, ``2h``, ``1d``, or of a number of seconds."""
    number = text.rstrip("smhd")
    unit = text[len(number) :] or "s"
    try:
        value = float(number) * _UNITS_S[unit]
    except (KeyError, ValueError):
        value = 0.0
    if not 0 < value < float("inf"):
        raise ArgumentTypeError(f"{text!r} is no time, such as 500ms, 30s, 5m, 2h or 1d")
    return value
