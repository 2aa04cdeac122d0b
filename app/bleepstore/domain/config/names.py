"""The names under which some configurations are stored in `Bucket.documents`.

Many requests check whether a bucket has these configurations. Defining the names here lets them do so without importing
the modules that parse the configurations.
"""

from __future__ import annotations

from typing import Final

ACCESS_LOG: Final = "logging"
CORS: Final = "cors"
METRICS: Final = "metrics"
NOTIFICATION: Final = "notification"
REPLICATION: Final = "replication"
REMOTE_TARGETS: Final = "replication_targets"
LIFECYCLE: Final = "lifecycle"
ORIGIN: Final = "origin"
ORIGIN_FINDINGS: Final = "origin_findings"
ORIGIN_WRITES: Final = "origin_writes"
FORK: Final = "fork"
RECOVERED: Final = "recovered"  # the bucket holds objects whose owner is unknown; the text names the command
TRASH: Final = "trash"  # the bucket's trash is on; also the operation in the change feed for a trash's own changes
TRASH_OF: Final = "trash_of"  # the bucket is a trash
TRASH_SUCCESSORS: Final = "trash_successors"  # of a trash; see core/trash/successors.py
READ_ONLY: Final = "read_only"  # its text says why, after "The bucket is read-only, because"

FIRST_SCAN: Final = "origin-index"  # the operation in the change feed for an origin's first scan
WITHOUT_EVENTS: Final = (FIRST_SCAN, FORK, TRASH)

TRASH_SUFFIX: Final = "--trash"  # of the name of a bucket that is a trash
TRASH_HEADER: Final = "x-bleepstore-trash"  # the stored header that describes an entry of a trash

# The elements with which MinIO exempts keys or deletions from versioning. This server has no such exceptions.
MINIO_VERSIONING_ELEMENTS: Final = ("ExcludedPrefixes", "ExcludeFolders", "PurgeOnDelete")
