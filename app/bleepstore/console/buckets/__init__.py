"""The list of buckets, and the pages of a bucket's settings."""
