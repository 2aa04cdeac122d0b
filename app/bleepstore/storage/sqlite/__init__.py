"""The backend that stores all blobs in one SQLite file."""

from typing import TYPE_CHECKING

from bleepstore.util.legacy_imports import forward_missing_names

if TYPE_CHECKING:
    from bleepstore.storage.sqlite.backend import SqliteStorage as SqliteStorage
else:
    __getattr__ = forward_missing_names(__name__)
