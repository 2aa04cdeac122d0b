"""S-09 over HTTP: everybody may do what AWS's documentation says, and nothing else.

Seen to fail: tests/mutants/test_security_mutants.py.
"""

from __future__ import annotations

import pytest

from tests.security.access_matrix import CALLERS, DOCUMENTED, Means, check_access, routes
from tests.security.acl_matrix import World
from tests.security.auth_matrix import RULES
from tests.support.servers import RunningServer


def test_each_route_has_its_documented_action() -> None:
    """S-09: a new route fails here until its action is written down."""
    assert {rule.operation for rule in RULES} == set(DOCUMENTED)


@pytest.mark.parametrize("means", Means, ids=lambda means: means.name.lower())
def test_everybody_may_do_what_is_documented(guarded: RunningServer, means: Means) -> None:
    """S-09: with nothing, by an ACL, by a policy, and against a policy that denies it."""
    assert check_access(World(guarded), means) == len(list(routes())) * len(CALLERS)
