"""Every way in which a request can write an object, for `test_ways_to_write.py`.

Each way is a function that does its setup as the root user, and returns a function that performs the write with the
caller's keys. `has` contains the headers that describe the resulting object. If a request's own headers have no effect
on the object, the request sends `claims` instead.
"""

from __future__ import annotations

import io
import tarfile
from collections.abc import Callable
from dataclasses import dataclass
from urllib.parse import parse_qsl

from tests.api.s3 import raw
from tests.support.servers import RunningServer

Headers = dict[str, str]
Keys = tuple[str, str]
Write = Callable[[Keys], raw.Reply]

BODY = b"written"
# Headers that count as absent.
UNSET = dict.fromkeys(("x-amz-acl", "x-amz-grant-read", "x-amz-storage-class", "x-amz-tagging"), "")


@dataclass(frozen=True)
class Place:
    server: RunningServer
    bucket: str
    key: str

    @property
    def source(self) -> str:
        return f"sources/{self.key}"

    def ask(self, keys: Keys | None, method: str, query: str = "", body: bytes = b"", headers: Headers | None = None):
        return raw.request(self.server, method, f"/{self.bucket}/{self.key}{query}", body, headers, keys=keys)

    def prepare(self, key: str, headers: Headers, body: bytes = BODY) -> None:
        properties = {name: value for name, value in headers.items() if name.startswith("x-amz-")}
        reply = raw.request(self.server, "PUT", f"/{self.bucket}/{key}", body, properties)
        assert reply.status == 200, reply.body

    def is_written(self) -> bool:
        return self.ask(None, "GET").body.endswith(BODY)


def put(place: Place, has: Headers, claims: Headers) -> Write:
    return lambda keys: place.ask(keys, "PUT", "", BODY, has)


def first_append(place: Place, has: Headers, claims: Headers) -> Write:
    return put(place, {**has, "x-amz-write-offset-bytes": "0"}, claims)


def append(place: Place, has: Headers, claims: Headers) -> Write:
    place.prepare(place.key, has, b"old")
    accepted = {name: value for name, value in claims.items() if name.endswith(("-key-id", "-class"))}
    if "x-amz-server-side-encryption" in has:
        accepted["x-amz-server-side-encryption"] = has["x-amz-server-side-encryption"]
    return put(place, {**accepted, "x-amz-write-offset-bytes": "3"}, claims)


def archive(place: Place, has: Headers, claims: Headers) -> Write:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        entry = tarfile.TarInfo(place.key)
        entry.size = len(BODY)
        tar.addfile(entry, io.BytesIO(BODY))
    headers = {**has, "x-amz-meta-snowball-auto-extract": "true"}
    return lambda keys: raw.request(
        place.server, "PUT", f"/{place.bucket}/a.tar", packed.getvalue(), headers, keys=keys
    )


def form(place: Place, has: Headers, claims: Headers) -> Write:
    fields = {"key": place.key, **has}
    if "x-amz-tagging" in fields:
        tags = "".join(
            f"<Tag><Key>{k}</Key><Value>{v}</Value></Tag>" for k, v in parse_qsl(fields.pop("x-amz-tagging"))
        )
        fields["tagging"] = f"<Tagging><TagSet>{tags}</TagSet></Tagging>" if tags else ""
    parts = [f'--b\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{text}\r\n' for name, text in fields.items()]
    parts.append(
        f'--b\r\nContent-Disposition: form-data; name="file"; filename="f"\r\n\r\n{BODY.decode()}\r\n--b--\r\n'
    )
    headers = {"content-type": "multipart/form-data; boundary=b"}
    return lambda keys: raw.request(
        place.server, "POST", f"/{place.bucket}", "".join(parts).encode(), headers, keys=keys
    )


def copy(place: Place, has: Headers, claims: Headers) -> Write:
    """Write by copying an object. The copy gets the source's tags."""
    place.prepare(place.source, has)
    tags = {"x-amz-tagging": claims["x-amz-tagging"]} if "x-amz-tagging" in claims else {}
    headers = {**has, **tags, "x-amz-copy-source": f"{place.bucket}/{place.source}"}
    return lambda keys: place.ask(keys, "PUT", "", b"", headers)


def rename(place: Place, has: Headers, claims: Headers) -> Write:
    place.prepare(place.source, has)
    headers = {**claims, **_conditions(has), "x-amz-rename-source": place.source}
    return lambda keys: place.ask(keys, "PUT", "?renameObject", b"", headers)


def upload(place: Place, has: Headers, claims: Headers) -> Write:
    """Write with a multipart upload. As with the SDKs, only the first request describes the object."""
    return lambda keys: _upload(place, keys, has, BODY, {})


def upload_by_copy(place: Place, has: Headers, claims: Headers) -> Write:
    place.prepare(place.source, {})
    return lambda keys: _upload(place, keys, has, b"", {"x-amz-copy-source": f"{place.bucket}/{place.source}"})


def _upload(place: Place, keys: Keys, has: Headers, body: bytes, of_part: Headers) -> raw.Reply:
    properties = {name: value for name, value in has.items() if name.startswith("x-amz-")}
    reply = place.ask(keys, "POST", "?uploads", b"", properties)
    if reply.status != 200:
        return reply
    query = f"?uploadId={reply.text('UploadId')}"
    reply = place.ask(keys, "PUT", f"{query}&partNumber=1", body, of_part)
    if reply.status != 200:
        return reply
    part = f"<Part><PartNumber>1</PartNumber><ETag>{reply.headers.get('etag') or reply.text('ETag')}</ETag></Part>"
    listed = f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>".encode()
    return place.ask(keys, "POST", query, listed, _conditions(has))


def _conditions(headers: Headers) -> Headers:
    return {name: value for name, value in headers.items() if name.startswith("if-")}


# The ways, with the operations that each uses.
WAYS = {
    put: {"PutObject"},
    first_append: {"PutObject"},
    append: {"PutObject"},
    archive: {"PutObject"},
    form: {"PostObject"},
    copy: {"CopyObject"},
    rename: {"RenameObject"},
    upload: {"CreateMultipartUpload", "UploadPart", "CompleteMultipartUpload"},
    upload_by_copy: {"UploadPartCopy"},
}
