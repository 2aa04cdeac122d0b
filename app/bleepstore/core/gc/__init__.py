"""Garbage collection: the sweep, which deletes unreferenced blobs, orphans and stale uploads.

Invariant I4 in DESIGN.md states when it is safe to delete a blob.
"""
