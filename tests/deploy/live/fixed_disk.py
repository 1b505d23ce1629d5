"""Run a node that reports a half-empty disk, so that the host's free space fires no alert."""

import sys

from kvorum.cli.main import main
from kvorum.storage.fs import OsFileSystem, Space

SERVE_WITH_FIXED_DISK = (sys.executable, "-P", __file__)

if __name__ == "__main__":
    OsFileSystem.space = lambda _self, _directory: Space(50 << 30, 100 << 30)
    sys.exit(main(["serve"]))
