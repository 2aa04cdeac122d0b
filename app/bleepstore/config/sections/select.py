"""The limits of S3 Select."""

from __future__ import annotations

from bleepstore.config.kinds import Integer, Size, setting
from bleepstore.util.frozen import frozen_dataclass


@frozen_dataclass
class Select:
    queries_max: int = setting(2, Integer(1, 64), "maximum number of queries that each worker runs at once")
    memory_bytes: int = setting(1 << 30, Size(512 << 20, 1 << 40), "memory limit of one query")
    timeout_s: int = setting(600, Integer(1, 86_400), "time limit of one query, in seconds")
