"""R-09 over HTTP: a truncated body is never accepted as complete (I10).

tests/limits/test_hostile_requests.py measures the time and CPU that such bodies cost.
tests/system/mutants/test_body_mutants.py proves that this test can fail.
"""

from __future__ import annotations

from tests.conftest import StartServer
from tests.system.reliability.requests.body_check import check_cut_bodies, check_whole_bodies


def test_body_truncated_at_any_byte_is_rejected_and_not_stored(start_server: StartServer) -> None:
    """R-09: the bodies are truncated at every byte. The same bodies are stored when they are complete."""
    server = start_server(workers=2)
    check_cut_bodies(server, server.client())
    check_whole_bodies(server, server.client())
