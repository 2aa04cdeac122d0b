"""Decides where data, keys, certificates and logs are, and describes those locations."""

from typing import TYPE_CHECKING

from bleepstore.util.legacy_imports import forward_missing_names

if not TYPE_CHECKING:
    __getattr__ = forward_missing_names(__name__)
