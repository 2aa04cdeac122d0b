"""Tells a commit that a power cut has torn from other damage to RocksDB's write-ahead log.

The disk may keep any pages of a commit that was not synced yet. RocksDB tolerates only a missing end, or else drops
everything after any damage. The engine syncs each commit before it writes the next, so only the last can be torn.
"""

from __future__ import annotations

import re
import struct
from pathlib import Path
from typing import Final

from rocksdict import AccessType, DBRecoveryMode, Options, Rdict

from bleepstore.util import durable_files

PAGE_BYTES: Final = 4_096
KEPT_SUFFIX: Final = ".torn"
_LOST_PAGE_END: Final = bytes(7)  # as long as the header of a record
_BATCH_HEADER: Final = struct.Struct("<QI")  # the sequence number, and the count of the entries that follow
_PUT: Final = 1  # the type of an entry


def is_last_commit_torn(directory: str, first_key: bytes) -> bool:
    """Return whether a page of the log is missing, and no commit begins after the damaged one.

    Each write batch must begin by putting `first_key`, which marks it even where the log's framing is lost.
    """
    options = Options(raw_mode=True)
    options.set_wal_recovery_mode(DBRecoveryMode.point_in_time())
    try:
        database = Rdict(directory, options=options, access_type=AccessType.read_only(False))
    except Exception:  # the damage is not in the log
        return False
    last_intact = database.latest_sequence_number()
    database.close()
    first_entry = re.compile(re.escape(bytes((_PUT, len(first_key))) + first_key))
    log, start = b"", 0
    for path in _logs(directory):
        log, start = path.read_bytes(), 0
        for match in first_entry.finditer(log, _BATCH_HEADER.size):
            sequence, _ = _BATCH_HEADER.unpack_from(log, match.start() - _BATCH_HEADER.size)
            if sequence > last_intact + 1:
                return False
            if sequence <= last_intact:
                start = match.start()
    ends = (*range(start - start % PAGE_BYTES + PAGE_BYTES, len(log), PAGE_BYTES), len(log))
    return any(log.endswith(_LOST_PAGE_END, 0, end) for end in ends)


def keep_logs(directory: str) -> list[str]:
    """Copy the logs to names that RocksDB ignores, and return the copies' paths."""
    for path in (logs := _logs(directory)):
        durable_files.replace(f"{path}{KEPT_SUFFIX}", path.read_bytes())
    return [f"{path}{KEPT_SUFFIX}" for path in logs]


def _logs(directory: str) -> list[Path]:
    return sorted(Path(directory).glob("*.log"), key=lambda each: (len(each.name), each.name))
