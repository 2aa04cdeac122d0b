"""S-08: Tests that a client cannot set an object's internal metadata.

tests/system/mutants/test_security_mutants.py shows that these tests can fail.
"""

from __future__ import annotations

from typing import Any

import pytest

from tests.api.security.auth_matrix import Scene
from tests.api.security.internal_metadata import check_internal_metadata
from tests.support.servers import RunningServer


@pytest.mark.ci
def test_clients_cannot_set_internal_metadata(guarded: RunningServer, scene: Scene) -> None:
    """S-08: The test tries headers, copies, forms and XML documents."""
    check_internal_metadata(guarded.data_dir, scene)


def test_reserved_names_have_no_special_meaning_in_user_metadata(client: Any, scene: Scene) -> None:
    """S-08: A name that is special elsewhere has no special meaning after x-amz-meta-, even in a copy."""
    client.put_object(Bucket=scene.bucket, Key="plain", Body=b"body")
    metadata = {"x-amz-acl": "public-read", "content-type": "text/html", "owner-id": "1", "x-amz-version-id": "1"}
    client.put_object(Bucket=scene.bucket, Key="named", Body=b"body", Metadata=metadata)
    client.copy_object(Bucket=scene.bucket, Key="copy", CopySource={"Bucket": scene.bucket, "Key": "named"})
    plain = _described(client, scene, "plain")
    for key in ("named", "copy"):
        assert _described(client, scene, key) == {
            **plain,
            **{f"x-amz-meta-{name}": metadata[name] for name in metadata},
        }


def _described(client: Any, scene: Scene, key: str) -> dict[str, str]:
    headers = client.head_object(Bucket=scene.bucket, Key=key)["ResponseMetadata"]["HTTPHeaders"]
    changing = ("date", "last-modified", "x-amz-request-id", "x-amz-id-2")
    return {name: value for name, value in headers.items() if name not in changing}
