"""Files of certificates: from options and variables, whatever else a command calls a key."""

from pathlib import Path

from kvorum.cli.arguments import parse
from kvorum.cli.session import access_of


def test_a_key_of_the_store_is_no_file(tmp_path: Path) -> None:
    authority = tmp_path / "ca.crt"
    authority.touch()
    environ = {"KVORUM_CACERT": str(authority), "KVORUM_CERT": "a.crt", "KVORUM_KEY": "a.key"}
    arguments = parse(["put", "colour", "green"], environ)
    assert arguments.key == "colour"
    files = {"ca_file": str(authority), "cert_file": "a.crt", "key_file": "a.key"}
    assert access_of(arguments) == files
    given = parse(["--cert", "b.crt", "put", "colour", "green", "--key", "b.key"], environ)
    assert access_of(given) == files | {"cert_file": "b.crt", "key_file": "b.key"}


def test_an_authority_that_is_not_there_is_left_out(tmp_path: Path) -> None:
    """A hook of the chart runs before the first certificate is made."""
    arguments = parse(["get", "colour"], {"KVORUM_CACERT": str(tmp_path / "missing")})
    assert access_of(arguments)["ca_file"] is None
