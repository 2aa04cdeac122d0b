"""S-17: Tests what pages from other origins may read.

tests/system/mutants/test_security_mutants.py shows that these tests can fail.
"""

from __future__ import annotations

from typing import Any

import pytest

from tests.api.security.origins import check_origins
from tests.support.servers import RunningServer


@pytest.mark.ci
def test_cors_requires_a_rule_and_a_wildcard_rule_never_allows_credentials(server: RunningServer, s3: Any) -> None:
    check_origins(server, s3)
