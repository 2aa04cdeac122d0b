"""The backend that stores each blob as a file."""

from typing import TYPE_CHECKING

from bleepstore.util.legacy_imports import forward_missing_names

if TYPE_CHECKING:
    from bleepstore.storage.local.backend import LocalStorage as LocalStorage
else:
    __getattr__ = forward_missing_names(__name__)
