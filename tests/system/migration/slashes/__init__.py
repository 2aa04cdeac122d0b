"""Stores that treat the slashes in keys as MinIO does (specs/slashes.md)."""
