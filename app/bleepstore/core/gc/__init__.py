"""Garbage collection, also called the sweep.

It deletes blobs that have lost their last reference, blobs that the metadata has no record of (orphans), and stale
uploads. Invariant I4 in DESIGN.md states when it is safe to delete a blob.
"""
