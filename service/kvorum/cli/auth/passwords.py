"""The passwords that `login`, `auth enable`, `user add` and `user passwd` ask for.

In ``bash < script``, ``bash <<EOF`` and ``while read``, standard input is the rest of the script or
of its data. So an existing password consumes only its own line. A new one comes from standard input
only if that is meant for this command: with --password-stdin, or as a file that nothing has read.
"""

import os
import stat
from contextlib import suppress
from typing import TextIO

from kvorum.cli.credentials import (
    Connection,
    first_line,
    password_file_of,
    password_of,
    prompt_password,
)
from kvorum.cli.errors import CommandFailed, as_failure
from kvorum.cli.keys.values import read_stdin, text_of
from kvorum.cli.stdio import Console
from kvorum.client.environment import SECRET_FILE_BYTES_MAX
from kvorum.client.errors import NotSignedIn
from kvorum.util.reporting import InvalidOption

_NO_PASSWORD = "no password on standard input; nothing was changed"


def login_password(user: str, connection: Connection, console: Console) -> str:
    """Read a password from the password file, from redirected standard input, or a prompt."""
    if password_file_of(user, connection) or console.stdin.isatty():
        return password_of(user, connection)
    return _next_line(console.stdin) or password_of(user, connection)


def rejected_login(
    error: NotSignedIn, user: str, connection: Connection, console: Console
) -> CommandFailed:
    """Return the error of a login, which says so if it has consumed a line of standard input."""
    failure = as_failure(error)
    if not (password_file_of(user, connection) or console.stdin.isatty()):
        failure.hint = (
            "The password was read from the next line of standard input. In a script that is piped "
            "to a shell, that line was not run: add `< FILE`, or set KVORUM_PASSWORD_FILE."
        )
    return failure


def current_password(user: str, connection: Connection, console: Console) -> str:
    """Read an existing user's password from the password file, a prompt or standard input."""
    if not connection.user and (file := password_file_of(user, connection)):
        return first_line(file)
    if console.stdin.isatty():
        return prompt_password(f"Password for {user}: ")
    if not (password := _next_line(console.stdin)):
        raise InvalidOption(_NO_PASSWORD)
    return password


def check_password_source(console: Console, *, password_stdin: bool) -> None:
    """Reject a standard input that may belong to a script. Call this before reading from it."""
    if not (password_stdin or console.stdin.isatty() or _is_unread_file(console.stdin)):
        raise InvalidOption(
            "a new password needs a terminal or a file; nothing was changed",
            hint="Add `< FILE`, or --password-stdin to read it from a pipe.",
        )


def new_password(user: str, console: Console, *, follows_current: bool = False) -> str:
    """Prompt twice for a new password, or read the only remaining line of standard input."""
    if console.stdin.isatty():
        password = prompt_password(f"New password for {user}: ")
        if prompt_password("Repeat the password: ") != password:
            raise InvalidOption("the passwords do not match; nothing was changed")
        return password
    text = text_of(read_stdin(console, SECRET_FILE_BYTES_MAX), " of the password")
    password, _, rest = text.partition("\n")
    if rest.strip():
        raise InvalidOption(
            "standard input has further lines after the new password; nothing was changed",
            hint="Give the command only the password, for example through `head -n 1`.",
        )
    if not (password := password.rstrip("\r")):
        two_lines = "With a token or a certificate, give two lines: the current password first."
        raise InvalidOption(_NO_PASSWORD, hint=two_lines if follows_current else "")
    return password


def _is_unread_file(stdin: TextIO) -> bool:
    with suppress(OSError):  # a stream in memory
        number = stdin.fileno()
        return stat.S_ISREG(os.fstat(number).st_mode) and os.lseek(number, 0, os.SEEK_CUR) == 0
    return False


def _next_line(stdin: TextIO) -> str:
    """Read one line without a buffer, which would also take the lines after it."""
    line: bytes = getattr(stdin.buffer, "raw", stdin.buffer).readline(SECRET_FILE_BYTES_MAX)
    try:
        return line.decode("utf-8-sig").rstrip("\r\n")
    except UnicodeDecodeError as error:
        raise InvalidOption("the password is not UTF-8; nothing was changed") from error
