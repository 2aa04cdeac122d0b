"""Prometheus metrics. Each worker counts in its own memory-mapped file, and a scrape adds the files up."""

from typing import TYPE_CHECKING

from bleepstore.util.legacy_imports import forward_missing_names

if not TYPE_CHECKING:
    __getattr__ = forward_missing_names(__name__)
