"""Contract tests for what origins and the trash need: guards, read-only buckets, `publish_each`, `fill_blob` and their references."""

from __future__ import annotations

import string
from functools import partial

import pytest

from bleepstore.domain.config.names import ORIGIN, READ_ONLY
from bleepstore.domain.errors import BucketAlreadyOwnedByYou, BucketReadOnly, NoSuchBucket, PreconditionFailed
from bleepstore.domain.types import (
    ANY_SEQUENCE,
    NULL_VERSION,
    BlobRef,
    Checksum,
    Condition,
    Content,
    Guard,
    ListQuery,
    NewBucket,
    NewVersion,
    PartRun,
    Published,
    Removed,
    VersionChange,
    Versioning,
)
from bleepstore.domain.types.objects import ReplicationChange
from bleepstore.metadata.base import BlobCondemned
from bleepstore.metadata.sql.schema import ROOT_ID
from tests.contract.metadata.annotations import annotate, names, put
from tests.contract.metadata.appending import appending, begin
from tests.contract.metadata.base import Contract
from tests.contract.metadata.renaming import rename
from tests.contract.metadata.scene import OWNER, REGION, Scene, inline, race

CHECKSUM = Checksum("CRC32", "AAAAAA==")
ORIGIN_REF = BlobRef(f"@my.origin:Ab_-nonce.{string.punctuation} ".ljust(360, "/"))
DOCUMENTS = {ORIGIN: '{"origin": "my.origin"}', READ_ONLY: "it is a test"}


def guard_of(scene: Scene, bucket: str, key: str = "k") -> Guard:
    found = scene.store.look_up(bucket, key)
    return Guard(found.bucket.id, found.bucket.generation, found.version.sequence if found.version else None)


def guarded(scene: Scene, bucket: str, key: str = "k", content: Content | None = None) -> NewVersion:
    return scene.new(bucket, key, content)._replace(guard=guard_of(scene, bucket, key))


def publish(scene: Scene, new: NewVersion) -> Published:
    return scene.store.publish(new, None, scene.op())


def remove(scene: Scene, bucket: str, guard: Guard, version_id: str | None = None) -> Removed:
    return scene.store.remove(scene.removal(bucket, "k", version_id)._replace(guard=guard), None, scene.op())


def make_read_only(scene: Scene, bucket: str) -> None:
    scene.store.put_document(bucket, READ_ONLY, DOCUMENTS[READ_ONLY], scene.op())


def attached(scene: Scene) -> str:
    """Create a read-only bucket whose key "k" refers to an origin, and return its name."""
    scene.store.create_bucket(NewBucket("attached", OWNER, REGION, scene.now_ms, documents=DOCUMENTS), scene.op())
    publish(scene, guarded(scene, "attached", "k", Content(ORIGIN_REF)))
    return "attached"


def assert_rejected(scene: Scene, bucket: str, guard: Guard, content: Content | None = None) -> None:
    before = scene.versions(bucket, "k")
    for owner_id in (OWNER, ROOT_ID):  # an engine may have a shortcut for root
        with pytest.raises(PreconditionFailed):
            publish(scene, scene.new(bucket, "k", content)._replace(guard=guard, owner_id=owner_id))
    for version_id in (None, before[0].version_id if before else NULL_VERSION):
        with pytest.raises(PreconditionFailed):
            remove(scene, bucket, guard, version_id)
    assert scene.versions(bucket, "k") == before


class GuardContract(Contract):
    @pytest.mark.parametrize("versioning", list(Versioning))
    def test_every_field_of_a_guard_must_match(self, scene: Scene, versioning: Versioning) -> None:
        bucket = scene.bucket(versioning)
        manifest, _ = scene.multipart(bucket, "other")
        for content in (inline(b"x"), Content(scene.blob()), Content(manifest=manifest)):
            guard = guard_of(scene, bucket)
            for field, value in guard._asdict().items():
                assert_rejected(scene, bucket, guard._replace(**{field: (value or 0) + 1}), content)
            assert publish(scene, guarded(scene, bucket, "k", content)).sequence == guard_of(scene, bucket).newest
            assert_rejected(scene, bucket, guard, content)
        guard = guard_of(scene, bucket)
        remove(scene, bucket, guard)
        assert_rejected(scene, bucket, guard)

    def test_a_guard_for_any_sequence_checks_only_the_bucket(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        make_read_only(scene, bucket)
        guard = guard_of(scene, bucket)._replace(newest=ANY_SEQUENCE)
        versions = [(scene.new(bucket, "k", inline(b"x"))._replace(guard=guard), scene.op()) for _ in range(3)]
        first, *others = (each.version_id for each in scene.store.publish_each(versions))
        remove(scene, bucket, guard, first)
        assert sorted(scene.ids(bucket, "k")) == sorted(others)
        make_read_only(scene, bucket)
        assert_rejected(scene, bucket, guard)

    @pytest.mark.parametrize("versioning", [Versioning.UNVERSIONED, Versioning.SUSPENDED])
    def test_an_append_and_a_rename_observe_their_guard(self, scene: Scene, versioning: Versioning) -> None:
        bucket = scene.bucket(versioning)
        put(scene, bucket, "k")
        upload_id, absent = begin(scene, bucket, "k"), guard_of(scene, bucket, "new")
        put(scene, bucket, "new")
        with pytest.raises(PreconditionFailed):
            scene.store.append(appending(scene, bucket, "k", upload_id, 2)._replace(guard=absent), scene.op())
        with pytest.raises(PreconditionFailed):
            rename(scene, bucket, "k", "new", guard=absent)
        append = appending(scene, bucket, "k", upload_id, 2)._replace(guard=guard_of(scene, bucket))
        scene.store.append(append, scene.op())
        rename(scene, bucket, "k", "new", guard=guard_of(scene, bucket, "new"))
        assert scene.versions(bucket, "new")[0].size_bytes == append.size_bytes

    def test_a_delete_marker_is_a_row_to_a_guard(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        make_read_only(scene, bucket)
        absent = guard_of(scene, bucket)
        marker = remove(scene, bucket, absent)
        assert_rejected(scene, bucket, absent)
        published = publish(scene, guarded(scene, bucket))
        remove(scene, bucket, guard_of(scene, bucket), marker.version_id)
        assert scene.ids(bucket, "k") == [published.version_id]

    def test_a_new_bucket_or_a_rewritten_document_ends_a_guard(self, scene: Scene) -> None:
        bucket = scene.bucket()
        guard = guard_of(scene, bucket)
        scene.delete_bucket(bucket)
        scene.bucket(name=bucket)
        assert_rejected(scene, bucket, guard)
        make_read_only(scene, bucket)
        guard = guard_of(scene, bucket)
        make_read_only(scene, bucket)
        assert_rejected(scene, bucket, guard)

    def test_one_guard_has_exactly_one_winner(self, scene: Scene) -> None:
        bucket = scene.bucket()
        outcomes = race([partial(publish, scene, guarded(scene, bucket, "k", inline(b"x"))) for _ in range(4)])
        assert sorted(type(each).__name__ for each in outcomes) == [*["PreconditionFailed"] * 3, "Published"]

    @pytest.mark.parametrize("condition", [None, Condition(if_match=("*",))])
    def test_a_guarded_row_has_its_exact_time(self, scene: Scene, condition: Condition | None) -> None:
        bucket = scene.bucket()
        old = scene.put_blob(bucket, "k")
        published = scene.store.publish(guarded(scene, bucket)._replace(modified_ms=0), condition, scene.op())
        assert published.modified_ms == scene.versions(bucket, "k")[0].modified_ms == 0
        assert scene.sweep(scene.now_ms) == []
        assert scene.sweep() == [old]

    @pytest.mark.parametrize("versioning", list(Versioning))
    def test_a_read_only_bucket_rejects_changes_without_a_guard(self, scene: Scene, versioning: Versioning) -> None:
        store, bucket = scene.store, scene.bucket(versioning)
        version = put(scene, bucket, "k")
        upload_id = begin(scene, bucket, "k")
        changes: list[partial[object]] = [
            partial(scene.put, bucket, "k"),
            partial(scene.put, bucket, "k", condition=Condition(if_none_match_any=True)),
            partial(publish, scene, scene.new(bucket, "new", inline(b"x"))._replace(owner_id=ROOT_ID)),
            partial(scene.delete, bucket, "k"),
            partial(scene.delete, bucket, "k", version.version_id),
            partial(scene.delete, bucket, "absent"),
            partial(store.update_version, bucket, "k", None, VersionChange(tags=(("a", "b"),)), scene.op()),
            partial(scene.upload, bucket, "k"),
            partial(scene.complete, bucket, "k", upload_id, [PartRun(1, 1, 10)]),
        ]
        changes += [partial(publish, scene, scene.new(bucket, key)._replace(is_replica=True)) for key in "kn"]
        changes.append(partial(store.append, appending(scene, bucket, "k", upload_id, 2), scene.op()))
        changes.append(partial(rename, scene, bucket, "k", "new"))
        annotate(scene, version, "a")
        changes.append(partial(annotate, scene, version, "b"))
        changes.append(partial(store.delete_annotation, version, "a", scene.now_ms, scene.op()))
        changes.append(partial(store.publish_annotated, scene.new(bucket, "new"), None, scene.op(), version))
        make_read_only(scene, bucket)
        for change in changes:
            with pytest.raises(BucketReadOnly):
                change()
        assert list(store.scan_versions(0, 10)) == [version]
        store.put_document(bucket, READ_ONLY, None, scene.op())
        scene.put(bucket, "k")

    def test_a_read_only_bucket_allows_maintenance(self, scene: Scene) -> None:
        store, bucket = scene.store, scene.bucket()
        version = put(scene, bucket, "k")
        upload_id = begin(scene, bucket, "k")
        annotate(scene, version, "a")
        make_read_only(scene, bucket)
        assert store.move_blob(version, scene.blob(), scene.now_ms)
        assert store.move_part(upload_id, store.parts(upload_id, 1, 1, 1)[0], scene.blob(), scene.now_ms)
        store.abort_upload(bucket, "k", upload_id, scene.op(), scene.now_ms)
        change = VersionChange(replication=ReplicationChange(seen="", new="P"))
        assert store.update_version(bucket, "k", None, change, scene.op()).attributes.replication == "P"
        store.publish_annotated(guarded(scene, bucket), None, scene.op(), version)
        assert names(scene, scene.versions(bucket, "k")[0]) == ["a"]
        with pytest.raises(BucketAlreadyOwnedByYou):
            scene.bucket(name=bucket)
        remove(scene, bucket, guard_of(scene, bucket))
        scene.delete_bucket(bucket)

    def test_publish_each_returns_every_outcome_in_order(self, scene: Scene) -> None:
        store, bucket, other = scene.store, attached(scene), scene.bucket()
        assert list(store.publish_each([])) == list(store.remove_all([])) == []
        condemned = Content(store.condemn_orphans([scene.blob()], scene.now_ms)[0])
        good = [guarded(scene, bucket, f"n{number}") for number in range(40)] + [guarded(scene, other)]
        cases = [
            (good[0]._replace(key="k"), PreconditionFailed),
            (scene.new(bucket, "unguarded"), BucketReadOnly),
            *((new, Published) for new in good),
            (guarded(scene, other, "condemned", condemned), BlobCondemned),
            (scene.new("absent", "k"), NoSuchBucket),
        ]
        outcomes = store.publish_each([(new, scene.op()) for new, _ in cases])
        assert [type(each) for each in outcomes] == [kind for _, kind in cases]
        sequences = [each.sequence for each in outcomes if isinstance(each, Published)]
        assert sequences == [guard_of(scene, new.bucket, new.key).newest for new in good]
        assert not store.unreferenced([new.content.blob for new in good if new.content.blob])
        assert not store.verify()

    def test_fill_blob_changes_only_the_blob_and_the_checksum(self, scene: Scene) -> None:
        store, bucket, copy = scene.store, attached(scene), scene.blob()
        version = scene.current(bucket, "k")
        assert version is not None
        assert scene.current(bucket, "k") == version  # an engine with a cache has the row there now
        with pytest.raises(BlobCondemned):
            store.fill_blob(version, copy, CHECKSUM, scene.now_ms, sure_until_s=0)
        for _ in range(2):
            assert store.fill_blob(version, copy, CHECKSUM, scene.now_ms)
        assert not store.fill_blob(version, scene.blob(), Checksum("CRC32C", "AAAAAQ=="), scene.now_ms)
        assert scene.current(bucket, "k") == version._replace(content=Content(copy), checksum=CHECKSUM)
        assert store.list_current(ListQuery(bucket), brief=True).entries[0].checksum_algorithm == "CRC32"
        assert scene.sweep() == [ORIGIN_REF]
        assert not store.verify()

    def test_an_origins_reference_belongs_to_no_backend(self, scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr("bleepstore.metadata.kv.properties._PAGE", 1)
        store, bucket = scene.store, attached(scene)
        own = ["0", "@my.origin;", "f"]
        for ref in (*own, "@my.origin:z", "cold:1", "cold:2"):
            publish(scene, guarded(scene, bucket, ref, Content(BlobRef(ref))))
        assert sorted(store.some_blobs(None, 10)) == own
        assert sorted(store.some_blobs("cold", 10)) == ["cold:1", "cold:2"]
        assert list(store.configured(ORIGIN, "", 10)) == [bucket]
        assert store.bucket(bucket).documents == DOCUMENTS
        assert not store.verify()
        remove(scene, bucket, guard_of(scene, bucket))
        assert scene.sweep() == [ORIGIN_REF]
        with pytest.raises(BlobCondemned):
            publish(scene, guarded(scene, bucket, "k", Content(ORIGIN_REF)))
