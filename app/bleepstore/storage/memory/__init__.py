"""The backend that keeps blobs in one process's memory, with an optional snapshot file."""

from typing import TYPE_CHECKING

from bleepstore.util.legacy_imports import forward_missing_names

if TYPE_CHECKING:
    from bleepstore.storage.memory.backend import MemoryStorage as MemoryStorage
else:
    __getattr__ = forward_missing_names(__name__)
