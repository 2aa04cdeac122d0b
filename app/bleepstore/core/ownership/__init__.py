"""Verifies that each storage location belongs to this store before blobs are written or deleted there.

See specs/places.md.
"""
