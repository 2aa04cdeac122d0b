"""S-04: Tests that input which is too long, has too many items or misstates its length is rejected, not ingested.

tests/limits/test_hostile_requests.py measures memory use. tests/system/mutants/test_security_mutants.py shows that these tests
can fail.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from tests.api.security.auth_matrix import Scene
from tests.api.security.size_checks import OVERSIZED, Oversized, check_bounds, long_documents
from tests.support.data_files import leaves_no_files
from tests.support.inventory import inventory
from tests.support.servers import RunningServer

Make = Callable[[Scene], Iterator[Oversized]]


def some_long_documents(scene: Scene) -> Iterator[Oversized]:
    """Yield long documents for three operations, one for each limit on the length of a document."""
    return long_documents(scene, ("PutBucketTagging", "DeleteObjects", "CompleteMultipartUpload"))


@pytest.mark.parametrize(
    "make",
    [
        some_long_documents,
        *(pytest.param(each, marks=pytest.mark.full) if each is long_documents else each for each in OVERSIZED),
    ],
)
def test_request_that_exceeds_a_limit_is_rejected_and_has_no_effect(
    guarded: RunningServer, client: Any, scene: Scene, make: Make
) -> None:
    """S-04: The response is 400 or 413, and the request has no effect."""
    before = inventory(client, scene.bucket)
    with leaves_no_files(guarded.data_dir):
        check_bounds(scene, list(make(scene)))
        assert inventory(client, scene.bucket) == before
