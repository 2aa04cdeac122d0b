"""R-01 as a Hypothesis state machine: a server and the reference model run the same steps and must always agree."""

from __future__ import annotations

import secrets
import sys
from collections.abc import Callable
from typing import Any

from botocore.exceptions import ClientError
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule

from tests.support.servers import RunningServer
from tests.system.reliability.models.reference_model import (
    NULL,
    PART_BYTES_MIN,
    Model,
    Upload,
    Version,
    completed,
    etag_of,
)

NOBODYS = '"00000000000000000000000000000000"'  # an ETag that no object has
STEPS_BETWEEN_REBOOTS = 15  # a restart takes as long as hundreds of requests

keys = st.sampled_from(["a", "a/b", "a//b", "a/b/c", "ü~ %2F"])  # few keys, so that operations collide
bodies = st.builds(
    lambda size, seed: (b"%08x" % seed * (size // 8 + 1))[:size],
    st.sampled_from([0, 10, 70_000]),  # stored inline and as a blob
    st.integers(0, 0xFFFFFFFF),
)
metadata = st.dictionaries(st.sampled_from(["one", "two"]), st.sampled_from(["x", "two words"]), max_size=2)
picks = st.integers(0, 99)  # an index into the existing items, modulo their number


class ServerAndModel(RuleBasedStateMachine):
    """One run of the state machine. Each run has its own bucket, but all runs share `server`."""

    def __init__(self, server: RunningServer, client: Any) -> None:
        super().__init__()
        self.server, self.s3 = server, client
        self.model = Model()
        self.steps = 0  # since the last start
        self.bucket = f"model-{secrets.token_hex(8)}"
        client.create_bucket(Bucket=self.bucket)

    def ask(self, call: Callable[..., Any], refusal: str | None = None, **arguments: Any) -> Any:
        """Call the server and return its response, or None if it fails with the expected error code `refusal`.

        Any other outcome fails the test.
        """
        try:
            answer = call(Bucket=self.bucket, **arguments)
        except ClientError as error:
            code = error.response["Error"]["Code"]
            assert code == refusal, f"{code} instead of {refusal or 'success'}"
            return None
        assert refusal is None, f"success instead of {refusal}"
        return answer

    # -- writes --------------------------------------------------------------------------------------------------

    def _put(self, key: str, body: bytes, refusal: str | None = None, **headers: Any) -> None:
        answer = self.ask(self.s3.put_object, refusal, Key=key, Body=body, **headers)
        if answer is not None:
            assert answer["ETag"] == etag_of(body)
            new = Version(answer.get("VersionId", NULL), body, etag_of(body), headers.get("Metadata", {}))
            self.model.put(key, new)

    @rule(key=keys, body=bodies, metadata=metadata)
    def put(self, key: str, body: bytes, metadata: dict[str, str]) -> None:
        self._put(key, body, Metadata=metadata)

    @rule(key=keys, body=bodies)
    def put_if_absent(self, key: str, body: bytes) -> None:
        self._put(key, body, "PreconditionFailed" if self.model.current(key) else None, IfNoneMatch="*")

    @rule(key=keys, body=bodies, is_right=st.booleans())
    def put_if_match(self, key: str, body: bytes, is_right: bool) -> None:
        current = self.model.current(key)
        refusal = "NoSuchKey" if current is None else None if is_right else "PreconditionFailed"
        self._put(key, body, refusal, IfMatch=current.etag if current and is_right else NOBODYS)

    @rule(source=keys, key=keys, metadata=st.none() | metadata)
    def copy(self, source: str, key: str, metadata: dict[str, str] | None) -> None:
        found = self.model.current(source)
        refusal = "NoSuchKey" if found is None else "InvalidRequest" if source == key and metadata is None else None
        self._copy(source, found, key, metadata, refusal)

    @precondition(lambda self: self.model.keys)
    @rule(pick=picks, key=keys)
    def copy_version(self, pick: int, key: str) -> None:
        source, version = self._any_version(pick)
        if version.body is not None:
            is_itself = source == key and version == self.model.current(key)
            refusal = "InvalidRequest" if is_itself else None
            self._copy(source, version, key, None, refusal, version.id)

    def _copy(
        self, source: str, found: Version | None, key: str, metadata: Any, refusal: str | None, version_id: str = ""
    ) -> None:
        named = {"Bucket": self.bucket, "Key": source, **({"VersionId": version_id} if version_id else {})}
        directive = {} if metadata is None else {"MetadataDirective": "REPLACE", "Metadata": metadata}
        answer = self.ask(self.s3.copy_object, refusal, Key=key, CopySource=named, **directive)
        if answer is not None and found is not None:
            kept = found.metadata if metadata is None else metadata
            new = Version(answer.get("VersionId", NULL), found.body, found.etag, kept, found.tags)
            self.model.put(key, new)

    @rule(key=keys, value=st.sampled_from(["x", "y"]))
    def tag(self, key: str, value: str) -> None:
        refusal = None if self.model.current(key) else "NoSuchKey"
        tagging = {"TagSet": [{"Key": "tag", "Value": value}]}
        if self.ask(self.s3.put_object_tagging, refusal, Key=key, Tagging=tagging) is not None:
            self.model.tag(key, {"tag": value})

    @rule(key=keys)
    def delete(self, key: str) -> None:
        answer = self.ask(self.s3.delete_object, Key=key)
        self.model.delete(key, answer.get("VersionId", NULL))

    @precondition(lambda self: self.model.keys)
    @rule(pick=picks)
    def delete_version(self, pick: int) -> None:
        key, version = self._any_version(pick)
        self.ask(self.s3.delete_object, Key=key, VersionId=version.id)
        self.model.remove(key, version.id)

    @rule(chosen=st.sets(keys, min_size=1))
    def delete_several(self, chosen: set[str]) -> None:
        named = [{"Key": key} for key in sorted(chosen)]
        answer = self.ask(self.s3.delete_objects, Delete={"Objects": named})
        assert {each["Key"] for each in answer["Deleted"]} == chosen
        for each in answer["Deleted"]:
            self.model.delete(each["Key"], each.get("DeleteMarkerVersionId", NULL))

    @rule(status=st.sampled_from(["Enabled", "Suspended"]))
    def set_versioning(self, status: str) -> None:
        self.ask(self.s3.put_bucket_versioning, VersioningConfiguration={"Status": status})
        self.model.versioning = status

    # -- multipart -----------------------------------------------------------------------------------------------

    @rule(key=keys, metadata=metadata, number=st.integers(1, 3), body=bodies)
    def create_upload(self, key: str, metadata: dict[str, str], number: int, body: bytes) -> None:
        answer = self.ask(self.s3.create_multipart_upload, Key=key, Metadata=metadata)
        upload = self.model.uploads[answer["UploadId"]] = Upload(key, metadata)
        self._upload_part({"Key": key, "UploadId": answer["UploadId"]}, upload, number, body)

    @precondition(lambda self: self.model.uploads)
    @rule(pick=picks, number=st.integers(1, 3), body=bodies, is_large=st.booleans())
    def upload_part(self, pick: int, number: int, body: bytes, is_large: bool) -> None:
        where, upload = self._any_upload(pick)
        body = (body + b"x") * (PART_BYTES_MIN // (len(body) + 1) + 1) if is_large else body
        self._upload_part(where, upload, number, body)

    def _upload_part(self, where: dict[str, str], upload: Upload, number: int, body: bytes) -> None:
        answer = self.ask(self.s3.upload_part, **where, PartNumber=number, Body=body)
        assert answer["ETag"] == etag_of(body)
        upload.parts[number] = body

    @precondition(lambda self: self.model.uploads)
    @rule(pick=picks, number=st.integers(1, 3), source=keys)
    def copy_part(self, pick: int, number: int, source: str) -> None:
        where, upload = self._any_upload(pick)
        found = self.model.current(source)
        named = {"Bucket": self.bucket, "Key": source}
        refusal = None if found else "NoSuchKey"
        answer = self.ask(self.s3.upload_part_copy, refusal, **where, PartNumber=number, CopySource=named)
        if answer is not None and found is not None:
            assert found.body is not None
            upload.parts[number] = found.body

    @precondition(lambda self: any(upload.parts for upload in self.model.uploads.values()))
    @rule(pick=picks, left_out=st.integers(1, 6), if_absent=st.booleans())
    def complete_upload(self, pick: int, left_out: int, if_absent: bool) -> None:
        """Complete an upload with all of its parts, or with all but one."""
        where, upload = self._any_upload(pick, has_parts=True)
        numbers = [number for number in sorted(upload.parts) if number != left_out] or sorted(upload.parts)
        is_small = any(len(upload.parts[number]) < PART_BYTES_MIN for number in numbers[:-1])
        is_refused = if_absent and self.model.current(upload.key)
        refusal = "EntityTooSmall" if is_small else "PreconditionFailed" if is_refused else None
        parts = [{"PartNumber": number, "ETag": etag_of(upload.parts[number])} for number in numbers]
        condition = {"IfNoneMatch": "*"} if if_absent else {}
        answer = self.ask(
            self.s3.complete_multipart_upload, refusal, **where, MultipartUpload={"Parts": parts}, **condition
        )
        if answer is not None:
            body, etag = completed(upload, numbers)
            assert answer["ETag"] == etag
            self.model.put(upload.key, Version(answer.get("VersionId", NULL), body, etag, upload.metadata))
            del self.model.uploads[where["UploadId"]]

    @precondition(lambda self: self.model.uploads)
    @rule(pick=picks)
    def abort_upload(self, pick: int) -> None:
        where, _ = self._any_upload(pick)
        self.ask(self.s3.abort_multipart_upload, **where)
        del self.model.uploads[where["UploadId"]]
        self.ask(self.s3.list_parts, "NoSuchUpload", **where)

    # -- reads ---------------------------------------------------------------------------------------------------

    @rule(key=keys)
    def get(self, key: str) -> None:
        self._read(key, self.model.current(key))

    @precondition(lambda self: self.model.keys)
    @rule(pick=picks)
    def get_version(self, pick: int) -> None:
        key, version = self._any_version(pick)
        if version.body is None:
            self.ask(self.s3.get_object, "MethodNotAllowed", Key=key, VersionId=version.id)
        else:
            self._read(key, version, VersionId=version.id)

    def _read(self, key: str, version: Version | None, **named: str) -> None:
        refusal = None if version else "NoSuchKey"
        answer = self.ask(self.s3.get_object, refusal, Key=key, **named)
        tagging = self.ask(self.s3.get_object_tagging, refusal, Key=key, **named)
        if version is not None:
            assert answer["Body"].read() == version.body, f"other bytes of {key}"
            assert (answer["ETag"], answer["Metadata"]) == (version.etag, version.metadata)
            assert {tag["Key"]: tag["Value"] for tag in tagging["TagSet"]} == version.tags

    @rule(key=keys, start=st.integers(0, 80_000), length=st.integers(1, 80_000))
    def get_range(self, key: str, start: int, length: int) -> None:
        version = self.model.current(key)
        body = b"" if version is None else version.body or b""
        refusal = "NoSuchKey" if version is None else "InvalidRange" if start >= len(body) else None
        answer = self.ask(self.s3.get_object, refusal, Key=key, Range=f"bytes={start}-{start + length - 1}")
        if answer is not None:
            assert answer["Body"].read() == body[start : start + length], f"another range of {key}"

    @rule(
        prefix=st.sampled_from(["", "a", "a/", "a//", "b"]),
        delimiter=st.sampled_from(["", "/"]),
        size=st.integers(1, 3),
    )
    def list_keys(self, prefix: str, delimiter: str, size: int) -> None:
        asked = {"Prefix": prefix, "Delimiter": delimiter, "PaginationConfig": {"PageSize": size}}
        pages = list(self.s3.get_paginator("list_objects_v2").paginate(Bucket=self.bucket, **asked))
        found = [each["Key"] for page in pages for each in page.get("Contents", [])]
        common = [each["Prefix"] for page in pages for each in page.get("CommonPrefixes", [])]
        assert (found, common) == self.model.listing(prefix, delimiter)

    # -- restarts and invariants ---------------------------------------------------------------------------------

    @precondition(lambda self: self.steps >= STEPS_BETWEEN_REBOOTS)
    @rule()
    def dirty_reboot(self) -> None:
        """Kill all of the server's processes with SIGKILL, and restart it on the same data."""
        self.steps = 0
        self.server.restart()

    @invariant()
    def versions_are_listed(self) -> None:
        self.steps += 1
        answer = self.ask(self.s3.list_object_versions)
        found = [
            (each["Key"], each["VersionId"], each["IsLatest"], each["ETag"], each["Size"])
            for each in answer.get("Versions", [])
        ]
        markers = [(each["Key"], each["VersionId"], each["IsLatest"]) for each in answer.get("DeleteMarkers", [])]
        rows = [
            (key, version, at == 0)
            for key in sorted(self.model.keys, key=str.encode)
            for at, version in enumerate(self.model.keys[key])
        ]
        assert found == [
            (key, each.id, latest, each.etag, len(each.body)) for key, each, latest in rows if each.body is not None
        ], f"the versions differ: the server lists {found}"
        assert markers == [(key, each.id, latest) for key, each, latest in rows if each.body is None], (
            f"the versions differ: the server lists the delete markers {markers}"
        )

    def teardown(self) -> None:
        """Kill and restart the server once more, then check every version's bytes and the parts of open uploads."""
        if isinstance(sys.exc_info()[1], AssertionError):
            return  # a step has failed, and a second failure would hide it
        self.server.restart()
        for key, versions in self.model.keys.items():
            for version in versions:
                if version.body is not None:
                    self._read(key, version, VersionId=version.id)
        for upload_id, upload in self.model.uploads.items():
            listed = self.ask(self.s3.list_parts, Key=upload.key, UploadId=upload_id).get("Parts", [])
            assert {part["PartNumber"]: part["ETag"] for part in listed} == {
                number: etag_of(body) for number, body in upload.parts.items()
            }

    def _any_version(self, pick: int) -> tuple[str, Version]:
        found = [(key, version) for key, versions in sorted(self.model.keys.items()) for version in versions]
        return found[pick % len(found)]

    def _any_upload(self, pick: int, *, has_parts: bool = False) -> tuple[dict[str, str], Upload]:
        found = [(name, upload) for name, upload in self.model.uploads.items() if upload.parts or not has_parts]
        upload_id, upload = found[pick % len(found)]
        return {"Key": upload.key, "UploadId": upload_id}, upload
