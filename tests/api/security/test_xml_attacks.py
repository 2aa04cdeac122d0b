"""S-03: Tests over HTTP that malicious XML is rejected, opens no external resource and changes nothing.

tests/limits/test_hostile_requests.py measures time and memory. tests/system/mutants/test_security_mutants.py shows that these
tests can fail.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from bleepstore.s3.views.buckets import unconfigured
from tests.api.security.auth_matrix import RULES, Scene
from tests.api.security.document_check import bait, check_hostile_documents
from tests.api.security.xml_attacks import READ_NO_DOCUMENT, ROOTS
from tests.support.inventory import inventory

# All operations share one parser. The quick suite tests only these.
TYPICAL = ("CreateBucket", "PutObjectTagging", "DeleteObjects", "CompleteMultipartUpload")


def test_every_operation_with_a_body_is_classified_as_xml_or_not() -> None:
    with_body = {rule.operation for rule in RULES if rule.method in ("PUT", "POST")}
    refused = {rule.operation for rule in unconfigured.bp.rules}
    assert with_body - refused - READ_NO_DOCUMENT == set(ROOTS)


@pytest.mark.parametrize(
    "operation", [each if each in TYPICAL else pytest.param(each, marks=pytest.mark.full) for each in ROOTS]
)
def test_malicious_xml_is_rejected_and_changes_nothing(
    client: Any, scene: Scene, tmp_path: Path, operation: str
) -> None:
    """S-03: The response is 400, and the server opens no file and no network address."""
    before = inventory(client, scene.bucket)
    with bait(tmp_path) as laid:
        check_hostile_documents(scene, laid, operation)
    assert inventory(client, scene.bucket) == before
