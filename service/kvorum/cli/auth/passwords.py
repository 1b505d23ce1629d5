"""The passwords that `login`, `auth enable`, `user add` and `user passwd` ask for.

They come from a prompt, or else from the lines of standard input. In ``bash <<EOF`` and
``while read``, standard input is also the script or its data, and the command consumes it.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from io import BufferedIOBase
from typing import cast

from kvorum.cli.credentials import (
    Connection,
    first_line,
    password_file_of,
    password_of,
    prompt_password,
)
from kvorum.cli.declarations import ClientArguments
from kvorum.cli.output import json_line
from kvorum.cli.stdio import Console
from kvorum.util.reporting import InvalidOption

_FURTHER_LINES = (
    "the password was read from standard input, which has further lines; they are discarded. If "
    "they are the rest of a script or a loop's input, give this command its own input, as in "
    "`< password.txt`"
)


class Passwords:
    """The source of one command's passwords."""

    def __init__(self, connection: Connection, console: Console) -> None:
        self._connection = connection
        self._stdin = console.stdin
        self._rest = b""  # What has arrived on standard input after the last password.

    @property
    def has_further_lines(self) -> bool:
        """Whether more text arrived with the last password. Later text is never waited for."""
        return bool(self._rest.strip())

    def for_login(self, user: str) -> str:
        """Read a password from the password file, from redirected standard input, or a prompt."""
        if password_file_of(user, self._connection) or self._stdin.isatty():
            return password_of(user, self._connection)
        return self._line() or password_of(user, self._connection)

    def current(self, user: str) -> str:
        """Read an existing user's password from the password file, a prompt or standard input."""
        if not self._connection.user and (file := password_file_of(user, self._connection)):
            return first_line(file)
        if self._stdin.isatty():
            return prompt_password(f"Password for {user}: ")
        return self._required_line()

    def new(self, user: str, advice: str = "") -> str:
        """Prompt twice for a new password, or read it from stdin if that is not a terminal.

        ``advice`` is appended to the error message if stdin has no password.
        """
        if not self._stdin.isatty():
            return self._required_line(advice)
        password = prompt_password(f"New password for {user}: ")
        if prompt_password("Repeat the password: ") != password:
            raise InvalidOption("the passwords do not match; nothing was changed")
        return password

    def _required_line(self, advice: str = "") -> str:
        if not (password := self._line()):
            raise InvalidOption(f"no password on standard input{advice}; nothing was changed")
        return password

    def _line(self) -> str:
        """Read a line of stdin, decoded like a password file so that one file serves for both."""
        stream = cast("BufferedIOBase", self._stdin.buffer)
        parts = [self._rest]
        while b"\n" not in parts[-1] and (part := stream.read1()):
            parts.append(part)
        line, _, rest = b"".join(parts).partition(b"\n")
        try:
            password = line.decode("utf-8-sig").rstrip("\r")
        except UnicodeDecodeError as error:
            raise InvalidOption("the password is not UTF-8; nothing was changed") from error
        self._rest = rest
        return password


@contextmanager
def reading_passwords(arguments: ClientArguments, console: Console) -> Iterator[Passwords]:
    """Provide the passwords for a block that uses them, and then warn of discarded input.

    With ``-o json``, an error must be alone on stderr, so only a success gets the warning.
    """
    passwords, as_json = Passwords(arguments.connection, console), arguments.output == "json"
    try:
        yield passwords
    finally:
        if passwords.has_further_lines and not as_json:
            console.warn(f"warning: {_FURTHER_LINES}")
    if passwords.has_further_lines and as_json and not console.shares_json(arguments.output):
        console.warn(json_line({"warning": _FURTHER_LINES}))
