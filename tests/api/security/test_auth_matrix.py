"""S-01: Tests over HTTP that no route acts on a request whose signature is invalid in any way.

tests/system/mutants/test_security_mutants.py shows that these tests can fail.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import pytest

from bleepstore.s3.routing.rule import Rule
from tests.api.security.auth_matrix import MODES, RULES, SOME_RULES, Scene, check_right_is_let_in, check_wrong_is_denied
from tests.api.security.flaws import FLAWS, Flaw
from tests.support.data_files import leaves_no_files
from tests.support.inventory import inventory
from tests.support.servers import RunningServer


@pytest.mark.parametrize(
    ("rules", "flaws"),
    [
        pytest.param(RULES, [flaw for flaw in FLAWS if flaw.name == "wrong secret"], id="one flaw"),
        pytest.param(SOME_RULES, FLAWS, id="some routes", marks=pytest.mark.ci),
        pytest.param(RULES, FLAWS, id="each with each", marks=pytest.mark.full),
    ],
)
def test_every_wrong_signature_is_denied_on_every_route_and_nothing_is_stored(
    guarded: RunningServer, client: Any, scene: Scene, rules: Sequence[Rule], flaws: Sequence[Flaw]
) -> None:
    """S-01."""
    before = inventory(client, scene.bucket)
    with leaves_no_files(guarded.data_dir):
        count = check_wrong_is_denied(scene, rules, flaws)
        assert count == len(rules) * len(MODES) * (1 + 2 * len(flaws))
        assert inventory(client, scene.bucket) == before


@pytest.mark.ci
def test_correctly_signed_requests_are_authenticated(scene: Scene) -> None:
    """S-01: This control shows that the flawed requests are rejected because of their flaws."""
    check_right_is_let_in(scene)
