"""Object annotations (named text payloads attached to an object version) in the SQL engines.

Several annotations can share one payload. A trigger (schema.py) deletes the payload together with the last annotation
that refers to it.

Deleting a version does not delete its annotations. The garbage collector removes them later. It scans the `annotations`
table in order of the versions' sequence numbers, and checks whether each version still exists.
"""

from __future__ import annotations

import json
import secrets
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Any, Final

from bleepstore.domain.annotations import COUNT_MAX, Annotation, AnnotationLimitExceeded
from bleepstore.domain.encryption import dump_seal, load_seal
from bleepstore.domain.errors import InternalError
from bleepstore.domain.object_lock import GOVERNANCE
from bleepstore.domain.types import Checksum, Condition, NewVersion, Published, Version
from bleepstore.metadata.base import attempts_at
from bleepstore.metadata.features.annotations import STAGED_MS
from bleepstore.metadata.sql import params
from bleepstore.metadata.sql.constraint_errors import NOTHING_TO_DO
from bleepstore.metadata.sql.execution import Request
from bleepstore.metadata.sql.listing import AFTER_ALL_KEYS, successor
from bleepstore.metadata.sql.mutation import BUCKET, Mutation, Step, plan, unplanned
from bleepstore.metadata.sql.objects import publish_of, read_only_check
from bleepstore.metadata.sql.writing import SqlWrites, published_by

READ_ON_HUB_MAX_BYTES: Final = 131_072  # larger payloads are read in a thread, off the gevent hub
DROPPED_ROWS_MAX: Final = 100  # annotations deleted per batch
DROPPED_BYTES_MAX: Final = 8 << 20
ANNOTATED_BATCH_MAX: Final = 1_000  # annotated versions checked per batch
_SCAN_START: Final = -(1 << 63)

_COLUMNS: Final = "name, modified_ms, size_bytes, etag, checksum_algorithm, checksum_value, seal"
READ_ANNOTATION: Final = f"SELECT {_COLUMNS}, payload FROM annotations WHERE sequence = :sequence AND name = :name"  # noqa: S608
READ_PAYLOAD: Final = "SELECT bytes FROM annotation_payloads WHERE id = :id"
LIST_ANNOTATIONS: Final = f"""
SELECT {_COLUMNS} FROM annotations
WHERE sequence = :sequence AND name >= :prefix AND name > :after AND name < :end ORDER BY name LIMIT :limit
"""  # noqa: S608 - constants
ANY_ANNOTATION: Final = "SELECT sequence FROM annotations WHERE sequence >= :first ORDER BY sequence LIMIT 1"
WITH_ANNOTATIONS: Final = """
SELECT given.value FROM json_each(:sequences) AS given
WHERE EXISTS (SELECT 1 FROM annotations WHERE sequence = given.value)
"""

# The version or its bucket may have been deleted since the caller read the version.
_VERSION: Final = """
(SELECT sequence FROM versions WHERE sequence = :sequence AND bucket_id = bucket.id AND NOT is_marker)
"""
_NAMED: Final = "EXISTS (SELECT 1 FROM annotations WHERE sequence = :sequence AND name = :name)"

PUT_ANNOTATION: Final = Mutation(
    "put_annotation",
    plan(
        f"""
        SELECT bucket.id AS bucket_id, {_VERSION} AS target, {_NAMED} AS is_there,
            (SELECT count(*) FROM annotations WHERE sequence = :sequence) AS annotations
        FROM {BUCKET}
        """,  # noqa: S608 - constants
        rejection=f"""CASE
            WHEN found.bucket_id IS NULL THEN 'no_such_bucket'
            {read_only_check()}
            WHEN found.target IS NULL THEN 'no_such_version'
            WHEN annotations >= {COUNT_MAX} AND NOT is_there THEN 'nothing_to_do'
        END""",
        bucket_id="found.bucket_id",
        version_id=":version_id",
        target="found.target",
    ),
    (
        Step("INSERT INTO annotation_payloads (id, bytes) SELECT sequence, :payload FROM plan"),
        Step(
            f"""
            INSERT INTO annotations (sequence, {_COLUMNS}, payload)
            SELECT target, :name, :now_ms, :size_bytes, :etag, :checksum_algorithm, :checksum_value, :seal, sequence
            FROM plan WHERE true
            ON CONFLICT (sequence, name) DO UPDATE SET modified_ms = excluded.modified_ms,
                size_bytes = excluded.size_bytes, etag = excluded.etag,
                checksum_algorithm = excluded.checksum_algorithm, checksum_value = excluded.checksum_value,
                seal = excluded.seal, payload = excluded.payload
            """  # noqa: S608 - constants
        ),
    ),
    grows=True,
)

# Staged annotations have no version yet, so they are stored under a negative sequence number, which no version has.
# That number encodes the time at which they expire.
STAGE_ANNOTATION: Final = Mutation(
    "", plan("SELECT 1", rejection="NULL", target=":sequence"), PUT_ANNOTATION.steps, grows=True
)
_STAGE_BITS: Final = 20  # random bits that follow the expiry time in a staged sequence

DELETE_ANNOTATION: Final = Mutation(
    "delete_annotation",
    plan(
        f"""
        SELECT bucket.id AS bucket_id, there.sequence AS target, there.lock AS lock, {_NAMED} AS is_there
        FROM {BUCKET} LEFT JOIN versions AS there ON there.sequence = {_VERSION}
        """,  # noqa: S608 - constants
        rejection=f"""CASE
            {read_only_check()}
            WHEN found.target IS NULL OR NOT is_there THEN 'nothing_to_do'
            WHEN found.lock ->> 2 OR (found.lock ->> 1 >= :now_ms AND NOT (found.lock ->> 0 = '{GOVERNANCE}' AND :bypass))
            THEN 'object_locked'
        END""",
        bucket_id="found.bucket_id",
        version_id=":version_id",
        target="found.target",
    ),
    (Step("DELETE FROM annotations WHERE sequence = :sequence AND name = :name"),),
)

# Steps that copy the source version's annotations. They run before the other steps of a publish, which may delete the
# source. If the source was deleted after the caller read it, its annotations may be incomplete, so the publish is
# rejected.
_COPY: Final = (
    Step("""
        UPDATE plan SET refusal = 'stale_revision'
        WHERE :annotated > 0 AND NOT EXISTS (SELECT 1 FROM versions WHERE sequence = :annotated)
    """),
    Step(
        f"""
        INSERT INTO annotations (sequence, {_COLUMNS}, payload)
        SELECT (SELECT sequence FROM plan), {_COLUMNS}, payload FROM annotations WHERE sequence = :annotated
        """  # noqa: S608 - constants
    ),
)

_NEXT: Final = "(SELECT sequence FROM annotations WHERE sequence > {} ORDER BY sequence LIMIT 1)"
ANNOTATED: Final = f"""
WITH RECURSIVE annotated (sequence) AS (
    SELECT {_NEXT.format(":after")}
    UNION ALL
    SELECT {_NEXT.format("annotated.sequence")} FROM annotated WHERE annotated.sequence IS NOT NULL LIMIT :limit
)
SELECT sequence, CASE WHEN sequence < 0 THEN sequence > :staged
    ELSE NOT EXISTS (SELECT 1 FROM versions WHERE versions.sequence = annotated.sequence) END
FROM annotated WHERE sequence IS NOT NULL
"""  # noqa: S608 - constants
DROP_ANNOTATIONS: Final = unplanned(
    f"""
    DELETE FROM annotations WHERE (sequence, name) IN (
        SELECT sequence, name FROM (
            SELECT sequence, name, sum(size_bytes) OVER (ORDER BY sequence, name) - size_bytes AS before
            FROM (
                SELECT sequence, name, size_bytes FROM json_each(:gone) AS gone
                JOIN annotations ON sequence = gone.value LIMIT {DROPPED_ROWS_MAX}
            )
        ) WHERE before < {DROPPED_BYTES_MAX}
    )
    """,  # noqa: S608 - constants
)


class SqlAnnotations(SqlWrites):
    """The annotation methods of the SQL engines."""

    _scan_cursor = _SCAN_START  # the last sequence that `drop_annotations` has checked

    def put_annotation(self, version: Version, new: Annotation, payload: bytes, op_id: str) -> None:
        named = {**_version_params(version), **_columns(new, payload)}
        if self.submit(Request(PUT_ANNOTATION, named, op_id, len(payload))).rejection == NOTHING_TO_DO:
            raise AnnotationLimitExceeded

    def annotation(self, version: Version, name: str) -> tuple[Annotation, bytes] | None:
        reader, missing = self._opened, None
        named: params.Named = {"sequence": version.sequence, "name": name}
        for _ in attempts_at("the annotation"):
            found = reader.rows(READ_ANNOTATION, named)
            if not found:
                break
            *columns, payload = found[0]
            annotation = _annotation(columns)
            read = reader.rows if annotation.size_bytes <= READ_ON_HUB_MAX_BYTES else reader.scan_rows
            if payloads := read(READ_PAYLOAD, {"id": payload}):
                return annotation, payloads[0][0]
            if payload == missing:
                raise InternalError("The annotation's payload is lost. Run `bleepstore fsck` for details.")
            missing = payload  # the annotation may have been replaced since its row was read, so read it again
        return None

    def annotations(self, version: Version, prefix: str, after: str, limit: int) -> Sequence[Annotation]:
        end = successor(prefix) or AFTER_ALL_KEYS
        named: params.Named = {
            "sequence": version.sequence,
            "prefix": prefix,
            "after": after,
            "end": end,
            "limit": limit,
        }
        return [_annotation(row) for row in self._opened.rows(LIST_ANNOTATIONS, named)]

    def possibly_annotated(self, versions: Sequence[Version]) -> Sequence[Version]:
        sequences = [each.sequence for each in versions]
        if not self._opened.rows(ANY_ANNOTATION, {"first": min(sequences, default=0)}):  # most stores have none
            return []
        named: params.Named = {"sequences": json.dumps(sequences)}
        found = {row[0] for row in self._opened.scan_rows(WITH_ANNOTATIONS, named)}
        return [each for each in versions if each.sequence in found]

    def delete_annotation(
        self, version: Version, name: str, now_ms: int, op_id: str, *, bypasses_governance: bool = False
    ) -> None:
        named: params.Named = {
            **_version_params(version),
            "name": name,
            "now_ms": now_ms,
            "bypass": int(bypasses_governance),
        }
        self.write(DELETE_ANNOTATION, named, op_id)

    def publish_annotated(self, new: NewVersion, condition: Condition | None, op_id: str, source: Version) -> Published:
        publish = publish_of(new)
        named: params.Named = {**params.of_version(new, condition), "annotated": source.sequence}
        mutation = replace(publish, steps=(*_COPY, *publish.steps))
        return published_by(self.submit(Request(mutation, named, op_id, len(new.content.inline or b""))))

    def stage_annotations(self, version: Version, given: Iterable[tuple[Annotation, bytes]], now_ms: int) -> Version:
        until_ms = now_ms + STAGED_MS
        staged = version._replace(sequence=-(until_ms << _STAGE_BITS) - secrets.randbits(_STAGE_BITS))
        for new, payload in given:
            named = {**_version_params(staged), **_columns(new, payload)}
            self.submit(Request(STAGE_ANNOTATION, named, "", len(payload)))
        return staged

    def drop_annotations(self, now_ms: int) -> bool:
        named: params.Named = {
            "after": self._scan_cursor,
            "limit": ANNOTATED_BATCH_MAX,
            "staged": -(now_ms << _STAGE_BITS),
        }
        found = self._opened.scan_rows(ANNOTATED, named)
        gone = [sequence for sequence, is_gone in found if is_gone]
        if gone:
            self.write(DROP_ANNOTATIONS, {"gone": json.dumps(gone)})
            self._scan_cursor = gone[0] - 1  # this version may have more annotations to delete
            return True
        has_more = len(found) == ANNOTATED_BATCH_MAX
        self._scan_cursor = found[-1][0] if has_more else _SCAN_START
        return has_more


def _version_params(version: Version) -> params.Named:
    return {
        "bucket": version.bucket,
        "key": version.key,
        "version_id": version.version_id,
        "sequence": version.sequence,
    }


def _columns(new: Annotation, payload: bytes) -> params.Named:
    return {
        "name": new.name,
        "now_ms": new.modified_ms,
        "size_bytes": new.size_bytes,
        "etag": new.etag,
        "checksum_algorithm": new.checksum.algorithm,
        "checksum_value": new.checksum.value,
        "seal": dump_seal(new.seal),
        "payload": payload,
    }


def _annotation(row: Sequence[Any]) -> Annotation:
    name, modified_ms, size_bytes, etag, algorithm, checksum, seal = row
    return Annotation(
        name=name, modified_ms=modified_ms, size_bytes=size_bytes, etag=etag, checksum=Checksum(algorithm, checksum),
        seal=load_seal(seal),
    )  # fmt: skip
