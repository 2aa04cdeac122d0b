"""MinIO's admin API, which `mc admin`, `mc quota` and minio-py use. `api` dispatches to the table in `operations`."""

from typing import TYPE_CHECKING

from bleepstore.util.legacy_imports import forward_missing_names

if not TYPE_CHECKING:
    __getattr__ = forward_missing_names(__name__)
