"""The command of the backup's systemd unit works on the three-machine installation."""

import configparser
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.deploy.runbooks.machines import ROOT, Site
from tests.support.wait import eventually


@pytest.mark.long
def test_the_unit_stores_later_writes_without_a_password(site: Site) -> None:
    unit = configparser.ConfigParser(interpolation=None)
    unit.read(ROOT / "deploy/systemd/kvorum-backup.service")
    service, machine = unit["Service"], site.founders[0]
    command = machine.localized(service["ExecStart"])
    command = command.replace("/opt/kvorum/bin", str(Path(sys.executable).parent))
    name, _, value = machine.localized(service["Environment"]).partition("=")
    writable = service["ReadWritePaths"].removeprefix("-")

    def restorable() -> str:
        return machine(f"kvorum snapshot status {writable}", codes=(0, 1, 3))

    site.install()
    environ = {name: value, "PATH": os.defpath, "HOME": "/nonexistent"}
    with subprocess.Popen(command.split(), env=environ) as backup:
        try:
            eventually("a full backup is stored", lambda: "verified" in restorable())
            with site.client() as client:
                revision = client.put("later", 1).revision
            eventually("the write is stored", lambda: covers(restorable(), revision))
        finally:
            backup.terminate()


def covers(status: str, revision: int) -> bool:
    return any(int(last) >= revision for last in re.findall(r"\d+ to (\d+)", status))
