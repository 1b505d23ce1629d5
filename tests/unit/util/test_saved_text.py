"""The encodings that editors and shells save text in."""

import pytest

from kvorum.util.saved_text import decoded

TEXT = '{"é": "😀"}\r\n'


@pytest.mark.parametrize(
    "encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"]
)
@pytest.mark.parametrize("text", ["", "1", TEXT])
def test_text_is_decoded_in_each_encoding(text: str, encoding: str) -> None:
    assert decoded(text.encode(encoding)) == text


@pytest.mark.parametrize("raw", ["é".encode("cp1252"), b"\xff\xfea"])
def test_anything_else_is_rejected(raw: bytes) -> None:
    with pytest.raises(UnicodeDecodeError):
        decoded(raw)
