"""CreateBucket, DeleteBucket, ListBuckets and ListObjects."""

from __future__ import annotations

from typing import Final
from urllib.parse import unquote_plus

from bleepstore.grpc_api.call import Call, read_document
from bleepstore.grpc_api.fields import bucket_target, query_string, text_in, time_in
from bleepstore.grpc_api.v1 import object_store_pb2 as pb

BUCKETS_MAX: Final = 10_000  # on one page


async def create_bucket(call: Call, request: pb.CreateBucketRequest) -> pb.CreateBucketResponse:
    await call.forward("PUT", bucket_target(request.bucket))
    return pb.CreateBucketResponse()


async def delete_bucket(call: Call, request: pb.DeleteBucketRequest) -> pb.DeleteBucketResponse:
    await call.forward("DELETE", bucket_target(request.bucket))
    return pb.DeleteBucketResponse()


async def list_buckets(call: Call, request: pb.ListBucketsRequest) -> pb.ListBucketsResponse:
    query: dict[str, str | int] = {
        "prefix": request.prefix,
        "max-buckets": request.max_buckets or BUCKETS_MAX,
        "continuation-token": request.continuation_token,
    }
    page = await read_document(await call.forward("GET", "/" + query_string(query)))
    return pb.ListBucketsResponse(
        buckets=[
            pb.ListBucketsResponse.Bucket(name=text_in(each, "Name"), created=time_in(each, "CreationDate"))
            for each in page.iter("Bucket")
        ],
        next_continuation_token=text_in(page, "ContinuationToken"),
    )


async def list_objects(call: Call, request: pb.ListObjectsRequest) -> pb.ListObjectsResponse:
    query: dict[str, str | int] = {
        "list-type": 2,
        "encoding-type": "url",  # XML cannot carry every key
        "prefix": request.prefix,
        "delimiter": request.delimiter,
        "start-after": request.start_after,
        "max-keys": request.max_keys,
        "continuation-token": request.continuation_token,
    }
    page = await read_document(await call.forward("GET", bucket_target(request.bucket, query)))
    return pb.ListObjectsResponse(
        objects=[
            pb.ListObjectsResponse.Entry(
                key=unquote_plus(text_in(each, "Key")),
                size_bytes=int(text_in(each, "Size")),
                etag=text_in(each, "ETag").strip('"'),
                last_modified=time_in(each, "LastModified"),
                storage_class=text_in(each, "StorageClass"),
            )
            for each in page.iter("Contents")
        ],
        common_prefixes=[unquote_plus(text_in(each, "Prefix")) for each in page.iter("CommonPrefixes")],
        next_continuation_token=text_in(page, "NextContinuationToken"),
    )
