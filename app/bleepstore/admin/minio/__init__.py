"""MinIO's admin API, as used by `mc admin`, `mc quota` and minio-py.

The `api` module routes each request by looking it up in the table in the `operations` module.
"""
