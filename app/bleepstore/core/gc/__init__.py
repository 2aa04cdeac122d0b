"""Garbage collection. The sweep deletes unreferenced blobs, orphans and stale uploads when that is safe (I4)."""
