"""The administration APIs over HTTP: our own, with one module for each resource, and MinIO's in `minio`.

May import `s3`, `core` and everything below them.
"""
