import pytest

from kvorum.util.text import prefix_end


@pytest.mark.parametrize(
    ("prefix", "end"),
    [("a/", "a0"), ("a\ud7ff", "a\ue000"), ("a\U0010ffff", "b"), ("\U0010ffff", None), ("", None)],
)
def test_the_end_of_a_prefix_is_valid_text(prefix, end):
    assert prefix_end(prefix) == end
