"""AWS's sub-resources: the query parameters that select an operation, such as `?tagging` or `?policy`.

Buckets and objects share one set of names. A bucket sub-resource on an object URL is therefore rejected rather than
ignored, and vice versa. For example, `PUT key?policy` must not run PutObject and overwrite the object.

A test compares the set with botocore's service model. `uploadId` and `partNumber` are ordinary parameters in that
model, but they also select operations (see s3/routing/router.py).
"""

from __future__ import annotations

from bleepstore.domain.find import ROWS, USAGE
from bleepstore.s3.routing.rule import Level

OF_BUCKETS = frozenset(
    {
        "abac",
        "accelerate",
        "acl",
        "analytics",
        "cors",
        "default-storage-class",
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

# BleepStore's own sub-resources. The prefix keeps them from colliding with a future AWS name.
ARCHIVE = "bleepstore-archive"
OUR_OWN = frozenset({ARCHIVE, ROWS, USAGE})
# MinIO's, for `mc replicate`.
OF_MINIO = frozenset({"replication-metrics", "replication-reset", "replication-reset-status"})
# MinIO's, for listening to the events of one bucket or of all buckets.
EVENTS = "events"
# AWS's, for GetPart. It counts only beside `uploadId`, so an object's URL may use the name for its own purposes.
PART = "part"
# These select operations of MinIO and of AWS's directory buckets. A GET must not return a listing or the object instead.
UNIMPLEMENTED = {
    Level.SERVICE: frozenset({"max-directory-buckets"}),
    Level.BUCKET: frozenset(
        {"minio-inventory", "qos", "qos-metrics", "replication-check", "replication-reset-cancel", "session"}
    ),
    Level.OBJECT: frozenset({"lambdaArn"}),
}

OBJECT_SUBRESOURCES = OF_BUCKETS | OF_OBJECTS | OF_MINIO | OUR_OWN
BUCKET_SUBRESOURCES = OBJECT_SUBRESOURCES | {EVENTS}
