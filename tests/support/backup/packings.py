"""The ways in which a backup can be compressed."""

import gzip
import zipfile
from collections.abc import Callable
from io import BytesIO


def zipped(*contents: bytes, method: int = zipfile.ZIP_DEFLATED) -> bytes:
    file = BytesIO()
    with zipfile.ZipFile(file, "w", method) as archive:
        for number, content in enumerate(contents):
            archive.writestr(zipfile.ZipInfo(f"snapshots/{number}"), content, method)
    return file.getvalue()


PACKINGS: list[Callable[[bytes], bytes]] = [bytes, gzip.compress, zipped]
