"""The backend that keeps blobs in one process's memory, with an optional snapshot file."""
