"""Tells a set-up container from a server's, because both inherit the image's health check.

A container is a set-up container if `mc` has set an alias in it, and no server has started in it. The marks are in the
directory for files in memory, which is empty again after a restart.
"""

from __future__ import annotations

import os
from contextlib import suppress
from typing import Final

from bleepstore.util.syscalls import memory_directory

CLIENT: Final = "bleepstore-has-client"
SERVER: Final = "bleepstore-has-server"


def mark(role: str) -> None:
    """Note that this container has run CLIENT or SERVER. Outside the image, do nothing."""
    if "BLEEPSTORE_RUN_AS" in os.environ:
        with suppress(OSError):  # the mark exists already
            os.mkdir(os.path.join(memory_directory(), role))  # unlike open, mkdir follows no link


def is_set_up_container() -> bool:
    with suppress(OSError):  # no directory is writable, so there are no marks
        return {CLIENT, SERVER} & {*os.listdir(memory_directory())} == {CLIENT}
    return False
