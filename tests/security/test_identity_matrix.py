"""S-09 over HTTP for the users, roles and sessions that the store keeps.

Seen to fail: where users who may read and not list were refused DownloadListedObjects.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.reliability.instrumented import NO_BACKGROUND
from tests.security.conftest import users_setting
from tests.security.identity_matrix import check_identities, places
from tests.support.identities import identities_of
from tests.support.servers import RunningServer

TYPICAL = ["the account's, with a policy", "another account's, for some"]


@pytest.mark.parametrize(
    "kinds", [pytest.param(TYPICAL, id="two buckets"), pytest.param(list(places()), id="all", marks=pytest.mark.full)]
)
def test_users_and_roles_may_do_what_aws_allows(tmp_path: Path, kinds: list[str]) -> None:
    """S-09: every route, for each kind of caller and bucket. What is refused never reaches the storage."""
    notes = tmp_path / "spy"
    environ = {
        "SPY_FILE": str(notes),
        "BLEEPSTORE_AUTH_USERS": users_setting(),
        **NO_BACKGROUND,  # the spy would take its calls for those of a request
        "BLEEPSTORE_STORAGE_INLINE_MAX_BYTES": "0",  # all bytes are in the storage
    }
    server = RunningServer(tmp_path / "data", environ=environ, module="tests.security.serve_spied")
    try:
        server.start()
        with identities_of(server) as identities:
            assert check_identities(server, identities, lambda: notes.read_text().split(), kinds) > 850 * len(kinds)
    finally:
        server.kill9()
