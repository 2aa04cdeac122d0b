"""Chooses the S3 operation for a request's method, path and query."""
