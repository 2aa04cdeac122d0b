"""The backend that stores all blobs in one SQLite file."""
