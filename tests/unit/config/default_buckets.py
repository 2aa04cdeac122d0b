"""Parses `server.default_buckets`. tests/limits measures the cost of a very long list."""

from __future__ import annotations

import pytest

from bleepstore.config import load_config
from bleepstore.config.kinds import ConfigError
from bleepstore.config.values.buckets import DefaultBucket


def buckets(text: str) -> tuple[DefaultBucket, ...]:
    return load_config({"server.default_buckets": text}, {}).server.default_buckets


def refuse_far_too_many() -> None:
    with pytest.raises(ConfigError, match="at most 1000 buckets"):
        buckets(",".join(f"bucket-{number}" for number in range(100_000)))
