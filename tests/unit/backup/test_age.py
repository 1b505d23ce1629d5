"""Streaming encryption with age."""

import threading
from collections.abc import Iterator
from itertools import repeat
from pathlib import Path

import pyrage
import pytest

from kvorum.backup.age import decrypted, encrypted, identities_of, recipients_of
from kvorum.util.reporting import ToolError
from tests.support.storage.logs import flipped
from tests.support.wait import eventually

KEY = pyrage.x25519.Identity.generate()
PLAIN = bytes(range(256)) * 1000


def test_the_output_is_a_standard_age_file_for_every_recipient(tmp_path: Path) -> None:
    other = pyrage.x25519.Identity.generate()
    recipients = recipients_of(f"{key.to_public()}\n" for key in (KEY, other))
    content = b"".join(encrypted([PLAIN[:7], b"", PLAIN[7:]], recipients))
    assert pyrage.decrypt(content, [other]) == PLAIN
    (tmp_path / "key").write_text(f"# created: today\n\n{KEY}\n")
    assert b"".join(decrypted([content], identities_of([tmp_path / "key"]), "f")) == PLAIN


def test_failures_to_decrypt_name_their_cause() -> None:
    content = pyrage.encrypt(PLAIN, [KEY.to_public()])
    for data, keys, cause in (
        (content, [], "pass its private key with --identity"),
        (content, [pyrage.x25519.Identity.generate()], "encrypted for another key"),
        (content[:-1], [KEY], "damaged"),
        (flipped(content, 1000), [KEY], "damaged"),
    ):
        with pytest.raises(ToolError, match=cause):
            list(decrypted([data], keys, "f"))


def test_an_error_of_the_input_keeps_its_type() -> None:
    def parts() -> Iterator[bytes]:
        yield PLAIN
        raise ConnectionError

    with pytest.raises(ConnectionError):
        list(encrypted(parts(), [KEY.to_public()]))


def test_closing_the_stream_ends_its_thread() -> None:
    before = set(threading.enumerate())
    parts = encrypted(repeat(PLAIN), [KEY.to_public()])
    next(parts)
    parts.close()
    eventually("the thread has ended", lambda: set(threading.enumerate()) <= before)


def test_swapped_keys_are_rejected_without_printing_the_secret(tmp_path: Path) -> None:
    with pytest.raises(ToolError, match=r"takes a public key.* not a file name") as caught:
        recipients_of([str(KEY)])
    assert str(KEY)[20:].lower() not in str(caught.value).lower()
    (tmp_path / "key").write_text(str(KEY.to_public()))
    with pytest.raises(ToolError, match="is not a private key for age: it is a public key"):
        identities_of([tmp_path / "key"])


@pytest.mark.parametrize(
    ("key", "cause"),
    [
        ("ecdsa-sha2-nistp256 AAAAE2VjZHNh me@host", "type ecdsa-sha2-nistp256"),
        ("sk-ssh-ed25519@openssh.com AAAAGnNr", "type sk-ssh-ed25519@openssh.com"),
        ("ssh-dss AAAAB3NzaC1k", "type ssh-dss"),
        ("age1yubikey1qwerty0qwerty0", "type age1yubikey"),
        ("age1pq1qwerty0qwerty0", "type age1pq"),
        (str(KEY.to_public())[:-1], "incomplete or mistyped"),
        ("ssh-ed25519 AAAAC3", "incomplete or mistyped"),
    ],
)
def test_an_unusable_public_key_is_rejected_with_its_cause(key: str, cause: str) -> None:
    with pytest.raises(ToolError, match=cause):
        recipients_of([key])


def test_a_private_key_of_a_plugin_is_rejected_with_its_type(tmp_path: Path) -> None:
    (tmp_path / "key").write_text("# a hardware key\nAGE-PLUGIN-YUBIKEY-1QWERTY\n")
    with pytest.raises(ToolError, match="type AGE-PLUGIN-YUBIKEY, which is not supported"):
        identities_of([tmp_path / "key"])
