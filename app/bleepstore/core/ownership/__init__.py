"""Verifies that a backend's directory, file or bucket belongs to this store before blobs are written or deleted there.

See specs/places.md.
"""
