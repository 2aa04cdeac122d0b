"""OpenTofu's lock of its state, with `use_lockfile`."""

from __future__ import annotations

import subprocess

from tests.clients.tools.tofu_project import Tofu
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S, wait_until

STATE, LOCK = "main.tfstate", "main.tfstate.tflock"


def check_a_run_locks_the_state(server: RunningServer, tofu: Tofu) -> None:
    """The first run holds the lock while it waits for approval. Its resource needs no provider."""
    s3 = server.client()

    def keys() -> list[str]:
        return [each["Key"] for each in s3.list_objects_v2(Bucket="state").get("Contents", ())]

    (tofu.home / "main.tf").write_text('resource "terraform_data" "one" {}\n')
    tofu("init")
    with subprocess.Popen(
        [tofu.program, "apply"], env=tofu.environ, cwd=tofu.home, stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as first:
        try:
            wait_until(lambda: LOCK in keys(), "the lock")
            assert "Error acquiring the state lock" in tofu("plan", "-json", expect=1)
            assert b"1 added" in first.communicate(b"yes\n", timeout=PATIENCE_S)[0]
        finally:
            first.kill()
    assert keys() == [STATE]
    tofu("plan", "-detailed-exitcode")
