"""Contract tests for what unfinished uploads and noncurrent versions add to usage, and for quotas on parts."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from random import Random
from typing import NamedTuple

import pytest

from bleepstore.domain import quotas
from bleepstore.domain.errors import QuotaExceeded, S3Error
from bleepstore.domain.multipart import REPLICA_ID_HEADER, runs_of
from bleepstore.domain.quotas import ROOT_ID, Growth, Limits, Quota
from bleepstore.domain.types import NULL_VERSION, Attributes, Condition, Upload, Versioning
from tests.contract.metadata.base import Contract
from tests.contract.metadata.quotas import (
    FIXED,
    KEPT,
    NEVER,
    USERS,
    append,
    limit_bucket,
    quota_of,
    rename,
    write,
)
from tests.contract.metadata.scene import Scene, race

each_quota = pytest.mark.parametrize("whose", ["bucket", "user"])


class Limited(NamedTuple):
    """A bucket that KEPT writes to, under the quota of either."""

    scene: Scene
    bucket: str
    whose: str

    @classmethod
    def to(cls, max_bytes: int, scene: Scene, whose: str, versioning: Versioning = Versioning.UNVERSIONED) -> Limited:
        limited = cls(scene, scene.bucket(versioning), whose)
        limited.limit(max_bytes)
        return limited

    def limit(self, max_bytes: int | None) -> None:
        if self.whose == "bucket":
            limit_bucket(self.scene, self.bucket, Limits(max_bytes))
        else:
            self.scene.store.limit_user(KEPT, Limits(max_bytes))

    def quota(self) -> Quota:
        return quota_of(self.scene, self.bucket) if self.whose == "bucket" else self.scene.store.user_quota(KEPT)

    def taken(self) -> tuple[int, int]:
        quota = self.quota()
        return quota.size_bytes, quota.reserved_bytes

    def write(self, key: str, size_bytes: int, condition: Condition | None = None) -> None:
        write(self.scene, self.bucket, key, size_bytes, KEPT, condition)

    def begin(self, key: str, *sizes: int, user: str = KEPT, attributes: Attributes | None = None) -> Upload:
        scene, owner_id = self.scene, USERS[user]
        writer = None if user == owner_id else user
        upload = Upload(
            scene.op(), self.bucket, key, owner_id, user, scene.now_ms, attributes or Attributes(), writer=writer
        )
        scene.store.create_upload(upload, scene.op())
        for number, size_bytes in enumerate(sizes, 1):
            self.add(upload, number, size_bytes)
        return upload

    def add(self, upload: Upload, number: int, size_bytes: int) -> None:
        part = self.scene.part(number, size_bytes)
        self.scene.store.put_part(upload.bucket, upload.key, upload.upload_id, part, self.scene.op())

    def complete(self, upload: Upload, last: int = 10_000) -> None:
        scene = self.scene
        runs = runs_of((part.number, part.size_bytes) for part in scene.store.parts(upload.upload_id, 1, last, last))
        new = scene.completing(upload.bucket, upload.key, upload.upload_id, runs)
        scene.store.publish(new._replace(owner_id=upload.owner_id, writer=upload.writer), None, scene.op())

    def abort(self, upload: Upload) -> None:
        scene = self.scene
        scene.store.abort_upload(upload.bucket, upload.key, upload.upload_id, scene.op(), scene.now_ms)

    def refuses(self) -> pytest.RaisesExc[QuotaExceeded]:
        return pytest.raises(QuotaExceeded, match=f"of the {self.whose}")


class ReservationContract(Contract):
    def test_usage_shows_uploads_and_noncurrent_versions_apart(self, scene: Scene) -> None:
        small, large = scene.bucket(Versioning.ENABLED), Limited(scene, scene.bucket(), "bucket")
        for key, size_bytes in (("a", 1), ("a", 2), ("a", 4), ("a\0", 8), ("b", 16)):
            write(scene, small, key, size_bytes, ROOT_ID)
        scene.delete(small, "b")
        large.add(large.begin("k", 30, 50), 2, 20)
        large.begin("k")
        large.abort(large.begin("k", 1_000))
        usage = scene.store.usage(2)
        assert [(each.bucket, each.noncurrent_versions, each.uploads, each.upload_bytes) for each in usage.largest] == [
            (large.bucket, 0, 2, 50),
            (small, 3, 0, 0),
        ]
        assert (usage.size_bytes, usage.upload_bytes) == (31, 50)
        assert [scene.store.noncurrent_bytes(scene.store.bucket(name)) for name in (small, large.bucket)] == [19, 0]

    @each_quota
    @pytest.mark.parametrize("condition", [None, NEVER])
    def test_parts_and_objects_share_a_quota(self, scene: Scene, whose: str, condition: Condition | None) -> None:
        limited = Limited.to(100, scene, whose)
        limited.write("object", 20, condition)
        upload = limited.begin("a", 30, 30)
        with limited.refuses():
            limited.add(upload, 3, 21)
        with limited.refuses():
            limited.write("more", 21, condition)
        assert [part.number for part in scene.store.parts(upload.upload_id, 1, 9, 9)] == [1, 2]
        other = limited.begin("b", 15)
        limited.write("more", 5, condition)
        assert limited.quota() == Quota(100, None, 25, 2, uploads=2, reserved_bytes=75)
        limited.abort(other)
        limited.write("last", 15, condition)
        assert limited.taken() == (40, 60)

    @each_quota
    def test_a_replaced_part_frees_its_bytes(self, scene: Scene, whose: str) -> None:
        limited = Limited.to(100, scene, whose)
        upload = limited.begin("k", 60, 40)
        limited.add(upload, 1, 60)
        with limited.refuses():
            limited.add(upload, 1, 61)
        limited.add(upload, 1, 10)
        limited.add(upload, 3, 50)
        limited.limit(5)
        limited.add(upload, 3, 49)
        assert limited.taken() == (0, 99)

    @each_quota
    @pytest.mark.parametrize("versioning", list(Versioning))
    def test_uploads_that_fill_a_quota_complete(self, scene: Scene, whose: str, versioning: Versioning) -> None:
        limited = Limited.to(100, scene, whose, versioning)
        first, second = limited.begin("a", 30, 30, 10), limited.begin("b", 30)
        limited.complete(first, last=2)
        assert limited.taken() == (60, 30)
        limited.complete(second)
        assert limited.taken() == (90, 0)

    @each_quota
    def test_above_a_lowered_limit_an_upload_completes_if_its_object_fits(self, scene: Scene, whose: str) -> None:
        limited = Limited.to(100, scene, whose)
        fitting, large = limited.begin("a", 30), limited.begin("b", 70)
        limited.limit(50)
        with limited.refuses():
            limited.complete(large)
        limited.complete(fitting)
        scene.delete(limited.bucket, "a")
        limited.abort(large)
        assert limited.taken() == (0, 0)

    @each_quota
    @pytest.mark.parametrize("versioning", [Versioning.UNVERSIONED, Versioning.SUSPENDED])
    def test_the_replaced_object_is_subtracted_once(self, scene: Scene, whose: str, versioning: Versioning) -> None:
        limited = Limited.to(100, scene, whose, versioning)
        limited.write("k", 90)
        first, second = limited.begin("k", 60), limited.begin("k", 40)
        assert limited.taken() == (90, 10)
        with limited.refuses():
            limited.add(second, 2, 1)
        with limited.refuses():
            limited.begin("other", 1)
        limited.complete(second)
        assert limited.taken() == (40, 20)
        limited.complete(first)
        assert limited.taken() == (60, 0)

    @each_quota
    @pytest.mark.parametrize("condition", [None, NEVER])
    def test_deleting_the_replaced_object_leaves_the_parts_their_room(
        self, scene: Scene, whose: str, condition: Condition | None
    ) -> None:
        limited = Limited.to(100, scene, whose)
        limited.write("k", 80)
        upload = limited.begin("k", 80)
        limited.write("fits", 15, condition)
        scene.delete(limited.bucket, "k")
        with limited.refuses():
            limited.write("more", 6, condition)
        limited.complete(upload)

    @each_quota
    def test_only_a_null_version_is_replaced_and_not_while_versioning_is_enabled(
        self, scene: Scene, whose: str
    ) -> None:
        limited = Limited.to(1_000, scene, whose)
        limited.write("k", 30)
        scene.enable(limited.bucket)
        limited.write("k", 7)
        limited.begin("k", 50)
        assert limited.taken() == (37, 50)
        scene.suspend(limited.bucket)
        assert limited.taken() == (37, 20)
        replica = limited.begin("k", 1, attributes=Attributes(headers=((REPLICA_ID_HEADER, scene.version_id()),)))
        assert limited.taken() == (37, 51)
        limited.abort(replica)
        scene.delete(limited.bucket, "k", NULL_VERSION)
        assert limited.taken() == (7, 50)

    def test_a_user_reserves_in_every_bucket_and_only_replaces_his_own(self, scene: Scene) -> None:
        one, other = Limited.to(100, scene, "user"), Limited(scene, scene.bucket(), "user")
        write(scene, one.bucket, "k", 60, FIXED)
        one.begin("k", 500, user=FIXED)
        one.begin("k", 60)
        with other.refuses():
            other.write("k", 41)
        upload = other.begin("k", 40)
        with other.refuses():
            other.add(upload, 2, 1)
        scene.delete_bucket(other.bucket)
        assert one.quota() == Quota(100, None, 0, 0, uploads=1, reserved_bytes=60)
        one.write("more", 40)

    @each_quota
    def test_renaming_does_not_let_one_object_make_room_twice(self, scene: Scene, whose: str) -> None:
        limited = Limited.to(100, scene, whose)
        limited.write("a", 100)
        limited.begin("a", 100)
        rename(scene, limited.bucket, "a", "b")
        with limited.refuses():
            limited.begin("b", 1)

    @each_quota
    def test_above_a_lowered_limit_an_upload_can_replace_a_larger_object(self, scene: Scene, whose: str) -> None:
        limited = Limited.to(100, scene, whose)
        limited.write("k", 100)
        limited.limit(10)
        limited.complete(limited.begin("k", 40, 40))
        assert limited.taken() == (80, 0)

    @each_quota
    @pytest.mark.parametrize(("versioning", "room"), [(Versioning.UNVERSIONED, 25), (Versioning.ENABLED, 45)])
    def test_an_append_counts_other_uploads_but_not_its_own(
        self, scene: Scene, whose: str, versioning: Versioning, room: int
    ) -> None:
        limited = Limited.to(room + 10, scene, whose, versioning)
        limited.write("k", 20)
        limited.begin("other", 10)
        version = scene.current(limited.bucket, "k")
        assert version is not None
        with limited.refuses():
            append(scene, version, 6, KEPT)
        append(scene, version, 5, KEPT)
        assert limited.taken() == (room, 10)

    @each_quota
    def test_a_part_that_was_stored_before_counts_but_is_not_rejected(self, scene: Scene, whose: str) -> None:
        limited = Limited.to(10, scene, whose)
        upload = limited.begin("k")
        scene.store.put_stored_part(limited.bucket, "k", upload.upload_id, scene.part(1, 50), scene.op())
        assert limited.taken() == (0, 50)

    @each_quota
    def test_racing_parts_and_objects_reach_a_limit_and_never_pass_it(self, scene: Scene, whose: str) -> None:
        one = Limited.to(10 * 7 + 3, scene, whose)
        other = one if whose == "bucket" else one._replace(bucket=scene.bucket())
        uploads = [each.begin(key) for each in (one, other) for key in "ab"]
        parts = [partial(one.add, uploads[number % 4], number, 7) for number in range(1, 17)]
        outcomes = race([*parts, *(partial(each.write, f"k{at}", 7) for at, each in enumerate([one, other] * 4))])
        assert [type(each).code for each in outcomes if isinstance(each, S3Error)] == ["QuotaExceeded"] * 14
        assert sum(one.taken()) == 70

    @each_quota
    @pytest.mark.parametrize("versioning", list(Versioning))
    def test_in_any_order_of_writes_the_quota_holds_and_every_upload_completes(
        self, scene: Scene, whose: str, versioning: Versioning
    ) -> None:
        """`quota_after` must also predict whether each part is accepted."""
        limited, random, uploads = Limited.to(60, scene, whose, versioning), Random(7), list[Upload]()
        for _ in range(60):
            key, size_bytes, action = random.choice("ab"), random.randrange(1, 30), random.randrange(8)
            if action == 0:
                with suppress(QuotaExceeded):
                    limited.write(key, size_bytes, random.choice([None, NEVER]))
            elif action == 1:
                for version_id in scene.ids(limited.bucket, key):
                    scene.delete(limited.bucket, key, version_id)
            elif action == 2 or not uploads:
                uploads.append(limited.begin(key, 0))
            elif action == 3:
                limited.complete(uploads.pop(random.randrange(len(uploads))))
            else:
                _add_as_predicted(limited, random.choice(uploads), random.randrange(1, 3), size_bytes)
            assert sum(limited.taken()) <= 60
        for upload in uploads:
            limited.complete(upload)
        assert list(scene.store.verify()) == []


def _add_as_predicted(limited: Limited, upload: Upload, number: int, size_bytes: int) -> None:
    store = limited.scene.store
    more_bytes = size_bytes - sum(part.size_bytes for part in store.parts(upload.upload_id, number, number, 1))
    growth = Growth(store.bucket(limited.bucket), upload.key, more_bytes)
    predicted = store.quota_after(growth, None if limited.whose == "bucket" else KEPT)
    if quotas.admits_parts(predicted):
        limited.add(upload, number, size_bytes)
        assert limited.quota() == predicted
    else:
        with limited.refuses():
            limited.add(upload, number, size_bytes)
