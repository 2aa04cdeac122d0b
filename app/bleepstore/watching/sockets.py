"""The Unix sockets on which the workers of one server answer watchers. Each is named after its process ID.

Only the server's own user can enter their directory. A reload keeps it, so replaced workers stay within reach.
"""

from __future__ import annotations

import os
import socket
from contextlib import suppress
from typing import Final

from bleepstore.runtime import server_directory
from bleepstore.util import syscalls

DIRECTORY_PREFIX: Final = "bleepstore-workers-"
BACKLOG: Final = 64

_created: Final[list[str | OSError]] = []  # forked processes inherit it


def prepare() -> None:
    """Create the directory. The server's first process calls this before it forks. A failure only prevents watching."""
    if _created:
        return
    try:
        _created.append(server_directory.create(syscalls.memory_directory(), DIRECTORY_PREFIX))
    except OSError as error:
        _created.append(error)


def is_prepared() -> bool:
    return bool(_created)


def listen() -> socket.socket:
    """Return this worker's listener, which does not block. Raises: OSError."""
    live_workers()  # so that the sockets of ended workers do not pile up
    path = path_of(os.getpid())
    with suppress(FileNotFoundError):
        os.unlink(path)
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        listener.bind(path)
        listener.listen(BACKLOG)
    except OSError:
        listener.close()
        raise
    listener.setblocking(False)
    return listener


def live_workers() -> list[int]:
    """Return the process IDs that have a socket, and remove the sockets of ended processes. Raises: OSError."""
    found = []
    for pid in sorted(int(name) for name in os.listdir(_directory()) if name.isdigit()):
        try:
            os.kill(pid, 0)
            found.append(pid)
        except ProcessLookupError, PermissionError:  # the second means that another user's process has the ID now
            with suppress(FileNotFoundError):
                os.unlink(path_of(pid))
    return found


def path_of(pid: int) -> str:
    return os.path.join(_directory(), str(pid))


def _directory() -> str:
    found = _created[0] if _created else OSError("the server was not started by its own master process")
    if isinstance(found, OSError):
        raise OSError(*found.args)
    return found
