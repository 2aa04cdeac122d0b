"""Access logs of buckets."""
