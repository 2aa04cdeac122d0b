"""Code shared by all remote backends: retries, multipart uploads in bounded memory, and resumable downloads."""

from bleepstore.storage.remote.backend import RemoteStorage

__all__ = ["RemoteStorage"]
