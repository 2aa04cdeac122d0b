"""Reads settings from the configuration file, the environment and the flags."""

from typing import TYPE_CHECKING

from bleepstore.util.legacy_imports import forward_missing_names

if not TYPE_CHECKING:
    __getattr__ = forward_missing_names(__name__)
