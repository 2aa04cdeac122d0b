"""Parses the headers, bodies and forms of S3 requests."""
