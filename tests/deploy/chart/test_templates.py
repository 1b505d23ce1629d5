"""The chart's templates stay readable."""

from tests.deploy.chart.helm import CHART

LINE_LENGTH_MAX = 150
TEMPLATES = {
    file.name: file.read_text(encoding="utf-8") for file in (CHART / "templates").rglob("*.*")
}


def test_no_line_is_too_long() -> None:
    assert "statefulset.yaml" in TEMPLATES
    too_long = [
        f"{name}:{number}"
        for name, text in TEMPLATES.items()
        for number, line in enumerate(text.splitlines(), start=1)
        if len(line) > LINE_LENGTH_MAX
    ]
    assert too_long == []


def test_no_template_renders_another_file() -> None:
    """Resources share named templates, so that an edit to one cannot change another unnoticed."""
    assert [name for name, text in TEMPLATES.items() if "Template.BasePath" in text] == []
