"""Accepts MinIO's variables and command line, and recognises its data directory."""

from typing import TYPE_CHECKING

from bleepstore.util.legacy_imports import forward_missing_names

if not TYPE_CHECKING:
    __getattr__ = forward_missing_names(__name__)
