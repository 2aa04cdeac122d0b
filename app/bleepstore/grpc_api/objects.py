"""GetObject, HeadObject, DeleteObject and CopyObject."""

from __future__ import annotations

from typing import Final

from bleepstore.domain.errors import InvalidArgument
from bleepstore.grpc_api.call import Call, read_document
from bleepstore.grpc_api.fields import (
    VERSION_ID,
    attribute_headers,
    condition_headers,
    object_info,
    object_target,
    text_in,
    time_in,
)
from bleepstore.grpc_api.relay import CHUNK_BYTES
from bleepstore.grpc_api.v1 import object_store_pb2 as pb

_WITH_CHECKSUM: Final = {"x-amz-checksum-mode": "ENABLED"}


async def get_object(call: Call, request: pb.GetObjectRequest) -> None:
    headers = _WITH_CHECKSUM | condition_headers(request.conditions) | _range_header(request.range)
    response = await call.forward("GET", object_target(request.bucket, request.key, request.version_id), headers)
    offset = int(response.headers.get("content-range", "0").removeprefix("bytes ").partition("-")[0])
    info: pb.ObjectInfo | None = object_info(response.headers)
    while (data := await response.read(CHUNK_BYTES)) or info is not None:
        await call.send(pb.GetObjectResponse(info=info, offset=offset, data=data))
        info, offset = None, offset + len(data)


async def head_object(call: Call, request: pb.HeadObjectRequest) -> pb.HeadObjectResponse:
    headers = _WITH_CHECKSUM | condition_headers(request.conditions)
    response = await call.forward("HEAD", object_target(request.bucket, request.key, request.version_id), headers)
    return pb.HeadObjectResponse(info=object_info(response.headers))


async def delete_object(call: Call, request: pb.DeleteObjectRequest) -> pb.DeleteObjectResponse:
    headers = condition_headers(pb.Conditions(if_match=request.if_match))
    response = await call.forward("DELETE", object_target(request.bucket, request.key, request.version_id), headers)
    return pb.DeleteObjectResponse(
        version_id=response.headers.get(VERSION_ID),
        delete_marker=response.headers.get("x-amz-delete-marker") == "true",
    )


async def copy_object(call: Call, request: pb.CopyObjectRequest) -> pb.CopyObjectResponse:
    if not (request.source_bucket and request.source_key):
        raise InvalidArgument("A copy needs both source_bucket and source_key.")
    headers = condition_headers(request.conditions) | condition_headers(request.source_conditions, "x-amz-copy-source-")
    source = object_target(request.source_bucket, request.source_key, request.source_version_id)
    # Policies compare this header as text (s3:x-amz-copy-source), so it is spelled as the SDKs spell it.
    headers["x-amz-copy-source"] = source.removeprefix("/").replace("%2F", "/")
    if request.HasField("attributes"):
        headers |= attribute_headers(request.attributes) | {"x-amz-metadata-directive": "REPLACE"}
    response = await call.forward("PUT", object_target(request.bucket, request.key), headers)
    result = await read_document(response)
    return pb.CopyObjectResponse(
        etag=text_in(result, "ETag").strip('"'),
        version_id=response.headers.get(VERSION_ID),
        last_modified=time_in(result, "LastModified"),
    )


def _range_header(wanted: pb.Range) -> dict[str, str]:
    if wanted.offset < 0:
        if wanted.length:
            raise InvalidArgument("A range with a negative offset takes no length.")
        return {"range": f"bytes={wanted.offset}"}
    if wanted.length:
        return {"range": f"bytes={wanted.offset}-{wanted.offset + wanted.length - 1}"}
    return {"range": f"bytes={wanted.offset}-"} if wanted.offset else {}
