"""Streaming encryption of backups with age (https://age-encryption.org), through pyrage."""

import re
from collections.abc import Callable, Generator, Iterable, Sequence
from contextlib import suppress
from functools import partial
from importlib import import_module
from pathlib import Path
from queue import Empty, Queue
from threading import Thread
from typing import Any

from kvorum.backup.files import FileDamaged
from kvorum.util.reporting import InvalidOption, ToolError

MAGIC = b"age-encryption.org/"

_UNSUPPORTED = re.compile(
    r"age1[a-z0-9.+_-]{1,20}1(?=[a-z0-9]{8})|(?:ecdsa-|sk-|ssh-(?!ed25519\s|rsa\s))[\w@.-]+(?=\s)"
)
"""The types of plugin and post-quantum recipients, such as age1yubikey1…, and other SSH keys."""
_UNSUPPORTED_PRIVATE = re.compile(rb"^AGE-(?:PLUGIN-[A-Z0-9]+|SECRET-KEY-PQ)-", re.MULTILINE)

type Keys = Sequence[Any]
"""pyrage's recipients or identities. Without any, nothing is encrypted."""


def _pyrage() -> Any:
    try:
        return import_module("pyrage")
    except ModuleNotFoundError as missing:
        text = "encrypted backups require the pyrage library: pip install pyrage"
        raise ToolError(text) from missing


def recipients_of(texts: Iterable[str]) -> Keys:
    """Parse age or SSH public keys. Raises ToolError, without quoting what may be a secret."""
    recipients = []
    for text in map(str.strip, texts):
        age = _pyrage()
        if unsupported := _UNSUPPORTED.match(text):
            raise InvalidOption(
                f"--encrypt-to does not support keys of the type {unsupported[0].rstrip('1')}. "
                "Use an X25519 key of `age-keygen`, or an ssh-ed25519 or ssh-rsa key"
            )
        kind = age.ssh if text.startswith("ssh-") else age.x25519
        try:
            recipients.append(kind.Recipient.from_str(text))
        except age.RecipientError:
            if text.startswith(("age1", "ssh-")):
                raise InvalidOption(
                    "the public key in --encrypt-to is incomplete or mistyped, or is an RSA key "
                    "of an unsupported size"
                ) from None
            raise InvalidOption(
                "--encrypt-to takes a public key, age1… or 'ssh-ed25519 …', not a file name or a "
                "private key. `age-keygen -y FILE` prints the public key of an age key file"
            ) from None
    return recipients


def identities_of(paths: Iterable[Path]) -> Keys:
    """Read files of age-keygen, or SSH private keys without a passphrase. Raises ToolError."""
    identities = []
    for path in paths:
        age = _pyrage()
        try:
            content = path.read_bytes()
            if unsupported := _UNSUPPORTED_PRIVATE.search(content):
                kind = unsupported[0].decode().rstrip("-")
                raise InvalidOption(f"{path} has a key of the type {kind}, which is not supported")
            if content.startswith((b"age1", b"ssh-", b"ecdsa-", b"sk-")):
                raise InvalidOption(f"{path} is not a private key for age: it is a public key")
            if content.startswith(b"-----BEGIN"):
                found = [age.ssh.Identity.from_buffer(content)]
            else:
                lines = map(str.strip, content.decode(errors="replace").splitlines())
                found = [
                    age.x25519.Identity.from_str(line) for line in lines if line and line[0] != "#"
                ]
        except OSError as error:
            raise ToolError(f"{path} cannot be read: {error.strerror}") from error
        except age.IdentityError as error:
            raise InvalidOption(f"{path} is not a private key for age: {error}") from None
        if not found:
            raise InvalidOption(f"{path} contains no private key")
        identities += found
    return identities


def encrypted(parts: Iterable[bytes], recipients: Keys) -> Generator[bytes]:
    """Encrypt a stream for the recipients, if there are any. Raises the errors of ``parts``."""
    if not recipients:
        yield from parts
    else:
        yield from _Pipe(parts).through(partial(_pyrage().encrypt_io, recipients=recipients))


def decrypted(parts: Iterable[bytes], identities: Keys, shown: str) -> Generator[bytes]:
    """Decrypt the file ``shown``. Raises ToolError and the errors of ``parts``."""
    if not identities:
        raise InvalidOption(f"{shown} is encrypted; pass its private key with --identity FILE")
    age, pipe = _pyrage(), _Pipe(parts)
    try:
        yield from pipe.through(partial(age.decrypt_io, identities=identities))
    except (age.DecryptError, OSError) as error:
        if error is pipe.input_error:
            raise
        if "No matching keys" in str(error):
            text = f"{shown} cannot be decrypted: it was encrypted for another key"
            raise ToolError(text, hint="Pass --identity once for each key.") from error
        raise FileDamaged(f"{shown} cannot be decrypted: it is damaged ({error})") from error


class _Pipe:
    """Turns a function that copies from a reader to a writer, as pyrage's do, into a generator.

    The function runs on a thread, at most a MiB ahead of the consumer.
    """

    def __init__(self, parts: Iterable[bytes]) -> None:
        self.input_error: BaseException | None = None
        """The exception of ``parts``, which pyrage would replace with its text."""
        self._parts = filter(None, parts)
        self._part = memoryview(b"")
        self._output: Queue[bytes | BaseException | None] = Queue(16)
        self._is_closed = False

    def through(self, copy: Callable[[_Pipe, _Pipe], None]) -> Generator[bytes]:
        def run() -> None:
            try:
                copy(self, self)
                self._output.put(None)
            except BaseException as error:  # noqa: BLE001 - raised again in the consumer
                self._output.put(self.input_error or error)

        Thread(target=run, daemon=True).start()
        try:
            while (item := self._output.get()) is not None:
                if isinstance(item, BaseException):
                    raise item
                yield item
        finally:
            self._is_closed = True
            with suppress(Empty):  # Unblock the thread, whose next write fails.
                while True:
                    self._output.get_nowait()

    def read(self, size_bytes: int) -> bytes:
        try:
            part = self._part or memoryview(next(self._parts, b""))
        except BaseException as error:
            self.input_error = error
            raise
        self._part = part[size_bytes:]
        return bytes(part[:size_bytes])

    def write(self, content: bytes) -> int:
        if self._is_closed:
            raise BrokenPipeError
        if content:
            self._output.put(content)
        return len(content)

    def flush(self) -> None:
        """Do nothing: every write is passed on at once."""
