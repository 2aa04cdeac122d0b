"""The write methods that all SQL engines share. Each builds a request and submits it to the engine's writer."""

from __future__ import annotations

import json
import secrets
from abc import abstractmethod
from collections.abc import Sequence
from math import inf
from typing import TYPE_CHECKING, Any

from bleepstore import runtime
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import (
    BlobRef,
    Bucket,
    Checksum,
    Condition,
    NewBucket,
    NewVersion,
    Part,
    Published,
    Removal,
    Removed,
    Upload,
    Version,
    VersionChange,
    Versioning,
)
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.sql import buckets, move, params, rows, uploads
from bleepstore.metadata.sql.constraint_errors import REPEATED
from bleepstore.metadata.sql.execution import Batch, PublishRequest, RemoveRequest, Request, UpdateRequest
from bleepstore.metadata.sql.mutation import Mutation, Outcome, Params, PlanRow
from bleepstore.metadata.sql.reads import Reads
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.domain.appends import Append
    from bleepstore.domain.renames import Rename
    from bleepstore.metadata.sql import append as appending, rename as renaming
else:
    appending, renaming = LazyModule("bleepstore.metadata.sql.append"), LazyModule("bleepstore.metadata.sql.rename")


class SqlWrites(MetadataStore):
    renames_max = 1_000

    @property
    @abstractmethod
    def _opened(self) -> Reads: ...

    @abstractmethod
    def submit(self, request: Request) -> Any:
        """Execute a write request, and return its result once the change is durable.

        Raises: SlowDown, OutcomeUnknown (the commit may or may not have succeeded), or the S3 error with which the
        database rejected the request.
        """

    @abstractmethod
    def submit_all(self, requests: Sequence[Request]) -> Sequence[Any]:
        """Execute independent write requests in as few commits as possible, and return a result for each request.

        If a request fails with an S3 error, that error is returned in place of its result. Any other error is raised.
        """

    def write(self, mutation: Mutation, named: params.Named, op_id: str = "") -> Outcome:
        outcome: Outcome = self.submit(Request(mutation, named, op_id))
        return outcome

    def _write_rows(self, mutation: Mutation, named: params.Named) -> Sequence[Sequence[Any]]:
        return self.write(mutation, named).rows

    def _read(self, sql: str, named: Params) -> list[Any]:
        return self._opened.rows(sql, named)

    def create_bucket(self, new: NewBucket, op_id: str) -> Bucket:
        named: params.Named = {
            "bucket": new.name,
            "owner_id": new.owner_id,
            "region": new.region,
            "now_ms": new.created_ms,
            "documents": json.dumps(dict(new.documents)),
            "versioning": new.versioning.value,
        }
        found = self.write(buckets.CREATE_BUCKET, named, op_id).found
        assert found is not None, "a mutation that is never repeated has a plan row"
        return Bucket(
            id=found.sequence, name=new.name, owner_id=new.owner_id, region=new.region, created_ms=new.created_ms,
            versioning=new.versioning, generation=found.sequence, documents=dict(new.documents),
        )  # fmt: skip

    def delete_bucket(self, name: str, op_id: str, now_ms: int) -> None:
        self.write(buckets.DELETE_BUCKET, {"bucket": name, "now_ms": now_ms}, op_id)

    def set_versioning(self, name: str, versioning: Versioning, op_id: str) -> None:
        self.write(buckets.SET_VERSIONING, {"bucket": name, "versioning": versioning.value}, op_id)

    def put_document(self, name: str, kind: str, body: str | None, op_id: str, generation: int | None = None) -> None:
        mutation = buckets.DELETE_DOCUMENT if body is None else buckets.PUT_DOCUMENT
        self.write(mutation, {"bucket": name, "document": kind, "body": body, "generation": generation}, op_id)

    def publish(self, new: NewVersion, condition: Condition | None, op_id: str) -> Published:
        outcome: Published | Outcome = self.submit(PublishRequest(new, condition, op_id))
        if isinstance(outcome, Published):
            return outcome
        return published_by(outcome)

    def publish_all(self, versions: Sequence[NewVersion]) -> None:
        for outcome in self.submit_all([PublishRequest(new, None, secrets.token_hex(16)) for new in versions]):
            if isinstance(outcome, S3Error):
                raise outcome

    def publish_each(self, versions: Sequence[tuple[NewVersion, str]]) -> Sequence[Published | S3Error]:
        outcomes = self.submit_all([PublishRequest(new, None, op_id) for new, op_id in runtime.paced(versions)])
        return [published_by(outcome) if isinstance(outcome, Outcome) else outcome for outcome in outcomes]

    def update_version(
        self, bucket: str, key: str, version_id: str | None, change: VersionChange, op_id: str
    ) -> Version:
        outcome: Version | Outcome = self.submit(UpdateRequest(bucket, key, version_id, change, op_id))
        return outcome if isinstance(outcome, Version) else rows.version(bucket, key, outcome.rows[0])

    def append(self, append: Append, op_id: str) -> Published:
        return published_by(self.write(appending.APPEND, appending.named(append), op_id))

    def rename(self, renames: Sequence[Rename], op_id: str) -> Sequence[Published]:
        for request_of in (renaming.in_place, renaming.as_version):
            outcome: Outcome = self.submit(Batch([request_of(each, op_id) for each in renames]))
            if outcome.rejection == REPEATED:
                return [renaming.renamed_before(renames[0], outcome)]
            if outcome.rejection is None:
                break
        # Each rename produces two plan rows. The first is for the destination key.
        return [_published(PlanRow._make(row)) for row in outcome.rows[::2]]

    def remove(self, removal: Removal, condition: Condition | None, op_id: str) -> Removed:
        return _removed(self.submit(RemoveRequest(removal, condition, op_id)))

    def remove_all(self, removals: Sequence[tuple[Removal, Condition | None, str]]) -> Sequence[Removed | S3Error]:
        outcomes = self.submit_all([RemoveRequest(*each) for each in removals])
        return [outcome if isinstance(outcome, S3Error) else _removed(outcome) for outcome in outcomes]

    def create_upload(self, upload: Upload, op_id: str, *, is_written_through: bool = False) -> None:
        named = {**params.of_upload(upload), "is_written_through": int(is_written_through)}
        self.write(uploads.CREATE_UPLOAD, named, op_id)

    def put_part(self, bucket: str, key: str, upload_id: str, part: Part, op_id: str) -> None:
        self.write(uploads.PUT_PART, {**params.of_part(bucket, key, upload_id, part), "is_checked": 1}, op_id)

    def put_stored_part(self, bucket: str, key: str, upload_id: str, part: Part, op_id: str) -> None:
        self.write(uploads.PUT_PART, {**params.of_part(bucket, key, upload_id, part), "is_checked": 0}, op_id)

    def abort_upload(self, bucket: str, key: str, upload_id: str, op_id: str, now_ms: int) -> None:
        named: params.Named = {"bucket": bucket, "key": key, "upload_id": upload_id, "now_ms": now_ms}
        self.write(uploads.ABORT_UPLOAD, named, op_id)

    def fill_blob(
        self, version: Version, new: BlobRef, checksum: Checksum | None, now_ms: int, *, sure_until_s: float = inf
    ) -> bool:
        if version.content.blob is None:
            return False
        return _is_moved(self.submit(move.MoveVersion(version, new, checksum, now_ms, sure_until_s)))

    def move_part(self, upload_id: str, part: Part, new: BlobRef, now_ms: int, *, sure_until_s: float = inf) -> bool:
        named: params.Named = {"upload_id": upload_id, "number": part.number, "old": part.blob}
        return _is_moved(self.submit(move.Move(move.MOVE_PART, named, new, now_ms, sure_until_s)))

    def copy_parts(self, version: Version, numbers: Sequence[int], upload_id: str, expires_ms: int) -> None:
        assert version.content.manifest is not None
        upload: params.Named = {
            "bucket": version.bucket, "key": version.key, "upload_id": upload_id, "owner_id": version.owner_id,
            "created_ms": version.modified_ms, "count": len(numbers), "garbage": upload_id, "garbage_ms": expires_ms,
        }  # fmt: skip
        self.write(move.CREATE_COPY, upload)
        named: params.Named = {"old": version.content.manifest.upload_id, "upload_id": upload_id}
        for at in range(0, len(numbers), move.PARTS_SLICE):
            self.write(move.COPY_PARTS, {**named, "numbers": json.dumps(list(numbers[at : at + move.PARTS_SLICE]))})

    def move_manifest(self, version: Version, upload_id: str, now_ms: int) -> bool:
        assert version.content.manifest is not None
        named: params.Named = {
            "bucket": version.bucket, "key": version.key, "sequence": version.sequence, "upload_id": upload_id,
            "garbage": version.content.manifest.upload_id, "garbage_ms": now_ms,
        }  # fmt: skip
        return _is_moved(self.submit(move.MoveManifest(move.MOVE_MANIFEST, named)))

    def remember_backend(self, name: str) -> None:
        self.write(move.REMEMBER_BACKEND, {"name": name})


def published_by(outcome: Outcome) -> Published:
    if outcome.found is not None:
        return _published(outcome.found)
    version_id, sequence, modified_ms, versioning = outcome.rows[0]  # a repeated request
    return Published(version_id, sequence, modified_ms, Versioning(versioning))


def _published(found: PlanRow) -> Published:
    assert found.version_id is not None
    assert found.modified_ms is not None
    return Published(found.version_id, found.sequence, found.modified_ms, Versioning(found.versioning))


def _is_moved(outcome: Outcome) -> bool:
    return outcome.rejection != "nothing_to_do"


def _removed(outcome: Removed | Outcome) -> Removed:
    if isinstance(outcome, Removed):
        return outcome
    found = outcome.found
    if found is not None:
        return Removed(Versioning(found.versioning), found.version_id, found.is_marker == 1)
    versioning, marker_id = outcome.rows[0]
    if outcome.rejection == "repeated":
        return Removed(Versioning(versioning), marker_id, True)
    return Removed(Versioning(versioning))
