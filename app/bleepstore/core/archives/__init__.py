"""Transfers many objects in one request, by downloading a tar or ZIP archive or by extracting an uploaded tar."""

from typing import TYPE_CHECKING

from bleepstore.util.legacy_imports import forward_missing_names

if not TYPE_CHECKING:
    __getattr__ = forward_missing_names(__name__)
