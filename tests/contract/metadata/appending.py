"""Contract tests for appends: the new version has one more part, and the existing parts are preserved."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from random import Random
from typing import Any

import pytest

from bleepstore.domain.appends import Append
from bleepstore.domain.errors import (
    ConditionalRequestConflict,
    NoSuchBucket,
    NoSuchKey,
    NoSuchUpload,
    PreconditionFailed,
)
from bleepstore.domain.multipart import PART_NUMBER_MAX, runs_of
from bleepstore.domain.types import (
    Attributes,
    Condition,
    Manifest,
    Part,
    PartRun,
    Published,
    UploadState,
    Version,
    VersionChange,
    Versioning,
)
from tests.contract.metadata.base import Contract
from tests.contract.metadata.renaming import rename
from tests.contract.metadata.scene import Scene, race

STATES = list(Versioning)


def begin(scene: Scene, bucket: str, key: str) -> str:
    """Start an upload whose first part is the object's blob, as the server does for the first append."""
    version = scene.current(bucket, key)
    assert version is not None
    assert version.content.blob is not None
    upload_id = scene.upload(bucket, key)
    part = Part(1, 10, version.etag, scene.now_ms, version.content.blob)
    scene.store.put_part(bucket, key, upload_id, part, scene.op())
    return upload_id


def appending(scene: Scene, bucket: str, key: str, upload_id: str, number: int, **options: Any) -> Append:
    version = scene.current(bucket, key)
    part = Part(number, 10, f"{number:032x}", scene.now_ms, scene.blob())
    return Append(
        bucket=bucket,
        key=key,
        version_id=scene.version_id(),
        created_ms=scene.now_ms,
        seen=version.sequence if version else 0,
        part=part,
        manifest=Manifest(upload_id, (PartRun(1, number, 10),)),
        size_bytes=number * 10,
        etag=f"e-{number}",
        checksum=None,
    )._replace(**options)


class AppendContract(Contract):
    @pytest.mark.parametrize("versioning", STATES)
    def test_an_object_grows_and_keeps_the_rest(self, scene: Scene, versioning: Versioning) -> None:
        bucket = scene.bucket(versioning)
        attributes = Attributes((("Content-Type", "a/b"),))
        first = scene.new(bucket, "k")._replace(attributes=attributes)
        scene.store.publish(first, None, scene.op())
        upload_id = begin(scene, bucket, "k")
        blobs = [first.content.blob]
        for number in (2, 3, 4):
            append = appending(scene, bucket, "k", upload_id, number)
            tags = (("n", str(number)),)
            scene.store.update_version(bucket, "k", None, VersionChange(tags=tags), scene.op())
            scene.later()
            published = scene.store.append(append, scene.op())
            row = scene.current(bucket, "k")
            assert row is not None
            assert (row.version_id, row.sequence) == (published.version_id, published.sequence)
            assert (row.size_bytes, row.etag, row.tags) == (number * 10, f"e-{number}", tags)
            assert (row.attributes, row.content.manifest) == (attributes, append.manifest)
            blobs.append(append.part.blob)
        assert scene.store.upload(bucket, "k", upload_id).state is UploadState.COMPLETED
        assert scene.store.upload(bucket, "k", upload_id).completed is None
        assert [part.blob for part in scene.store.parts(upload_id, 1, 10, 10)] == blobs
        assert len(scene.ids(bucket, "k")) == (4 if versioning is Versioning.ENABLED else 1)
        assert scene.sweep() == []
        assert scene.store.usage(10) == scene.counted()
        assert list(scene.store.verify()) == []
        for version_id in scene.ids(bucket, "k"):
            scene.delete(bucket, "k", version_id)
        assert scene.sweep() == sorted(str(blob) for blob in blobs)
        assert list(scene.store.verify()) == []

    def test_of_all_appends_at_one_offset_one_wins(self, scene: Scene) -> None:
        bucket = scene.bucket()
        scene.put(bucket, "k")
        upload_id = begin(scene, bucket, "k")
        appends = [appending(scene, bucket, "k", upload_id, 2) for _ in range(16)]
        results = race([partial(scene.store.append, append, scene.op()) for append in appends])
        assert sum(isinstance(result, Published) for result in results) == 1
        assert sum(isinstance(result, ConditionalRequestConflict) for result in results) == 15
        assert len(scene.store.parts(upload_id, 1, 10, 10)) == 2

    def test_what_does_not_fit_is_refused(self, scene: Scene) -> None:
        bucket = scene.bucket()
        scene.put(bucket, "k", etag="one")
        upload_id = begin(scene, bucket, "k")
        right = appending(scene, bucket, "k", upload_id, 2)
        manifest, _ = scene.multipart(bucket, "other", 1)
        for wrong, error in (
            (right._replace(bucket="no-such-bucket"), NoSuchBucket),
            (right._replace(key="absent"), ConditionalRequestConflict),
            (right._replace(key="absent", condition=Condition(if_match=("*",))), NoSuchKey),
            (right._replace(condition=Condition(if_match=("two",))), PreconditionFailed),
            (right._replace(seen=right.seen + 1), ConditionalRequestConflict),
            (right._replace(part=Part(1, 10, "", 0, right.part.blob)), ConditionalRequestConflict),
            (right._replace(manifest=Manifest("unknown", ())), ConditionalRequestConflict),
            (right._replace(manifest=manifest), ConditionalRequestConflict),  # an upload that a client completed
        ):
            with pytest.raises(error):
                scene.store.append(wrong, scene.op())
        scene.store.append(right._replace(condition=Condition(if_match=("one",))), scene.op())
        row = scene.current(bucket, "k")
        assert row is not None
        assert row.etag == "e-2"

    def test_copies_share_parts_and_grow_apart(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        scene.put(bucket, "k")
        upload_id = begin(scene, bucket, "k")
        first = appending(scene, bucket, "k", upload_id, 2)
        old = scene.store.append(first, scene.op())
        second = appending(scene, bucket, "k", upload_id, 3)
        scene.store.append(second, scene.op())
        row = scene.version(bucket, "k", old.version_id)
        assert row is not None
        scene.put(bucket, "k", row.content)  # the earlier version is restored
        with pytest.raises(ConditionalRequestConflict):
            scene.store.append(appending(scene, bucket, "k", upload_id, 3), scene.op())
        scene.store.append(appending(scene, bucket, "k", upload_id, 4), scene.op())
        assert scene.sweep() == []
        assert [part.number for part in scene.store.parts(upload_id, 1, 10, 10)] == [1, 2, 3, 4]

    @pytest.mark.parametrize("versioning", STATES)
    @pytest.mark.parametrize("seed", range(4))
    def test_no_order_of_changes_loses_bytes_or_keeps_them_for_ever(
        self, scene: Scene, versioning: Versioning, seed: int
    ) -> None:
        """Run puts, copies, renames, appends, deletions and sweeps in random order."""
        random, bucket = Random(seed), scene.bucket(versioning)
        written, swept = set[str](), set[str]()
        for _ in range(150):
            key, other = random.sample("abcd", 2)
            version = scene.current(bucket, key)
            deed = random.choice(("put", "copy", "rename", "rename", "append", "append", "delete", "version", "sweep"))
            if deed == "sweep":
                swept |= {str(blob) for blob in scene.sweep()}
            elif deed == "put" or version is None or version.is_delete_marker:
                written.add(str(scene.put_blob(bucket, key)))
            elif deed == "copy":
                new = scene.new(bucket, other, version.content)._replace(size_bytes=version.size_bytes)
                scene.store.publish(new, None, scene.op())
            elif deed == "rename":
                rename(scene, bucket, key, other)
            elif deed == "append":
                written.add(grow(scene, bucket, key))
            elif deed == "delete":
                scene.delete(bucket, key)
            else:
                scene.delete(bucket, key, random.choice(scene.ids(bucket, key)))
        assert list(scene.store.verify()) == []
        assert scene.store.usage(10) == scene.counted()
        needed = blobs_in(scene, bucket)
        assert not needed & swept
        swept |= {str(blob) for blob in scene.sweep()}
        assert blobs_in(scene, bucket) == needed
        assert not needed & swept
        # A part whose versions are deleted is kept as long as another version uses parts of the same upload.
        shared = {str(part.blob) for _, part in scene.store.scan_parts(("", 0), 1_000)}
        assert swept | needed | shared == written
        for row in scene.store.scan_versions(0, 1_000):
            scene.delete(bucket, row.key, row.version_id)
        assert swept | {str(blob) for blob in scene.sweep()} == written


def grow(scene: Scene, bucket: str, key: str) -> str:
    """Append to an object as the server does, and return the new blob."""
    version = scene.current(bucket, key)
    assert version is not None
    manifest = version.content.manifest
    is_own = False
    if manifest is not None:
        with suppress(NoSuchUpload):
            is_own = scene.store.upload(bucket, key, manifest.upload_id).state is UploadState.COMPLETED
    if manifest is None or not is_own:
        upload_id = scene.upload(bucket, key)
        parts = _parts(scene, version)
        for part in parts:
            scene.store.put_part(bucket, key, upload_id, part, scene.op())
        manifest = Manifest(upload_id, runs_of((part.number, part.size_bytes) for part in parts))
    taken = scene.store.parts(manifest.upload_id, 1, PART_NUMBER_MAX, PART_NUMBER_MAX)
    number = taken[-1].number + 1
    append = appending(scene, bucket, key, manifest.upload_id, number)._replace(
        manifest=Manifest(manifest.upload_id, (*manifest.runs, PartRun(number, 1, 10))),
        size_bytes=version.size_bytes + 10,
    )
    scene.store.append(append, scene.op())
    return str(append.part.blob)


def _parts(scene: Scene, version: Version) -> list[Part]:
    content = version.content
    if content.manifest is None:
        assert content.blob is not None
        return [Part(1, version.size_bytes, version.etag, version.modified_ms, content.blob)]
    return [
        part
        for run in content.manifest.runs
        for part in scene.store.parts(
            content.manifest.upload_id, run.first_number, run.first_number + run.count - 1, 100
        )
    ]


def blobs_in(scene: Scene, bucket: str) -> set[str]:
    """Return the blobs to which the bucket's versions refer."""
    found = set()
    for version in scene.store.scan_versions(0, 1_000):
        if version.bucket == bucket and not version.is_delete_marker:
            found |= {str(part.blob) for part in _parts(scene, version)}
    return found
