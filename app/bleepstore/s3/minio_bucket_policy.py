"""Makes a bucket policy from one of MinIO's clients refuse the actions that it refuses in MinIO (decision 0101).

The rewritten text is the policy. The text that was sent is kept in a second document, and only those clients get it.
"""

from __future__ import annotations

import json
from contextlib import suppress
from typing import Final

from bleepstore.auth.authz.resource import POLICY_DOCUMENT, POLICY_SENT_DOCUMENT
from bleepstore.core.buckets import policy as bucket_policy
from bleepstore.core.buckets.version_grants import without_leftovers
from bleepstore.core.store import Store
from bleepstore.domain.names import new_op_id
from bleepstore.domain.types import Bucket
from bleepstore.migration.minio.policies import with_restricted_actions
from bleepstore.util.text_files import decoded

_FAULTS: Final = (ValueError, LookupError, TypeError, AttributeError, RecursionError)


def put_policy(store: Store, bucket: Bucket, document: bytes, user_agent: str) -> None:
    """Raises: the errors of `bucket_policy.put_policy`."""
    wanted: bytes | None = document
    if "minio-go" in user_agent:
        wanted = without_leftovers(bucket.documents.get(POLICY_DOCUMENT), document)
    if wanted is None:
        bucket_policy.delete_policy(store, bucket)
    elif (rewritten := _rewritten(wanted)) is None:
        bucket_policy.put_policy(store, bucket, wanted)
    else:
        bucket_policy.check_policy(store, bucket, wanted)  # the rewriting must not hide a fault, such as a repeated key
        bucket_policy.put_policy(store, bucket, rewritten.encode())
        store.metadata.put_document(bucket.name, POLICY_SENT_DOCUMENT, decoded(wanted).lstrip(), new_op_id())


def as_sent(bucket: Bucket) -> str:
    """Return the text that was sent, unless the policy has been replaced since. Raises: NoSuchBucketPolicy."""
    stored, sent = bucket_policy.policy_text(bucket), bucket.documents.get(POLICY_SENT_DOCUMENT)
    return sent if sent and _rewritten(sent.encode()) == stored else stored


def _rewritten(document: bytes) -> str | None:
    """Return None if nothing changes, or if the validation will refuse the policy."""
    with suppress(*_FAULTS):
        sent = json.loads(decoded(document))
        if (new := with_restricted_actions(sent)) != sent:
            return json.dumps(new, ensure_ascii=False, separators=(",", ":"))
    return None
