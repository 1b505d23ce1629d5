"""Generate api/swagger.json and api/swagger.yaml. With --check, only report outdated files.

Usage: python -m tools.generate_openapi [--check]
"""

import json
import sys
from pathlib import Path

import yaml

from kvorum.rest.app import openapi_document
from tools.generated_files import ROOT, bring_up_to_date


def render() -> dict[Path, str]:
    """Return the contents of each generated file. The output is deterministic."""
    document = openapi_document()
    return {
        ROOT / "api" / "swagger.json": json.dumps(document, indent=2, ensure_ascii=False) + "\n",
        ROOT / "api" / "swagger.yaml": yaml.dump(
            document, Dumper=_PlainDumper, sort_keys=False, allow_unicode=True, width=100
        ),
    }


class _PlainDumper(yaml.SafeDumper):
    """A YAML dumper without anchors and aliases, which confuse readers and some tools."""

    def ignore_aliases(self, data: object) -> bool:  # noqa: ARG002 - PyYAML's signature
        return True


if __name__ == "__main__":
    sys.exit(bring_up_to_date(render(), sys.argv[1:]))
