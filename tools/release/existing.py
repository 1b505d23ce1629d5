"""Stop a repeated run of the release workflow before it replaces what an earlier run published.

Two builds of one commit differ. A second push would replace the image and the chart, which the
published checksums describe, and PyPI never accepts other files for a version that it has.
"""

from http import HTTPStatus
from urllib.error import HTTPError
from urllib.request import urlopen

from tools.release.common import ReleaseError, output
from tools.release.packages import PACKAGES
from tools.release.registry import has_tag

PYPI_URL = "https://pypi.org"
ADVICE = 'Nothing was pushed. See "If the workflow fails" in RELEASING.md'


def check_unpublished(
    version: str, *, uses_pypi: bool, registry: str = "", plain_http: bool = False
) -> None:
    """Raise ReleaseError if the version is published, or if that cannot be determined."""
    if is_on_github(version):
        raise ReleaseError(f"the release v{version} already exists on GitHub. {ADVICE}")
    if uses_pypi:  # Otherwise the names may belong to other projects.
        for package in PACKAGES:
            if is_on_pypi(package, version):
                raise ReleaseError(f"{package} {version} is already on PyPI. {ADVICE}")
    if registry:
        for repository in (f"{registry}/kvorum", f"{registry}/charts/kvorum"):
            if has_tag(repository, version, plain_http=plain_http):
                raise ReleaseError(f"{repository}:{version} already exists. {ADVICE}")


def is_on_github(version: str) -> bool:
    try:
        output("gh", "release", "view", f"v{version}", "--json=tagName")
    except ReleaseError as error:
        if "release not found" in str(error):  # gh has no exit code for this case.
            return False
        raise ReleaseError(f"cannot check whether the release exists: {error}") from error
    return True


def is_on_pypi(package: str, version: str) -> bool:
    url = f"{PYPI_URL}/pypi/{package}/{version}/json"
    try:
        with urlopen(url, timeout=60):  # noqa: S310 # the scheme is fixed
            return True
    except HTTPError as error:
        with error:
            if error.code == HTTPStatus.NOT_FOUND:
                return False
            raise ReleaseError(f"cannot check {url}: {error}") from error
    except OSError as error:
        raise ReleaseError(f"cannot check {url}: {error}") from error
