"""The backend for Azure Blob Storage."""

from typing import TYPE_CHECKING

from bleepstore.util.legacy_imports import forward_missing_names

if TYPE_CHECKING:
    from bleepstore.storage.azure.backend import AzureStorage as AzureStorage
else:
    __getattr__ = forward_missing_names(__name__)
