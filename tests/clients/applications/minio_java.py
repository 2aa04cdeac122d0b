"""minio-java: objects, listings, bucket settings, and a resumed upload."""

from __future__ import annotations

from tests.clients.applications import java
from tests.clients.applications.workspace import Application, Grant, Workspace

GRANTS = (
    Grant("GetBucketLocation ListBucket ListBucketVersions ListBucketMultipartUploads"),
    Grant("GetBucketTagging GetBucketVersioning GetBucketObjectLockConfiguration GetBucketNotification"),
    Grant("GetReplicationConfiguration GetLifecycleConfiguration PutLifecycleConfiguration"),
    Grant("GetEncryptionConfiguration PutEncryptionConfiguration"),
    Grant("GetObject PutObject DeleteObject AbortMultipartUpload ListMultipartUploadParts", "*"),
    Grant("GetObjectTagging PutObjectTagging GetObjectLegalHold GetObjectRetention PutObjectRetention", "*"),
)


def prepare(work: Workspace) -> None:
    java.prepare(work, "minio-java")


def life_cycle(work: Workspace) -> None:
    java.run_tests(work, "Operations")


APPLICATION = Application("minio-java", GRANTS, life_cycle, prepare, has_object_lock=True)
