"""Rewinds a bucket to an earlier time, and forks it, by writing rows that share the bytes of old versions."""
