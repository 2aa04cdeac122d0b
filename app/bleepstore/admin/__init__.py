"""The HTTP administration APIs: BleepStore's own, with one module per resource, and MinIO's in `minio`.

This package may import `s3`, `core` and the layers below them.
"""
