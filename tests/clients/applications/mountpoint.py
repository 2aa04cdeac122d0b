"""The S3 client of Mountpoint, as the S3 connector for PyTorch packages it. It needs no FUSE."""

from __future__ import annotations

from tests.clients.applications.workspace import PROGRAMS, READ_AND_WRITE, Application, Workspace
from tests.support.components import require_tool


def life_cycle(work: Workspace) -> None:
    work.run(require_tool("mountpoint", "bin/python"), PROGRAMS / "mountpoint.py")
    assert not work.keys()


APPLICATION = Application("mountpoint", READ_AND_WRITE, life_cycle)
