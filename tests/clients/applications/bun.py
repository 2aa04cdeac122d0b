"""Bun's built-in S3 client: writes, reads, listings and presigned URLs."""

from __future__ import annotations

from tests.clients.applications.workspace import PROGRAMS, READ_AND_WRITE, Application, Workspace
from tests.support.components import require_tool


def life_cycle(work: Workspace) -> None:
    work.environ["NODE_EXTRA_CA_CERTS"] = str(work.certificate)
    work.run(require_tool("bun", "node_modules/.bin/bun"), "--no-install", PROGRAMS / "bun" / "life_cycle.mjs")
    assert work.keys() == {"presigned"}


APPLICATION = Application("bun", READ_AND_WRITE, life_cycle)
