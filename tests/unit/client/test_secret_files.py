"""Token and password files, as editors and shells write them."""

from pathlib import Path

import pytest

from kvorum.cli.arguments import parse
from kvorum.cli.credentials import credentials_of
from kvorum.client.environment import Environment, read_secret, read_token
from kvorum.client.errors import InvalidRequest


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("text", ["abc \r\n", "\tabc", "\n \n abc\xa0\n\n", "abc \na comment\n"])
def test_white_space_around_a_token_is_ignored(tmp_path: Path, text: str, encoding: str) -> None:
    file = tmp_path / "token"
    file.write_bytes(text.encode(encoding))
    of_library = Environment({"KVORUM_TOKEN_FILE": str(file)}).options({})
    of_command = credentials_of(parse(["whoami", "--token-file", str(file)], {}).connection)
    for options in (of_library, of_command):
        assert options["token"] == options["renew_token"]() == "abc"


def test_a_token_file_with_only_white_space_is_empty(tmp_path: Path) -> None:
    (tmp_path / "token").write_text(" \r\n")
    with pytest.raises(InvalidRequest, match="token is empty"):
        read_token(tmp_path / "token")


def test_spaces_are_part_of_a_password(tmp_path: Path) -> None:
    (tmp_path / "password").write_bytes(b" correct horse \r\n")
    assert read_secret(tmp_path / "password") == " correct horse "
