"""The passwords that `login`, `auth enable`, `user add` and `user passwd` ask for.

In ``bash < script``, ``bash <<EOF`` and ``while read``, standard input is the rest of the script or
of its data. So a password comes from standard input only if that is meant for this command: with
--password-stdin, or as a file that nothing has read. Each password consumes one line.
"""

import os
import stat
from codecs import BOM_UTF16_BE, BOM_UTF16_LE
from contextlib import suppress
from typing import TextIO

from kvorum.cli.credentials import first_line, prompt_password
from kvorum.cli.keys.values import read_stdin, text_of
from kvorum.cli.stdio import Console
from kvorum.client.environment import SECRET_FILE_BYTES_MAX
from kvorum.util.reporting import InvalidOption, ToolError
from kvorum.util.sizes import size_text


class PasswordReader:
    """Reads the passwords of one command, from a prompt or from standard input."""

    def __init__(self, console: Console, *, password_stdin: bool) -> None:
        self._console = console
        self._is_chosen = password_stdin
        self._is_terminal = console.stdin.isatty()
        self._is_file = _is_unread_file(console.stdin)
        self._has_read = False
        self._decoded_lines: list[str] = []

    def existing(self, user: str, file: str | None) -> str:
        """Return a user's current password. ``file`` is its password file, if it has one."""
        if file:
            return first_line(file)
        if self._is_terminal:
            return prompt_password(f"Password for {user}: ")
        return self._from_stdin()

    def new(self, user: str) -> str:
        """Return a new password. A terminal prompts for it twice."""
        if self._is_terminal:
            password = prompt_password(f"New password for {user}: ")
            if prompt_password("Repeat the password: ") != password:
                raise InvalidOption("the passwords do not match; nothing was changed")
            return password
        password = self._from_stdin()
        if not self._is_chosen and self._rest().strip():  # It is probably the wrong file.
            raise InvalidOption(
                "the file has further lines after the new password; nothing was changed",
                hint="To use only its first line, add --password-stdin.",
            )
        return password

    def _from_stdin(self) -> str:
        if not (self._is_chosen or self._is_file):
            raise InvalidOption(
                "a password needs a terminal or a file; nothing was changed",
                hint="Add `< FILE`, or --password-stdin to read it from a pipe.",
            )
        if not (password := self._next_line().rstrip("\r\n")):
            two_lines = "With a token or a certificate, give two lines: the current password first."
            raise InvalidOption(
                "no password on standard input; nothing was changed",
                hint=two_lines if self._has_read else "",
            )
        self._has_read = True
        return password

    def _next_line(self) -> str:
        """Read one line without a buffer, which would also take the lines after it."""
        if self._decoded_lines:
            return self._decoded_lines.pop(0)
        buffer = self._console.stdin.buffer
        try:
            line: bytes = getattr(buffer, "raw", buffer).readline(SECRET_FILE_BYTES_MAX + 1)
        except OSError as error:
            raise ToolError(f"standard input cannot be read: {error.strerror or error}") from error
        if len(line) > SECRET_FILE_BYTES_MAX:
            limit = size_text(SECRET_FILE_BYTES_MAX)
            raise InvalidOption(f"the password on standard input exceeds the limit of {limit}")
        if line.startswith((BOM_UTF16_LE, BOM_UTF16_BE)):  # Its lines do not end at that byte.
            line += read_stdin(self._console, SECRET_FILE_BYTES_MAX)
            first, *self._decoded_lines = text_of(line, " of the password").split("\n")
            return first
        return text_of(line, " of the password")

    def _rest(self) -> str:
        unread = read_stdin(self._console, SECRET_FILE_BYTES_MAX)
        return "".join(self._decoded_lines) + unread.decode(errors="replace")


def _is_unread_file(stdin: TextIO) -> bool:
    with suppress(OSError):  # a stream in memory
        number = stdin.fileno()
        return stat.S_ISREG(os.fstat(number).st_mode) and os.lseek(number, 0, os.SEEK_CUR) == 0
    return False
