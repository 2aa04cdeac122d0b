"""The sub-resources that AWS knows: query parameters that select another operation than the base one.

A known name never runs the base operation, even if only the other level has such a sub-resource: `PUT key?policy` must
not overwrite an object. So buckets and objects share one set of names. A test compares it with the service model of
botocore. `uploadId` and `partNumber`, which are parameters in that model, also select operations: see
app/bleepstore/s3/routing/router.py.
"""

from __future__ import annotations

OF_BUCKETS = frozenset(
    {
        "abac",
        "accelerate",
        "acl",
        "analytics",
        "cors",
        "delete",
        "encryption",
        "intelligent-tiering",
        "inventory",
        "lifecycle",
        "location",
        "logging",
        "metadataAnnotationTable",
        "metadataConfiguration",
        "metadataInventoryTable",
        "metadataJournalTable",
        "metadataTable",
        "metrics",
        "notification",
        "object-lock",
        "ownershipControls",
        "policy",
        "policyStatus",
        "publicAccessBlock",
        "replication",
        "requestPayment",
        "session",
        "tagging",
        "uploads",
        "versioning",
        "versions",
        "website",
    }
)
OF_OBJECTS = frozenset(
    {
        "acl",
        "annotation",
        "attributes",
        "encryption",
        "legal-hold",
        "renameObject",
        "restore",
        "retention",
        "select",
        "tagging",
        "torrent",
        "uploads",
    }
)

# Our own. Its name begins with the server's, so that no operation of AWS will ever have it.
ARCHIVE = "bleepstore-archive"

BUCKET_SUBRESOURCES = OBJECT_SUBRESOURCES = OF_BUCKETS | OF_OBJECTS | {ARCHIVE}
