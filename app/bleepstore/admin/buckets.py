"""Admin API views for bucket usage, bucket quotas and user quotas."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any

import flask

from bleepstore import runtime
from bleepstore.admin.call import PAGED, Paging, allowed, call, date
from bleepstore.admin.fields import Fields
from bleepstore.core import iterate, lookup
from bleepstore.core.buckets import crud as buckets, quotas
from bleepstore.core.buckets.noncurrent import NoncurrentSizes
from bleepstore.core.buckets.usage import read_usage
from bleepstore.core.mode import Effect
from bleepstore.domain.config.names import READ_ONLY, TRASH
from bleepstore.domain.dates import exact_time
from bleepstore.domain.errors import NoSuchBucket
from bleepstore.domain.quotas import Quota
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.types import Bucket, BucketQuery, BucketUsage
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.core.trash import settings as trash
    from bleepstore.domain import trash as records
else:
    records = LazyModule("bleepstore.domain.trash")
    trash = LazyModule("bleepstore.core.trash.settings")

bp = flask.Blueprint("buckets", __name__)

_PAGE = 1_000


@bp.get("/buckets")
@allowed(Effect.READ, "admin:DataUsageInfo", "admin:GetBucketQuota")
def list_buckets() -> dict[str, Any]:
    query = call().query(*PAGED, "prefix")
    paging = Paging.of(query)
    usage, trash_bytes = _usage()
    page = paging.page(
        "buckets",
        _all(query.text("prefix") or "", paging.after),
        lambda bucket: _described(bucket, usage) | _with_trash(bucket, trash_bytes),
    )
    _add_noncurrent_bytes(page["buckets"], usage)
    return page


@bp.get("/buckets/<bucket>")
@allowed(Effect.READ, "admin:DataUsageInfo", "admin:GetBucketQuota")
def get_bucket(bucket: str) -> dict[str, Any]:
    found = lookup.bucket(call().store, bucket)
    rules_of(found).require_configurable()  # a trash's size is shown with its bucket
    usage, trash_bytes = _usage()
    described = _described(found, usage) | _with_trash(found, trash_bytes)
    _add_noncurrent_bytes([described], usage)
    return described


@bp.get("/buckets/<bucket>/quota")
@allowed(Effect.READ, "admin:GetBucketQuota")
def get_bucket_quota(bucket: str) -> dict[str, Any]:
    return _shown(quotas.bucket_quota(call().store, bucket))


@bp.put("/buckets/<bucket>/quota")
@allowed(Effect.WRITE, "admin:SetBucketQuota")
def set_bucket_quota(bucket: str) -> dict[str, Any]:
    fields = _limits()
    quotas.set_bucket_quota(call().store, bucket, fields.number("max_bytes"), fields.number("max_objects"))
    return _shown(quotas.bucket_quota(call().store, bucket))


@bp.get("/users/<name>/quota")
@allowed(Effect.READ, "admin:GetUser")
def get_user_quota(name: str) -> dict[str, Any]:
    return _shown(quotas.user_quota(call().store, name))


@bp.put("/users/<name>/quota")
@allowed(Effect.WRITE, "admin:SetBucketQuota")
def set_user_quota(name: str) -> dict[str, Any]:
    fields = _limits()
    quotas.set_user_quota(call().store, name, fields.number("max_bytes"), fields.number("max_objects"))
    return _shown(quotas.user_quota(call().store, name))


def _shown(quota: Quota) -> dict[str, Any]:
    """Unfinished uploads are counted only under a limit on bytes."""
    return quota._asdict() | ({"uploads": None, "reserved_bytes": None} if quota.max_bytes is None else {})


def _limits() -> Fields:
    """Return the quota limits in the request body.

    Omitting a limit, or setting it to null, removes it from the quota.
    """
    return call().fields("max_bytes", "max_objects")


def _all(prefix: str, after: str) -> Iterator[Bucket]:
    """Yield the buckets of all owners in name order, starting after `after`."""
    store = call().store
    for listed in iterate.entries(partial(buckets.list_buckets, store), BucketQuery(None, prefix, after, _PAGE)):
        with suppress(NoSuchBucket):  # deleted since it was listed
            yield lookup.bucket(store, listed.name)  # a listing lacks the document that marks a fork


def _usage() -> tuple[dict[str, BucketUsage], Mapping[str, int]]:
    """Return the usage and the size of the trash, each by bucket."""
    usage = runtime.offload_scan(read_usage, call().store.metadata, sys.maxsize)
    return {each.bucket: each for each in usage.largest}, usage.trash_bytes


def _described(bucket: Bucket, usage: dict[str, BucketUsage]) -> dict[str, Any]:
    # The bucket may have been created after `usage` was computed.
    used = usage.get(bucket.name) or BucketUsage(bucket.name, 0, 0, 0)
    return {
        "name": bucket.name,
        "owner": call().store.directory.display_name(bucket.owner_id),
        "owner_id": bucket.owner_id,
        "region": bucket.region,
        "created": date(bucket.created_ms),
        "versioning": bucket.versioning.value or "Unversioned",
        "objects": used.objects,
        "versions": used.versions,
        "size_bytes": used.size_bytes,
        "noncurrent_versions": used.noncurrent_versions,
        "noncurrent_bytes": 0,
        "uploads": used.uploads,
        "upload_bytes": used.upload_bytes,
        "max_bytes": used.max_bytes,
        "max_objects": used.max_objects,
        **_as_fork(bucket),
        **_as_attached(bucket),
    }


def _add_noncurrent_bytes(described: list[dict[str, Any]], usage: dict[str, BucketUsage]) -> None:
    """Fill in the sizes for all the buckets at once, so that the request waits only once for large ones."""
    store, versioned = call().store, [each for each in described if each["noncurrent_versions"]]
    usages = [usage[each["name"]] for each in versioned]
    sizes = runtime.offload_scan(store.features[NoncurrentSizes].of, store.metadata, usages)
    for each in versioned:
        each["noncurrent_bytes"] = sizes[each["name"]]


def _with_trash(bucket: Bucket, trash_bytes: Mapping[str, int]) -> dict[str, Any]:
    if TRASH not in bucket.documents:
        return {"trash_keep": None, "trash_bytes": trash_bytes[bucket.name]} if bucket.name in trash_bytes else {}
    keep_s = trash.Pair(bucket.name, bucket, trash.find_trash(call().store.metadata, bucket.name)).keep_s
    return {"trash_keep": keep_s and records.keep_text(keep_s), "trash_bytes": trash_bytes.get(bucket.name, 0)}


def _as_attached(bucket: Bucket) -> dict[str, str]:
    attachment = rules_of(bucket).attachment
    if attachment is None:
        return {}
    state = "read-only" if lookup.write_through(call().store, bucket) is None else "writable"
    return {"origin": attachment.origin, "origin_state": state if READ_ONLY in bucket.documents else "taken-over"}


def _as_fork(bucket: Bucket) -> dict[str, str]:
    fork = rules_of(bucket).fork
    if fork is None:
        return {}
    state = "unfinished" if not fork.is_finished else "frozen" if READ_ONLY in bucket.documents else "writable"
    return {"fork_of": fork.source, "fork_time": exact_time(fork.at_ms), "fork_state": state}
