"""What a replaced file keeps: its owner, its mode, its ACL and its other extended attributes."""

import errno
import os
import stat
import sys
from pathlib import Path
from typing import NamedTuple, Self

_ACL = "system.posix_acl_access"
_ABOUT_CONTENT = ("security.capability", "security.evm", "security.ima")
"""The kernel's attributes that are valid only for the old content."""


class Attributes(NamedTuple):
    """The attributes of a file. Python can read the extended ones only on Linux."""

    status: os.stat_result
    extended: dict[str, bytes]

    @classmethod
    def of(cls, path: Path) -> Self:
        return cls(path.stat(), _extended_attributes(path))

    def give_to(self, path: Path) -> list[tuple[str, OSError]]:
        """Apply them to a private file, and return the name and the error of each that failed.

        Raise ``OSError`` if the ACL or the mode fails. The mode of a file with an ACL shows the
        ACL's mask as the group's rights, so the mode alone would give the group access.
        """
        lost = []
        if sys.platform == "linux":
            present = _extended_attributes(path)
            for name, value in self.extended.items():
                try:
                    if name != _ACL and present.get(name) != value:
                        os.setxattr(path, name, value)
                except OSError as error:
                    lost.append((f"the attribute {name!r}", error))
        if sys.platform != "win32":
            try:
                os.chown(path, -1, self.status.st_gid)  # Any member of the group may do this.
                os.chown(path, self.status.st_uid, -1)
            except OSError as error:
                lost.append(("the owner", error))
        if sys.platform == "linux":
            if _ACL in self.extended:
                os.setxattr(path, _ACL, self.extended[_ACL])
            elif _ACL in present:  # It comes from the directory's default ACL.
                os.removexattr(path, _ACL)
        path.chmod(stat.S_IMODE(self.status.st_mode))
        return lost


def _extended_attributes(path: Path) -> dict[str, bytes]:
    if sys.platform != "linux":
        return {}
    try:
        names = os.listxattr(path)
    except OSError as error:
        if error.errno != errno.ENOTSUP:
            raise
        return {}
    attributes = {}
    for name in names:
        try:
            if name not in _ABOUT_CONTENT:
                attributes[name] = os.getxattr(path, name)
        except PermissionError:  # A user's attributes are as private as the content. An ACL is not.
            continue
    return attributes
