"""The settings of scheduled backups and of safety copies."""

from __future__ import annotations

from bleepstore.config.kinds import Flag, Integer, Text, setting
from bleepstore.config.paths.relative import FilePath
from bleepstore.config.sections.storage import endpoint
from bleepstore.util.frozen import frozen_dataclass

ENGINES = ("sqlite", "raft", "postgres")  # the metadata engines that `bleepstore backup` supports
EVERY_MAX_S = 365 * 86_400


def _repository(text: str) -> str | None:
    is_bucket = text.startswith("s3://") and text.removeprefix("s3://").partition("/")[0] and "@" not in text
    return None if not text or text.startswith("/") or is_bucket else "expected an absolute path, or s3://bucket/prefix"


@frozen_dataclass
class Backup:
    repository: str = setting(
        "", Text(_repository), "absolute path or s3://bucket/prefix for scheduled backups; empty: disabled"
    )
    endpoint_url: str = setting(
        "", Text(endpoint, drops_login=True), "URL of the repository's S3-compatible service; empty: use AWS"
    )
    every_s: int = setting(86_400, Integer(1, EVERY_MAX_S), "seconds from the end of one scheduled backup to the next")
    keep: int = setting(7, Integer(0, 100_000), "number of scheduled snapshots to keep; 0: all")
    metadata_only: bool = setting(False, Flag(), "leave the blobs out of scheduled backups")
    scratch_dir: str = setting(
        "", FilePath(), "directory for a scheduled backup's temporary copy of the metadata; empty: the data directory"
    )
    safety_copy_every_s: int = setting(
        6 * 3_600,
        Integer(0, EVERY_MAX_S),
        "seconds between safety copies of the metadata, with the sqlite engine and the local backend; 0: disabled",
    )
