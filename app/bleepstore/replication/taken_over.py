"""Recognises the versions that releases before 0.30 have copied from MinIO's volume, and stored as ordinary replicas.

The take-over's journal (migration/journal.py) lists each of them. It is the only evidence: by their states and times,
they cannot be told from replicas that another site has sent, and may have deleted since.
"""

from __future__ import annotations

import json
import logging
from contextlib import closing
from functools import cached_property
from pathlib import Path
from typing import Any, Final

import apsw

from bleepstore import runtime
from bleepstore.config import Config, ConfigError
from bleepstore.config.minio import take_over_record
from bleepstore.domain.types import Version

JOURNAL_NAME: Final = "minio-journal.db"
_RECORD: Final = "SELECT value FROM records WHERE pair IN (SELECT id FROM pairs) AND (area, name, part) = (?, ?, ?)"

_log = logging.getLogger("bleepstore.replication")


class EarlierTakeOver:
    def __init__(self, directory: Path | None) -> None:
        self._directory = directory

    @classmethod
    def from_config(cls, config: Config) -> EarlierTakeOver:
        return cls(Path(config.metadata.path).absolute().parent if config.metadata.path else None)

    @cached_property
    def has_journal(self) -> bool:
        """Whether the store has such a journal, and everything in it counts as an original."""
        return self._directory is not None and runtime.offload(self._check, self._directory)

    def has_copied(self, version: Version) -> bool:
        if not self.has_journal:
            return False
        rows = runtime.offload(self._read, _RECORD, version.bucket, version.key, version.version_id)
        # The fingerprint ends with the time, which tells successive null versions apart.
        return any(json.loads(value)[0].endswith(f" {version.modified_ms}") for (value,) in rows)

    def _check(self, directory: Path) -> bool:
        try:
            record = take_over_record.read(str(directory))
        except ConfigError:
            return False
        # A MinIO with rules of its own may have been one of two sites, and the journal does not say what it received.
        if record is None or "replication" in record.skipped or not (directory / JOURNAL_NAME).exists():
            return False
        return self._read("PRAGMA user_version") == [(0,)]

    def _read(self, sql: str, *values: str) -> list[Any]:
        """Read without locks or further files, because a migration may be using the journal."""
        assert self._directory is not None
        address = f"{(self._directory / JOURNAL_NAME).as_uri()}?immutable=1"
        try:
            with closing(apsw.Connection(address, apsw.SQLITE_OPEN_READONLY | apsw.SQLITE_OPEN_URI)) as journal:
                return list(journal.execute(sql, values))
        except apsw.Error as error:
            advice = "objects from MinIO's volume may need a resync"
            _log.warning("replication.journal_unreadable", extra={"file": JOURNAL_NAME, "reason": f"{error}; {advice}"})
            return []
