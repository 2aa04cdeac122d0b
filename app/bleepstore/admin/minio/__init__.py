"""MinIO's admin API, as used by `mc admin`, `mc quota` and minio-py.

The `api` module routes each request by looking it up in the table in the `operations` module.
"""

from typing import TYPE_CHECKING

from bleepstore.util.legacy_imports import forward_missing_names

if not TYPE_CHECKING:
    __getattr__ = forward_missing_names(__name__)
