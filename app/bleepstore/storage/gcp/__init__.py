"""The backend for Google Cloud Storage."""

from typing import TYPE_CHECKING

from bleepstore.util.legacy_imports import forward_missing_names

if TYPE_CHECKING:
    from bleepstore.storage.gcp.backend import GcpStorage as GcpStorage
else:
    __getattr__ = forward_missing_names(__name__)
