"""The limit on open files, and the number of connections that fit into it."""

from __future__ import annotations

import resource
from collections.abc import Collection
from contextlib import suppress
from typing import Final

from bleepstore.s3.routing.service_paths import CONSOLE, WEBSITE
from bleepstore.server.listeners import CONSOLE_WEIGHT
from bleepstore.util import syscalls

# A hard limit can be a billion, or infinite. Some programs close or allocate every possible descriptor as they start.
OPEN_FILES_MAX: Final = syscalls.MACOS_OPEN_FILES if syscalls.IS_MACOS else 1 << 20
DESCRIPTORS_RESERVED: Final = 96  # for files, databases and logs
DESCRIPTORS_PER_CONNECTION: Final = 2  # the socket, and the file that is sent through it


def allowed() -> int:
    """Return the limit that `raise_limit` sets."""
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    soft, hard = (OPEN_FILES_MAX if each == resource.RLIM_INFINITY else each for each in limits)
    return max(soft, min(hard, OPEN_FILES_MAX))


def raise_limit() -> None:
    """Raise the soft limit for this process and its children. None may use select(), which ends at 1,024."""
    with suppress(OSError, ValueError):  # a sandbox may refuse
        resource.setrlimit(resource.RLIMIT_NOFILE, (allowed(), resource.getrlimit(resource.RLIMIT_NOFILE)[1]))


def weight_of(listener_names: Collection[str], *, has_grpc: bool) -> float:
    """Return how many listeners may each have a worker's full number of connections. The console's is a fraction."""
    return 1 + (WEBSITE in listener_names) + CONSOLE_WEIGHT * (CONSOLE in listener_names) + has_grpc


def connections_within(open_files: int, weight: float) -> int:
    return max(1, int((open_files - DESCRIPTORS_RESERVED) / DESCRIPTORS_PER_CONNECTION / weight))
