"""S-09: Tests over HTTP the permissions of the users, roles and sessions that are kept in the store.

The test is known to fail if DownloadListedObjects is denied to users who may read but not list.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.api.security.conftest import users_setting
from tests.api.security.identity_matrix import check_identities, places
from tests.support.identities import identities_of
from tests.support.servers import RunningServer
from tests.system.reliability.instrumented import NO_BACKGROUND

TYPICAL = ["the account's, with a policy", "another account's, for some"]


@pytest.mark.ci
@pytest.mark.parametrize(
    "kinds", [pytest.param(TYPICAL, id="two buckets"), pytest.param(list(places()), id="all", marks=pytest.mark.full)]
)
def test_users_and_roles_have_the_same_permissions_as_at_aws(tmp_path: Path, kinds: list[str]) -> None:
    """S-09: Every route is tested for each kind of caller and bucket. Denied requests never reach the backend."""
    notes = tmp_path / "spy"
    environ = {
        "SPY_FILE": str(notes),
        "BLEEPSTORE_AUTH_USERS": users_setting(),
        **NO_BACKGROUND,  # the spy would mistake background calls for those of a request
        "BLEEPSTORE_STORAGE_INLINE_MAX_BYTES": "0",  # nothing is inline, so all bytes go to the backend
    }
    server = RunningServer(tmp_path / "data", environ=environ, module="tests.api.security.serve_spied")
    try:
        server.start()
        with identities_of(server) as identities:
            assert check_identities(server, identities, lambda: notes.read_text().split(), kinds) > 850 * len(kinds)
    finally:
        server.kill9()
