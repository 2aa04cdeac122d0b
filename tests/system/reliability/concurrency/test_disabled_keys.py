"""Every worker rejects an access key as soon as the request to disable it is acknowledged.

tests/system/mutants/test_concurrency_mutants.py proves that this test can fail.
"""

from __future__ import annotations

from tests.conftest import StartServer
from tests.system.reliability.concurrency.disabled_key_checks import check_switches

WORKERS = 4


def test_every_worker_rejects_a_disabled_key_immediately(start_server: StartServer) -> None:
    server = start_server(workers=WORKERS)
    check_switches(server)
