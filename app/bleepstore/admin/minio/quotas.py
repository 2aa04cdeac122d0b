"""The operations behind `mc quota`, which limits the size of a bucket."""

from __future__ import annotations

from bleepstore.admin.minio.call import BadRequest, Call, NoSuchOperation, json_response
from bleepstore.core.buckets import quotas
from bleepstore.s3.request import S3Response


def put(call: Call) -> S3Response:
    """Set a bucket's size quota, or remove it if the size is 0.

    MinIO's API has no field for an object count quota. If the bucket has such a quota, it is left unchanged.
    """
    bucket, fields = call.need("bucket"), call.fields()
    if fields.text("quotatype") not in ("", "hard"):
        raise BadRequest("The only type of quota is hard.")
    if fields.number("rate") or fields.number("requests"):
        raise NoSuchOperation("A quota limits the bytes of a bucket, but neither bandwidth nor requests.")
    store = call.request.store
    max_bytes = fields.number("size") or fields.number("quota") or None
    quotas.set_bucket_quota(store, bucket, max_bytes, quotas.bucket_quota(store, bucket).max_objects)
    return json_response()


def info(call: Call) -> S3Response:
    max_bytes = quotas.bucket_quota(call.request.store, call.need("bucket")).max_bytes
    if max_bytes is None:
        return json_response({"quota": 0, "size": 0})
    return json_response({"quota": max_bytes, "size": max_bytes, "quotatype": "hard"})
