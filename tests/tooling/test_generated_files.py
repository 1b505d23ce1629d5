"""Generated files are written, or reported as out of date."""

from pathlib import Path

import pytest

from tools.generated_files import bring_up_to_date


def test_outdated_files_are_detected_and_regenerated(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "new" / "metrics.md"
    texts = {file: "as the code says\n"}
    assert bring_up_to_date(texts, ["--check"]) == 1
    assert "metrics.md is out of date; run: make generate" in capsys.readouterr().err
    assert not file.exists()
    assert bring_up_to_date(texts, []) == 0
    assert bring_up_to_date(texts, ["--check"]) == 0
    file.write_text("made up\n")
    assert bring_up_to_date(texts, ["--check"]) == 1
