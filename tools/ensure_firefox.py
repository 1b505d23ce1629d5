"""Install Firefox and its WebDriver for `make console-firefox`.

Firefox is Debian's package. Debian 12 has no geckodriver, so that is extracted from conda-forge's
package, into a folder of `.venv` that is named after its version.
"""

import subprocess
import sys

from tools.ensure_programs import VENV, MissingError, ensure_packages, say
from tools.pinned_programs import GECKODRIVER, UnavailableError, fetch

DRIVER = VENV / f"geckodriver-{GECKODRIVER.version}" / "geckodriver"


def main() -> int:
    try:
        ensure_packages({"firefox-esr": "firefox-esr", "zstd": "zstd"})
        if not DRIVER.is_file():
            fetch(GECKODRIVER, DRIVER.parent)
    except (MissingError, UnavailableError, subprocess.CalledProcessError) as error:
        say(str(error))
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
