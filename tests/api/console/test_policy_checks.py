"""The policy editors must know every admin action, or they would refuse it as misspelt."""

from __future__ import annotations

import re

from bleepstore.console.access.policy_checks import ADMIN_ACTIONS
from tests import ROOT


def test_editors_know_exactly_the_admin_actions_that_the_server_checks():
    files = [each for each in (ROOT / "app/bleepstore").rglob("*.py") if "console" not in each.relative_to(ROOT).parts]
    assert {name for each in files for name in re.findall(r'"(admin:\w+)"', each.read_text())} == set(ADMIN_ACTIONS)
