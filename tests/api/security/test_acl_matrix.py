"""S-09: Tests over HTTP that callers may do exactly what the ACL table allows, and that denials change nothing.

tests/system/mutants/test_security_mutants.py shows that these tests can fail.
"""

from __future__ import annotations

import pytest

from tests.api.security.acl_matrix import (
    ANYBODY,
    BOB,
    BUCKETS,
    CALLERS,
    ROOT,
    World,
    check_refusals_change_nothing,
    check_table,
)
from tests.support.cases import ci_except
from tests.support.servers import RunningServer


@pytest.mark.parametrize("kind", ci_except(BUCKETS, "granted to bob"))
@pytest.mark.parametrize("caller", CALLERS)
def test_every_caller_has_exactly_the_access_in_the_acl_table(guarded: RunningServer, caller: str, kind: str) -> None:
    """S-09: Every route is tested. Routes that address an object are tested with each kind of object."""
    check_table(World(guarded), caller, kind)


@pytest.mark.parametrize("kind", ci_except(BUCKETS, "private"))
@pytest.mark.parametrize("caller", [BOB, ROOT, ANYBODY])
def test_denied_requests_change_nothing(guarded: RunningServer, caller: str, kind: str) -> None:
    """S-09: Only the requests that the table denies are sent, including those that name a version by its id."""
    check_refusals_change_nothing(World(guarded), caller, kind)
