"""Multipart uploads to an S3 service: sending parts, completing uploads, and finding abandoned ones."""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from functools import partial
from typing import Any

from botocore.exceptions import ClientError

from bleepstore.storage.aws.bodies import Etags, body_of, md5_of
from bleepstore.storage.aws.errors import code_of
from bleepstore.storage.remote.retry import Calls, Kind, Trouble, UpstreamError
from bleepstore.storage.remote.upstream import Upload

LISTING_PAGES_MAX = 100_000
PART_PAGES_MAX = 10  # a page lists 1,000 parts

_UPLOAD_GONE = Trouble(Kind.AWAY, "NoSuchUpload", "another program has completed or aborted the upload")
_SIZE_DIFFERS = Trouble(Kind.WRONG, "SizeDiffers")


class AwsUpload(Upload):
    """One multipart upload to S3.

    The parameter `target` holds the Bucket and Key arguments for the upload's requests. CompleteMultipartUpload may
    take minutes, so it is sent with a separate client, which the callback `client_to_join` returns.
    """

    def __init__(self, client: Any, client_to_join: Callable[[], Any], target: dict[str, str], etags: Etags) -> None:
        self._client = client
        self._client_to_join = client_to_join
        self._etags = etags
        self._target = target
        self._upload = {**target, "UploadId": str(client.create_multipart_upload(**target)["UploadId"])}
        self._parts: dict[int, tuple[str, bytes]] = {}  # the service's ETag and our MD5

    def put_part(self, number: int, content: memoryview, is_last: bool) -> None:
        md5 = md5_of(content)
        response = self._client.upload_part(
            **self._upload, PartNumber=number, Body=body_of(content), ContentMD5=base64.b64encode(md5).decode()
        )
        self._etags.compare(response, md5.hex())
        self._parts[number] = str(response["ETag"]), md5

    def complete(self, size_bytes: int) -> None:
        parts = [{"PartNumber": number, "ETag": etag} for number, (etag, _) in sorted(self._parts.items())]
        try:
            response = self._client_to_join().complete_multipart_upload(
                **self._upload, MultipartUpload={"Parts": parts}
            )
        except ClientError as error:
            if code_of(error) != "NoSuchUpload":
                raise
            response = self._completed_object(size_bytes)
        joined = b"".join(md5 for _, (_, md5) in sorted(self._parts.items()))
        self._etags.compare(response, f"{hashlib.md5(joined, usedforsecurity=False).hexdigest()}-{len(parts)}")

    def abort(self) -> None:
        abort(self._client, self._upload)

    def _completed_object(self, size_bytes: int) -> dict[str, Any]:
        """Return the object's HeadObject response, to confirm that an earlier attempt has already completed the upload.

        If the response to CompleteMultipartUpload is lost, the retry fails with NoSuchUpload even though the object
        exists.

        Raises: UpstreamError if the object is missing or has the wrong size.
        """
        try:
            response: dict[str, Any] = self._client.head_object(**self._target)
        except ClientError as error:
            if error.response.get("ResponseMetadata", {}).get("HTTPStatusCode") != 404:
                raise
            raise UpstreamError(_UPLOAD_GONE) from None
        if response["ContentLength"] != size_bytes:
            raise UpstreamError(_SIZE_DIFFERS)
        return response


def abort(client: Any, upload: dict[str, str]) -> None:
    """Abort an upload, given by the arguments Bucket, Key and UploadId. Does nothing if it no longer exists."""
    try:
        client.abort_multipart_upload(**upload)
    except ClientError as error:
        if code_of(error) != "NoSuchUpload":
            raise


def abandoned(
    calls: Calls, client: Any, where: dict[str, str], is_ours: Callable[[str], bool], after_s: float
) -> Iterator[dict[str, str]]:
    """Yield the multipart uploads that have received no part for `after_s` seconds, according to the service's clock.

    The parameter `where` holds the Bucket and Prefix arguments with which the uploads are listed. An upload is skipped
    if the callback `is_ours` returns False for its object key.
    """
    for _ in range(LISTING_PAGES_MAX):
        page = calls.run("list", partial(client.list_multipart_uploads, **where))
        for each in page.get("Uploads", ()):
            upload = {"Bucket": where["Bucket"], "Key": str(each["Key"]), "UploadId": str(each["UploadId"])}
            if not is_ours(upload["Key"]):
                continue
            if _age_s(page, each["Initiated"]) > after_s and _idle_s(calls, client, upload) > after_s:
                yield upload
        if not page.get("IsTruncated"):
            return
        where = {**where, "KeyMarker": page["NextKeyMarker"]}
        if page.get("NextUploadIdMarker"):
            where["UploadIdMarker"] = page["NextUploadIdMarker"]


def _idle_s(calls: Calls, client: Any, upload: dict[str, str]) -> float:
    """Return the age of an upload's newest part, in seconds.

    Returns infinity if the upload has no parts, and 0 if it has been completed or aborted meanwhile.
    """
    idle_s, marker = float("inf"), 0
    for _ in range(PART_PAGES_MAX):
        page = calls.run("list", _parts_of, client, {**upload, "PartNumberMarker": marker})
        if page is None:
            return 0.0
        for part in page.get("Parts", ()):
            idle_s = min(idle_s, _age_s(page, part["LastModified"]))
        if not page.get("IsTruncated"):
            break
        marker = page["NextPartNumberMarker"]
    return idle_s


def _parts_of(client: Any, arguments: dict[str, Any]) -> dict[str, Any] | None:
    try:
        page: dict[str, Any] = client.list_parts(**arguments)
    except ClientError as error:
        if code_of(error) != "NoSuchUpload":
            raise
        return None
    return page


def _age_s(page: dict[str, Any], then: datetime) -> float:
    """Return the seconds that have passed since `then`, according to the service's clock.

    The current time is taken from the Date header of the response `page`. If that header is missing, the local clock is
    used.
    """
    date = page["ResponseMetadata"]["HTTPHeaders"].get("date")
    now = parsedate_to_datetime(date) if date else datetime.now(UTC)
    return (now - then).total_seconds()
