"""Damaged blobs and database pages."""
