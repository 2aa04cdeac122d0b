"""Inspects the users of a container's processes, and the owners of its files."""

from __future__ import annotations

import stat
from pathlib import Path

from tests.packaging.image.conftest import Container, docker

USER = 10_001


def rights(container: Container) -> set[tuple[str, ...]]:
    """Return the user ids, group ids, supplementary groups and capabilities of the server's processes."""
    found = set()
    for line in docker("top", container.id, "-eo", "pid,args").splitlines()[1:]:
        pid, command = line.split(None, 1)
        # A health check starts as root at any moment, either as a command or as a script such as container/curl.
        if "bleepstore" in command and "healthcheck" not in command and "/container/" not in command:
            status = dict(each.split(":", 1) for each in Path(f"/proc/{pid}/status").read_text().splitlines())
            names = ("Uid", "Gid", "Groups", "CapPrm")
            found.add(tuple(" ".join(sorted(set(status[name].split()))) for name in names))
    return found


def users(container: Container) -> set[str]:
    return {each[0] for each in rights(container)}


def owners(folder: Path) -> dict[str, tuple[int, int, int]]:
    found = {path: path.lstat() for path in (folder, *folder.rglob("*"))}
    return {str(path): (each.st_uid, each.st_gid, stat.S_IMODE(each.st_mode)) for path, each in found.items()}


def refusal(container: Container) -> str:
    assert docker("wait", container.id) != "0"
    assert "Traceback" not in container.logs()
    return container.logs()
