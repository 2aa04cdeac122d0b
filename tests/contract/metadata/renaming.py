"""Contract tests for renames: one commit moves the object and all its attributes from the old key to the new."""

from __future__ import annotations

from functools import partial
from typing import Any

import pytest

from bleepstore.domain.errors import (
    ConditionalRequestConflict,
    IdempotencyParameterMismatch,
    NoSuchBucket,
    NoSuchKey,
    ObjectLocked,
    PreconditionFailed,
)
from bleepstore.domain.object_lock import COMPLIANCE, GOVERNANCE, Lock
from bleepstore.domain.renames import TOKEN_WINDOW_MS, Rename, Token
from bleepstore.domain.types import (
    Attributes,
    Checksum,
    Condition,
    Content,
    ListQuery,
    Published,
    Version,
    VersionChange,
    Versioning,
)
from bleepstore.metadata.features.lifecycle import Reminder
from tests.contract.metadata.annotations import annotate, names
from tests.contract.metadata.base import Contract
from tests.contract.metadata.scene import OWNER, START_MS, Scene, inline, race

STATES = list(Versioning)
SUSPENDED = Versioning.SUSPENDED


def renaming(scene: Scene, bucket: str, source: str, key: str, **options: Any) -> Rename:
    return Rename(bucket, source, key, scene.version_id(), scene.version_id(), OWNER, scene.now_ms, **options)


def rename(scene: Scene, bucket: str, source: str, key: str, **options: Any) -> Published:
    (published,) = scene.store.rename([renaming(scene, bucket, source, key, **options)], scene.op())
    return published


def keys(scene: Scene, bucket: str) -> list[str]:
    return [row.key for row in scene.store.list_current(ListQuery(bucket)).entries]


def body_of(scene: Scene, bucket: str, key: str) -> bytes | None:
    version = scene.store.look_up(bucket, key, inline=True).version
    return None if version is None else version.content.inline


def identity(version: Version | None) -> Any:
    """Return the version with only the fields that a rename must preserve."""
    assert version is not None
    return version._replace(key="", version_id="", sequence=0, modified_ms=0)


class RenameContract(Contract):
    @pytest.mark.parametrize("versioning", STATES)
    def test_everything_about_an_object_moves_to_its_new_key(self, scene: Scene, versioning: Versioning) -> None:
        bucket = scene.bucket(versioning)
        new = scene.new(bucket, "old", inline(b"body"))._replace(
            attributes=Attributes((("Content-Type", "a/b"),), (("x", "y"),), "GLACIER"),
            tags=(("a", "b"),),
            checksum=Checksum("CRC32", "AAAAAA=="),
        )
        first = scene.store.publish(new, None, scene.op())
        before = scene.current(bucket, "old")
        scene.later()
        published = rename(scene, bucket, "old", "new")
        after = scene.current(bucket, "new")
        assert identity(after) == identity(before)
        assert after is not None
        assert (after.version_id, after.sequence) == (published.version_id, published.sequence)
        assert after.modified_ms == published.modified_ms
        assert published.versioning is versioning
        assert body_of(scene, bucket, "new") == b"body"
        assert keys(scene, bucket) == ["new"]
        assert scene.store.usage(10) == scene.counted()
        assert list(scene.store.verify()) == []
        assert published.modified_ms == START_MS + 1_000, "its age counts from the rename"
        if versioning is Versioning.UNVERSIONED:
            assert scene.versions(bucket, "old") == []
        else:
            marker = scene.current(bucket, "old")
            assert marker is not None
            assert marker.is_delete_marker
        if versioning is Versioning.ENABLED:
            assert scene.ids(bucket, "old")[1:] == [first.version_id]

    @pytest.mark.parametrize("versioning", STATES)
    def test_its_annotations_move_too(self, scene: Scene, versioning: Versioning) -> None:
        bucket = scene.bucket(versioning)
        scene.put(bucket, "old")
        scene.put(bucket, "new")
        for key, name in (("old", "a"), ("old", "b"), ("new", "c")):
            version = scene.current(bucket, key)
            assert version is not None
            annotate(scene, version, name, name.encode())
        rename(scene, bucket, "old", "new")
        renamed = scene.current(bucket, "new")
        assert renamed is not None
        assert names(scene, renamed) == ["a", "b"]
        found = scene.store.annotation(renamed, "b")
        assert found is not None
        assert found[1] == b"b"

    @pytest.mark.parametrize("versioning", STATES)
    @pytest.mark.parametrize("kind", ["blob", "parts"])
    def test_no_bytes_are_lost_and_those_that_were_replaced_are_swept(
        self, scene: Scene, versioning: Versioning, kind: str
    ) -> None:
        bucket = scene.bucket(versioning)
        if kind == "parts":
            _, kept = scene.multipart(bucket, "old")
        else:
            kept = [scene.put_blob(bucket, "old")]
        replaced = scene.put_blob(bucket, "new")
        rename(scene, bucket, "old", "new")
        assert scene.sweep() == ([] if versioning is Versioning.ENABLED else [replaced])
        rename(scene, bucket, "new", "newer")
        assert scene.sweep() == []
        scene.delete(bucket, "newer")
        swept = scene.sweep()
        assert swept == ([] if versioning is Versioning.ENABLED else kept)
        assert list(scene.store.verify()) == []
        assert scene.store.usage(10) == scene.counted()

    def test_a_renamed_object_shares_its_bytes_with_copies(self, scene: Scene) -> None:
        bucket = scene.bucket()
        blob = scene.put_blob(bucket, "one")
        scene.put(bucket, "two", Content(blob=blob))
        rename(scene, bucket, "one", "two")
        assert scene.sweep() == []
        assert keys(scene, bucket) == ["two"]
        scene.delete(bucket, "two")
        assert scene.sweep() == [blob]

    @pytest.mark.parametrize("versioning", STATES)
    def test_what_is_absent_or_deleted_cannot_be_renamed(self, scene: Scene, versioning: Versioning) -> None:
        bucket = scene.bucket(versioning)
        scene.put(bucket, "new", etag="new")
        with pytest.raises(NoSuchKey):
            rename(scene, bucket, "old", "new")
        scene.put(bucket, "old")
        scene.delete(bucket, "old")
        with pytest.raises(NoSuchKey):
            rename(scene, bucket, "old", "new")
        with pytest.raises(NoSuchBucket):
            rename(scene, "no-such-bucket", "old", "new")
        row = scene.current(bucket, "new")
        assert row is not None
        assert row.etag == "new"

    @pytest.mark.parametrize("versioning", [Versioning.UNVERSIONED, Versioning.ENABLED])
    @pytest.mark.parametrize(
        ("source", "target", "error"),
        [
            (Condition(if_match=("x",)), None, PreconditionFailed),
            (Condition(if_none_match=("old",)), None, PreconditionFailed),
            (Condition(if_none_match_any=True), None, PreconditionFailed),
            (Condition(if_modified_since_s=START_MS // 1000), None, PreconditionFailed),
            (Condition(if_unmodified_since_s=0), None, PreconditionFailed),
            (None, Condition(if_none_match_any=True), PreconditionFailed),
            (None, Condition(if_match=("old",)), PreconditionFailed),
            (Condition(if_match=("old",)), Condition(if_match=("new",)), None),
            (Condition(if_unmodified_since_s=START_MS // 1000), Condition(if_none_match=("old",)), None),
        ],
    )
    def test_conditions_on_both_ends(
        self,
        scene: Scene,
        versioning: Versioning,
        source: Condition | None,
        target: Condition | None,
        error: type[Exception] | None,
    ) -> None:
        bucket = scene.bucket(versioning)
        scene.put(bucket, "old", etag="old")
        scene.put(bucket, "new", etag="new")
        if error is None:
            rename(scene, bucket, "old", "new", source_condition=source, condition=target)
            assert keys(scene, bucket) == ["new"]
        else:
            with pytest.raises(error):
                rename(scene, bucket, "old", "new", source_condition=source, condition=target)
            assert keys(scene, bucket) == ["new", "old"]
        row = scene.current(bucket, "new")
        assert row is not None
        assert row.etag == ("old" if error is None else "new")

    def test_a_condition_that_needs_an_object_at_the_new_key(self, scene: Scene) -> None:
        bucket = scene.bucket()
        scene.put(bucket, "old")
        with pytest.raises(NoSuchKey):
            rename(scene, bucket, "old", "new", condition=Condition(if_match=("*",)))
        assert keys(scene, bucket) == ["old"]

    @pytest.mark.parametrize("versioning", STATES)
    def test_of_all_renames_of_one_object_one_wins(self, scene: Scene, versioning: Versioning) -> None:
        bucket = scene.bucket(versioning)
        scene.put(bucket, "old", etag="one")
        calls = [
            partial(scene.store.rename, [renaming(scene, bucket, "old", f"new-{number}")], scene.op())
            for number in range(16)
        ]
        results = race(calls)
        winners = [number for number, result in enumerate(results) if not isinstance(result, Exception)]
        assert [type(result) for result in results if isinstance(result, Exception)] == [NoSuchKey] * 15
        assert keys(scene, bucket) == [f"new-{winners[0]}"]

    def test_of_all_renames_to_one_free_key_one_wins(self, scene: Scene) -> None:
        bucket = scene.bucket()
        for number in range(16):
            scene.put(bucket, f"old-{number:02}", etag=str(number))
        free = Condition(if_none_match_any=True)
        results = race(
            [
                partial(
                    scene.store.rename, [renaming(scene, bucket, f"old-{number:02}", "new", condition=free)], scene.op()
                )
                for number in range(16)
            ]
        )
        winner = next(number for number, result in enumerate(results) if not isinstance(result, Exception))
        assert sum(isinstance(result, PreconditionFailed) for result in results) == 15
        row = scene.current(bucket, "new")
        assert row is not None
        assert row.etag == str(winner)
        assert len(keys(scene, bucket)) == 16

    def test_a_listing_never_shows_both_or_neither(self, scene: Scene) -> None:
        bucket = scene.bucket()
        scene.put(bucket, "a", etag="one")

        def there_and_back() -> list[list[str]]:
            for _ in range(25):
                rename(scene, bucket, "a", "b")
                rename(scene, bucket, "b", "a")
            return []

        def look() -> list[list[str]]:
            return [keys(scene, bucket) for _ in range(100)]

        _, *seen = race([there_and_back, look, look])
        for pages in seen:
            assert not isinstance(pages, Exception)
            assert all(page in (["a"], ["b"]) for page in pages)

    def test_a_change_of_tags_that_comes_in_between_moves_too(self, scene: Scene) -> None:
        bucket = scene.bucket()
        scene.put(bucket, "old")
        stale = renaming(scene, bucket, "old", "new")
        scene.store.update_version(bucket, "old", None, VersionChange(tags=(("a", "b"),)), scene.op())
        scene.store.rename([stale], scene.op())
        row = scene.current(bucket, "new")
        assert row is not None
        assert row.tags == (("a", "b"),)

    def test_only_the_object_that_the_caller_has_seen_is_renamed(self, scene: Scene) -> None:
        bucket = scene.bucket()
        with pytest.raises(NoSuchKey):
            rename(scene, bucket, "old", "new", seen=0)
        seen = scene.put(bucket, "old").sequence
        for other in (0, seen + 1):
            with pytest.raises(ConditionalRequestConflict):
                rename(scene, bucket, "old", "new", seen=other)
        rename(scene, bucket, "old", "new", seen=seen)

    @pytest.mark.parametrize("versioning", STATES)
    def test_a_token_makes_a_repeated_rename_harmless(self, scene: Scene, versioning: Versioning) -> None:
        bucket = scene.bucket(versioning)
        scene.put(bucket, "old", etag="one")
        first = rename(scene, bucket, "old", "new", token=Token("t", "old>new"))
        scene.put(bucket, "old", etag="two")
        scene.later(TOKEN_WINDOW_MS)
        again = rename(scene, bucket, "old", "new", token=Token("t", "old>new"))
        assert again._replace(sequence=first.sequence) == first
        assert keys(scene, bucket) == ["new", "old"]
        with pytest.raises(IdempotencyParameterMismatch):
            rename(scene, bucket, "old", "other", token=Token("t", "old>other"))
        rename(scene, bucket, "old", "other", token=Token("u", "old>other"))
        scene.put(bucket, "old", etag="three")
        scene.later(TOKEN_WINDOW_MS)
        rename(scene, bucket, "old", "new", token=Token("t", "old>new"))
        assert keys(scene, bucket) == ["new", "other"], "forgotten by now"

    def test_a_refused_rename_leaves_no_token(self, scene: Scene) -> None:
        bucket = scene.bucket()
        token = Token("t", "old>new")
        with pytest.raises(NoSuchKey):
            rename(scene, bucket, "old", "new", token=token)
        scene.put(bucket, "old")
        rename(scene, bucket, "old", "new", token=token)
        assert keys(scene, bucket) == ["new"]

    def test_a_repeated_call_adds_no_second_version(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        scene.put(bucket, "old")
        same, op_id = renaming(scene, bucket, "old", "new"), scene.op()
        first = scene.store.rename([same], op_id)
        assert scene.store.rename([same], op_id)[0].version_id == first[0].version_id
        assert len(scene.ids(bucket, "new")) == 1
        assert len(scene.ids(bucket, "old")) == 2

    @pytest.mark.parametrize(
        ("lock", "retention", "expected"),
        [
            (None, None, None),
            (Lock(legal_hold=True), None, Lock(legal_hold=True)),
            (None, Lock(GOVERNANCE, 1 << 50), Lock(GOVERNANCE, 1 << 50)),
            (Lock(legal_hold=True), Lock(GOVERNANCE, 1 << 50), Lock(GOVERNANCE, 1 << 50, True)),
            (Lock(COMPLIANCE, 1 << 51, False), Lock(GOVERNANCE, 1 << 50), Lock(COMPLIANCE, 1 << 51, False)),
        ],
    )
    def test_the_new_version_is_locked_like_the_old_one(
        self, scene: Scene, lock: Lock | None, retention: Lock | None, expected: Lock | None
    ) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        old = scene.store.publish(scene.new(bucket, "old")._replace(lock=lock), None, scene.op())
        rename(scene, bucket, "old", "new", retention=retention)
        row = scene.current(bucket, "new")
        assert row is not None
        assert row.lock == expected
        if lock is not None:
            with pytest.raises(ObjectLocked):
                scene.delete(bucket, "old", old.version_id)

    def test_rules_are_reminded_of_the_new_key(self, scene: Scene) -> None:
        bucket = scene.bucket()
        scene.put(bucket, "old")
        scene.store.put_document(bucket, "lifecycle", "{}", scene.op())
        rename(scene, bucket, "old", "new")
        found = scene.store.reminders(scene.store.bucket(bucket), START_MS, 10)
        assert list(found) == [Reminder(0, "new")]

    def test_a_scan_that_has_passed_the_old_key_finds_the_new_one(self, scene: Scene) -> None:
        name = scene.bucket()
        bucket = scene.store.bucket(name)
        scene.put(name, "old")
        passed = scene.put(name, "other").sequence
        rename(scene, name, "old", "new")
        assert [each.key for each in scene.store.written_after(bucket, passed, 10).versions] == ["new"]
        assert [each.key for each in scene.store.written_after(bucket, 0, 10).versions] == ["other", "new"]

    def test_the_change_log_has_both_ends(self, scene: Scene) -> None:
        for versioning in (Versioning.UNVERSIONED, Versioning.ENABLED):
            bucket = scene.bucket(versioning)
            scene.put(bucket, "old")
            after = scene.store.register_consumer("c")
            rename(scene, bucket, "old", "new")
            scene.put(bucket, "next")
            changes = scene.store.changes(after, 10)
            assert [(each.kind, each.key) for each in changes] == [
                ("publish", "new"), ("remove", "old"), ("publish", "next"),
            ]  # fmt: skip
            scene.store.unregister_consumer("c")

    @pytest.mark.parametrize("versioning", STATES)
    def test_the_change_log_names_the_marker_or_the_null_version_that_a_removal_concerns(
        self, scene: Scene, versioning: Versioning
    ) -> None:
        bucket = scene.bucket(versioning)
        scene.put(bucket, "old")
        after = scene.store.register_consumer("c")
        renamed = rename(scene, bucket, "old", "new")
        removed = scene.delete(bucket, "new")
        markers = scene.ids(bucket, "old")[:1] or ["null"]
        found = [each.version_id for each in scene.store.changes(after, 10)]
        assert found == [renamed.version_id, *markers, removed.version_id]

    def test_many_are_renamed_together_or_not_at_all(self, scene: Scene) -> None:
        count = min(scene.store.renames_max, 100)
        if count == 1:
            pytest.skip("this engine renames one object in a commit: renames_max = 1")
        for versioning in STATES:
            bucket = scene.bucket(versioning)
            for number in range(count):
                scene.put(bucket, f"old/{number:03}", inline(b"%d" % number))
            pairs = [(f"old/{number:03}", f"new/{number:03}") for number in range(count)]
            scene.put(bucket, "new/099")
            before = keys(scene, bucket)
            free = Condition(if_none_match_any=True)
            with pytest.raises(PreconditionFailed):
                scene.store.rename([renaming(scene, bucket, *pair, condition=free) for pair in pairs], scene.op())
            assert keys(scene, bucket) == before
            assert scene.store.usage(10) == scene.counted()
            done = scene.store.rename([renaming(scene, bucket, *pair) for pair in pairs], scene.op())
            assert [each.sequence for each in done] == [
                row.sequence for row in scene.store.list_current(ListQuery(bucket)).entries
            ]
            assert keys(scene, bucket) == [key for _, key in pairs]
            assert body_of(scene, bucket, "new/042") == b"42"
            assert scene.store.usage(10) == scene.counted()
            assert list(scene.store.verify()) == []
