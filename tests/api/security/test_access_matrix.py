"""S-09: Tests over HTTP that each caller may do exactly what AWS's documentation allows.

tests/system/mutants/test_security_mutants.py shows that these tests can fail.
"""

from __future__ import annotations

import pytest

from tests.api.security.access_matrix import CALLERS, DOCUMENTED, Means, check_access, routes
from tests.api.security.acl_matrix import World
from tests.api.security.auth_matrix import RULES
from tests.support.cases import ci_except
from tests.support.servers import RunningServer


def test_each_route_has_its_documented_action() -> None:
    """S-09: A new route fails this test until its action is added to documented_actions.py."""
    assert {rule.operation for rule in RULES} == set(DOCUMENTED)


@pytest.mark.parametrize("means", ci_except(Means, Means.POLICY), ids=lambda means: means.name.lower())
def test_every_caller_has_exactly_the_access_that_aws_documents(guarded: RunningServer, means: Means) -> None:
    """S-09: Access is tested with no grant, with an ACL, with a policy that allows it, and with one that denies it."""
    assert check_access(World(guarded), means) == len(list(routes())) * len(CALLERS)
