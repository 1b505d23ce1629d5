"""Reviews collapse the generated modules of the client, and no others."""

import shutil
import subprocess

from tools.generate_client import CLIENT, MODULES
from tools.generated_files import ROOT


def test_exactly_the_generated_client_modules_are_marked(tmp_path):
    shutil.copy(ROOT / ".gitattributes", tmp_path)  # A source archive has no repository.
    subprocess.run(["git", "init", "--quiet", tmp_path], check=True)
    files = [file.relative_to(ROOT) for file in CLIENT.rglob("*.py")]
    command = ["git", "check-attr", "linguist-generated", *files]
    lines = subprocess.check_output(command, cwd=tmp_path, text=True).splitlines()
    marked = {ROOT / line.partition(":")[0] for line in lines if line.endswith(": set")}
    assert marked == {CLIENT / "sync" / f"{module}.py" for module in MODULES}
