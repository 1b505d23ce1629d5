"""Go's and JavaScript's readers of YAML get the stored names and values from an export."""

import json
import subprocess
from base64 import b64decode
from pathlib import Path

import pytest

from tests.compat.etcd.programs.environments import node_modules_with
from tests.deploy.chart.helm import helm, manifests
from tests.support.yaml_scalars import ambiguous_keys, as_nested, as_yaml

STORED = ambiguous_keys()


def test_helm_reads_an_export_as_its_values(tmp_path: Path) -> None:
    (tmp_path / "Chart.yaml").write_text("apiVersion: v2\nname: echo\nversion: 1.0.0\n")
    (tmp_path / "values.yaml").write_text(as_yaml(STORED), encoding="utf-8")
    (tmp_path / "templates").mkdir()
    (tmp_path / "templates/echo.yaml").write_text("values: {{ .Values | toJson | b64enc }}\n")
    [echo] = manifests(helm("template", str(tmp_path)))
    assert json.loads(b64decode(echo["values"])) == as_nested(STORED)


@pytest.mark.long
@pytest.mark.parametrize("package", ["js-yaml@3.16.2", "js-yaml@5.7.1"])
def test_js_yaml_reads_an_export(package: str) -> None:
    program = """
        const text = require("fs").readFileSync(0, "utf8");
        console.log(JSON.stringify(require(process.argv[1]).load(text)));
    """
    command = ["node", "-e", program, str(node_modules_with(package) / "js-yaml")]
    read = subprocess.check_output(command, input=as_yaml(STORED).encode(), timeout=60)
    assert json.loads(read) == as_nested(STORED)
