"""Verifies that a storage location belongs to this store before blobs are written or deleted there.

A storage location is where a backend keeps its blobs, such as a directory, a database file or a bucket.
See specs/places.md.
"""
