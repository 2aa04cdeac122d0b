"""S-11: Tests that a denied caller learns nothing about which keys exist.

tests/limits/test_timing_leaks.py tests the timing of denials. tests/system/mutants/test_security_mutants.py shows that these
tests can fail.
"""

from __future__ import annotations

import random
import secrets
from typing import Any

import pytest

from tests.api.security.auth_matrix import Scene
from tests.api.security.conftest import user_keys
from tests.api.security.existence import (
    ADVANTAGE_MAX,
    DIFFERENCE_MAX,
    PAIRS,
    check_answers_are_alike,
    compare,
    prepare,
)
from tests.support.servers import RunningServer, boto_client


@pytest.fixture
def own_bucket(guarded: RunningServer) -> str:
    """A bucket that alice owns."""
    keys, name = user_keys("alice"), f"alice-{secrets.token_hex(8)}"
    boto_client(guarded.endpoint, keys.access_key, keys.secret_key).create_bucket(Bucket=name)
    return name


def test_a_denial_is_the_same_whether_the_key_exists_or_not(client: Any, scene: Scene, own_bucket: str) -> None:
    """S-11: The status, the headers and the body must all be the same."""
    prepare(client, scene)
    check_answers_are_alike(scene, own_bucket)


def test_timing_comparison_ignores_noise_and_detects_a_ten_percent_difference() -> None:
    """S-11: The simulated response times have a long tail, as on a busy machine."""
    rng = random.Random(1)
    times = [[1 + rng.paretovariate(1.5) / 10 for _ in range(PAIRS)] for _ in range(2)]
    assert abs(compare(*times)[1]) < ADVANTAGE_MAX
    difference, advantage = compare([each + 0.1 for each in times[0]], times[1])
    assert difference > DIFFERENCE_MAX
    assert advantage > ADVANTAGE_MAX
