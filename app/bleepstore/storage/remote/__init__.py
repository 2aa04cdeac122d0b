"""Code shared by all remote backends: retries, multipart uploads in bounded memory, and resumable downloads."""

from typing import TYPE_CHECKING

from bleepstore.util.legacy_imports import forward_missing_names

if TYPE_CHECKING:
    from bleepstore.storage.remote.backend import RemoteStorage as RemoteStorage
else:
    __getattr__ = forward_missing_names(__name__)
