"""Reads MinIO's drives, and translates its identities and policies."""
