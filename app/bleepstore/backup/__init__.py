"""Online backups: creating, scheduling, verifying, restoring and pruning the snapshots in a backup repository."""

from typing import TYPE_CHECKING

from bleepstore.util.legacy_imports import forward_missing_names

if not TYPE_CHECKING:
    __getattr__ = forward_missing_names(__name__)
