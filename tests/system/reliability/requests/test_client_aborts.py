"""R-08: a client that disconnects in the middle of a request leaves nothing behind."""

from __future__ import annotations

import pytest

from tests.conftest import StartServer
from tests.support.data_files import blob_files, temporary_files
from tests.support.waiting import eventually
from tests.system.reliability.requests.abort_checks import warmed_up


@pytest.mark.parametrize("kind", ["plain", "encrypted"])
def test_a_thousand_aborted_uploads_and_downloads_leave_nothing(start_server: StartServer, kind: str) -> None:
    """R-08: each connection is reset at a random byte of the request or the response."""
    server, abort_many = warmed_up(start_server, kind)
    abort_many()
    assert [entry["Key"] for entry in server.client().list_objects_v2(Bucket="aborts")["Contents"]] == ["there"]
    # The worker is still alive and discards the partial blobs itself, so no sweep is needed.
    assert eventually(lambda: len(blob_files(server.data_dir)) == 1 and not temporary_files(server.data_dir))
