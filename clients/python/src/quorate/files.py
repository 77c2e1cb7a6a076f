"""Small files, replaced so that a crash leaves the old content or the new."""

from __future__ import annotations

import contextlib
import errno
import logging
import os
import re
import stat
import sys
import threading
from collections.abc import Callable
from functools import partial
from pathlib import Path

#: The variable that names a writable state folder. Each cluster has a subfolder in it.
STATE_VARIABLE = "QUORATE_STATE"

_ACL = "system.posix_acl_access"

log = logging.getLogger("quorate")
_said = threading.Event()


def is_unfinished(path: Path) -> bool:
    """Returns whether this is a temporary file of `replace`."""
    return re.search(r"\.[0-9a-f]{16}\.tmp$", path.name) is not None


def replace(path: Path, text: str) -> None:
    """Writes a temporary file, syncs it, and renames it. Of concurrent writers, one wins entirely.

    Symbolic links are preserved, and the file's readers as far as this user can set them.
    Raises `OSError`.
    """
    path = path.resolve()
    # The name is random, because threads and containers can share a process id.
    beside = path.with_name(f"{path.name}.{os.urandom(8).hex()}.tmp")
    try:
        # A replacement is private until it has the old file's readers.
        opener = partial(os.open, mode=0o600 if path.exists() else 0o666)
        with open(beside, "x", encoding="utf-8", opener=opener) as file:
            with contextlib.suppress(FileNotFoundError):
                _inherit(file.fileno(), path)
            file.write(text)
            file.flush()
            os.fsync(file.fileno())
        beside.replace(path)
    except BaseException:
        with contextlib.suppress(OSError):  # report the original error
            beside.unlink(missing_ok=True)
        raise
    directory = os.open(path.parent, os.O_RDONLY)
    try:
        os.fsync(directory)
    finally:
        os.close(directory)


def _inherit(new: int, path: Path) -> None:
    """Gives a private file the group, ACL, mode and owner of `path`, or else fewer readers."""
    old, acl = path.stat(), _acl(path)
    mode = stat.S_IMODE(old.st_mode)
    has_group = os.fstat(new).st_gid == old.st_gid or _attempt(lambda: os.fchown(new, -1, old.st_gid))
    # The directory's default ACL may have given the new file entries that the old one lacks.
    is_clean = _acl(new) is None or _attempt(lambda: os.removexattr(new, _ACL))
    if acl is None and is_clean:
        if not has_group:  # the rights that the old group and all others had in common
            mode = mode & 0o700 | (mode & mode >> 3 & 0o7) * 0o11
    elif not (acl and has_group and _attempt(lambda: os.setxattr(new, _ACL, acl))):
        mode &= 0o700
    _attempt(lambda: os.fchmod(new, mode))
    _attempt(lambda: os.fchown(new, old.st_uid, -1))


def _acl(file: Path | int) -> bytes | None:
    """Returns a file's POSIX ACL, if it has one."""
    try:
        return os.getxattr(file, _ACL) if sys.platform == "linux" else None
    except OSError as error:
        if error.errno not in (errno.ENODATA, errno.ENOTSUP):
            raise
        return None


def _attempt(change: Callable[[], None]) -> bool:
    """Returns whether a change was made. It is no error if the user or the file system cannot make it."""
    try:
        change()
    except OSError as error:
        if error.errno not in (errno.EPERM, errno.EACCES, errno.ENOTSUP, errno.ENOSYS, errno.EINVAL):
            raise
        return False
    return True


def private_folder(path: Path) -> None:
    """Creates a folder that only its owner can open, and any missing parents."""
    if not path.is_dir():
        private_folder(path.parent)
        path.mkdir(mode=0o700, exist_ok=True)


def keep(path: Path, text: str) -> bool:
    """Replaces a file and makes its folder. `False` if nothing can be written there at all: to a read-only
    mount, or into another user's folder.

    Raises any other `OSError`.
    """
    try:
        private_folder(path.parent)
        replace(path, text)
    except OSError as error:
        if error.errno not in (errno.EROFS, errno.EACCES, errno.EPERM):
            raise
        if not _said.is_set():  # warn only once in each process
            _said.set()
            log.warning(
                "%s: %s: pins and rosters are kept in memory; %s names a folder for them",
                path, error.strerror, STATE_VARIABLE,
            )  # fmt: skip
        return False
    return True
