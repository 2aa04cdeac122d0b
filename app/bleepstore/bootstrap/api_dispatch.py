"""Detects requests for the other APIs on the S3 port: AWS IAM and STS, MinIO's admin API and Iceberg's catalogue.

The code of each API is imported on its first request.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Final

from bleepstore.domain.names import bucket_of_host
from bleepstore.s3.routing.routed import Api, Incoming
from bleepstore.s3.routing.service_paths import ICEBERG_PREFIX, MINIO_ADMIN_PATHS
from bleepstore.util.lazy_import import LazyModule

_FORM: Final = "application/x-www-form-urlencoded"


def _is_for_iam(incoming: Incoming) -> bool:
    """Return whether a request is an IAM or STS call: a form POST to "/", or a query with Action and Version."""
    path, _, query = incoming.raw_target.partition("?")
    if path != "/":
        return False
    if incoming.method == "POST" and (incoming.headers.get("content-type") or "").startswith(_FORM):
        return True
    return "&Action=" in f"&{query}" and "&Version=" in f"&{query}"


def _is_for_minio_admin(incoming: Incoming) -> bool:
    """Return whether a request is for MinIO's admin API rather than for a bucket named minio.

    The paths look alike, but MinIO's admin clients sign their requests with an empty region, and S3 clients do not.
    """
    if not incoming.raw_target.startswith(MINIO_ADMIN_PATHS):
        return False
    return "//s3/aws4_request" in (incoming.headers.get("authorization") or "")


def _is_for_iceberg(domains: Sequence[str], incoming: Incoming) -> bool:
    if not incoming.raw_target.startswith(ICEBERG_PREFIX) or incoming.method == "OPTIONS":
        return False
    return bucket_of_host(incoming.headers.get("host") or "", domains) is None


def apis(domains: Sequence[str]) -> tuple[Api, ...]:
    return (
        Api("IAM", _is_for_iam, LazyModule("bleepstore.iam.wire")),
        Api("MinioAdmin", _is_for_minio_admin, LazyModule("bleepstore.admin.minio.api")),
        Api("Iceberg", partial(_is_for_iceberg, domains), LazyModule("bleepstore.iceberg.wire")),
    )
