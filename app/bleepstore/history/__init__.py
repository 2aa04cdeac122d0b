"""Rewinds and forks a bucket, and restores from its trash, by writing rows that share the bytes of old versions."""
