"""Contract tests for quotas: what counts towards them, and that no commit exceeds one."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Final, NamedTuple

import pytest
from hypothesis import strategies as st

from bleepstore.domain import quotas
from bleepstore.domain.appends import Append
from bleepstore.domain.errors import QuotaExceeded, S3Error
from bleepstore.domain.quotas import NO_LIMITS, ROOT_ID, Limits, Quota
from bleepstore.domain.renames import Rename
from bleepstore.domain.types import (
    Condition,
    Content,
    Manifest,
    NewVersion,
    Part,
    PartRun,
    Published,
    Upload,
    Version,
    Versioning,
)
from tests.contract.metadata.base import Contract
from tests.contract.metadata.listing import tried
from tests.contract.metadata.scene import Scene, inline, race

# KEPT is a user in the store, whose objects belong to root. FIXED is a user from the configuration.
KEPT, FIXED = "AIDAKEPT", "c" * 64
USERS: Final = {KEPT: ROOT_ID, FIXED: FIXED, ROOT_ID: ROOT_ID}  # user -> owner of the user's objects
KEYS: Final = ("a", "b", "c")
WRITERS: Final = 64
# This condition is always true. It keeps SQLite from treating the write as a simple write.
NEVER: Final = Condition(if_none_match=("other",))


class QuotaContract(Contract):
    def test_without_a_quota_usage_is_told_all_the_same(self, scene: Scene) -> None:
        bucket = scene.bucket(Versioning.ENABLED)
        assert quota_of(scene, bucket) == Quota(None, None, 0, 0)
        assert scene.store.user_quota("nobody") == Quota(None, None, 0, 0)
        write(scene, bucket, "k", 5, KEPT)
        write(scene, bucket, "k", 7, FIXED)
        assert quota_of(scene, bucket) == Quota(None, None, 12, 1)
        assert scene.store.user_quota(KEPT) == Quota(None, None, 5, 0)
        assert scene.store.user_quota(FIXED) == Quota(None, None, 7, 1)

    @pytest.mark.parametrize("condition", [None, NEVER])
    @pytest.mark.parametrize("versioning", list(Versioning))
    def test_a_write_that_would_pass_a_limit_changes_nothing(
        self, scene: Scene, versioning: Versioning, condition: Condition | None
    ) -> None:
        bucket = scene.bucket(versioning)
        limit_bucket(scene, bucket, Limits(10, 2))
        write(scene, bucket, "a", 4, ROOT_ID, condition)
        for key, size_bytes in (("b", 7), ("a", 11)):
            with pytest.raises(QuotaExceeded):
                write(scene, bucket, key, size_bytes, ROOT_ID, condition)
        write(scene, bucket, "b", 6, ROOT_ID, condition)
        with pytest.raises(QuotaExceeded):
            write(scene, bucket, "c", 0, ROOT_ID, condition)
        assert quota_of(scene, bucket) == Quota(10, 2, 10, 2)
        assert [len(scene.ids(bucket, key)) for key in KEYS] == [1, 1, 0]
        assert scene.sweep() == []

    def test_above_a_lowered_limit_one_can_delete_and_write_less(self, scene: Scene) -> None:
        bucket = scene.bucket()
        for key in KEYS:
            write(scene, bucket, key, 10, KEPT)
        limit_bucket(scene, bucket, Limits(15, 1))
        scene.store.limit_user(KEPT, Limits(12, 1))
        for size_bytes in (11, 30):
            with pytest.raises(QuotaExceeded):
                write(scene, bucket, "a", size_bytes, KEPT)
        write(scene, bucket, "a", 9, KEPT)
        scene.delete(bucket, "b")
        scene.delete(bucket, "c")
        assert quota_of(scene, bucket) == Quota(15, 1, 9, 1)
        write(scene, bucket, "a", 12, KEPT)
        assert scene.store.user_quota(KEPT) == Quota(12, 1, 12, 1)

    def test_the_error_tells_whose_quota_it_is(self, scene: Scene) -> None:
        one, other = scene.bucket(), scene.bucket()
        limit_bucket(scene, one, Limits(1))
        scene.store.limit_user(KEPT, Limits(1))
        with pytest.raises(QuotaExceeded, match="of the bucket"):
            write(scene, one, "k", 2, ROOT_ID)
        with pytest.raises(QuotaExceeded, match="of the user"):
            write(scene, other, "k", 2, KEPT)
        write(scene, other, "k", 2, ROOT_ID)

    @pytest.mark.parametrize("versioning", list(Versioning))
    def test_a_full_bucket_lets_objects_be_renamed(self, scene: Scene, versioning: Versioning) -> None:
        bucket = scene.bucket(versioning)
        write(scene, bucket, "a", 5, KEPT)
        limit_bucket(scene, bucket, Limits(None, 1))
        scene.store.limit_user(KEPT, Limits(None, 1))
        rename(scene, bucket, "a", "b")
        assert quota_of(scene, bucket).objects == scene.store.user_quota(KEPT).objects == 1

    @pytest.mark.parametrize("versioning", [Versioning.UNVERSIONED, Versioning.ENABLED])
    def test_racing_writers_reach_a_limit_and_never_pass_it(self, scene: Scene, versioning: Versioning) -> None:
        bucket = scene.bucket(versioning)
        limit_bucket(scene, bucket, Limits(10 * 7 + 3))
        outcomes = race([partial(write, scene, bucket, f"k{number}", 7, KEPT) for number in range(WRITERS)])
        refused = [each for each in outcomes if isinstance(each, S3Error)]
        assert {type(each).code for each in refused} == {"QuotaExceeded"}
        assert len(refused) == WRITERS - 10
        assert quota_of(scene, bucket).size_bytes == 70

    def test_racing_writers_of_one_user_reach_his_limit(self, scene: Scene) -> None:
        buckets = [scene.bucket() for _ in range(4)]
        scene.store.limit_user(KEPT, Limits(None, 10))
        outcomes = race(
            [partial(write, scene, buckets[number % 4], f"k{number}", 1, KEPT) for number in range(WRITERS)]
        )
        written = sum(isinstance(each, Published) for each in outcomes)
        assert scene.store.user_quota(KEPT) == Quota(None, 10, written, written)
        assert written == 10
        for bucket in buckets:
            with pytest.raises(QuotaExceeded):
                write(scene, bucket, "more", 1, KEPT)

    def test_exactly_the_writes_that_would_pass_a_limit_are_refused(self, scene: Scene) -> None:
        """Usage is compared with a count of all rows after each step.

        A rejected write is repeated without limits, to confirm that it does exceed a limit.
        """
        tried(scene, lambda data: self._exactly_those_are_refused(scene, data))

    def _exactly_those_are_refused(self, scene: Scene, data: st.DataObject) -> None:
        history = History(scene, [scene.bucket(data.draw(st.sampled_from(Versioning))) for _ in range(2)])
        for _ in range(data.draw(st.integers(1, 12))):
            history.go_on(data.draw(steps()))
        assert list(scene.store.verify()) == []
        history.end()


class Step(NamedTuple):
    kind: str
    bucket: int
    key: str
    other: str
    size_bytes: int
    user: str


def steps() -> st.SearchStrategy[Step]:
    kinds = (
        "put",
        "put",
        "put if",
        "parts",
        "copy",
        "append",
        "rename",
        "delete",
        "delete version",
        "limit",
        "limit user",
    )
    return st.builds(
        Step, st.sampled_from(kinds), st.integers(0, 1), st.sampled_from(KEYS), st.sampled_from(KEYS),
        st.integers(0, 20), st.sampled_from(sorted(USERS)),
    )  # fmt: skip


class History:
    """Applies steps, and after each one compares the usage of buckets and users with a count of the rows."""

    def __init__(self, scene: Scene, buckets: list[str]) -> None:
        self.scene = scene
        self.buckets = buckets
        self.limits: dict[str, Limits] = {}  # by bucket name or user id
        self._limit_all({KEPT: NO_LIMITS, FIXED: NO_LIMITS})

    def go_on(self, step: Step) -> None:
        bucket = self.buckets[step.bucket]
        if step.kind.startswith("limit"):
            limits = Limits(step.size_bytes * 2, len(step.key) + step.size_bytes % 4)
            self._limit(bucket if step.kind == "limit" else step.user, limits)
            return
        before = self.counted()
        try:
            self._do(step, bucket)
        except QuotaExceeded:
            assert self.counted() == before
            kept = dict(self.limits)
            self._limit_all(dict.fromkeys(kept, NO_LIMITS))
            self._do(step, bucket)
            assert self._passed(before, kept), step
            self._limit_all(kept)
        else:
            is_write = not step.kind.startswith("delete")
            assert not (is_write and self._passed(before, self.limits)), step
        self._compare()

    def end(self) -> None:
        """Delete everything that the users have stored, so that the next example starts empty."""
        self._limit_all(dict.fromkeys(self.limits, NO_LIMITS))
        for bucket in self.buckets:
            for key in KEYS:
                for version_id in self.scene.ids(bucket, key):
                    self.scene.delete(bucket, key, version_id)
        self._compare()
        for bucket in self.buckets:
            self.scene.delete_bucket(bucket)

    def counted(self) -> Counter[tuple[str, str]]:
        """Count the usage of buckets and users, keyed by (name, "bytes") and (name, "objects")."""
        found: Counter[tuple[str, str]] = Counter()
        for row in self._rows():
            for name in {row.bucket, row.writer or row.owner_id} - {ROOT_ID}:
                found[name, "bytes"] += row.size_bytes
                found[name, "objects"] += row.is_current
        return +found

    def _rows(self) -> Iterator[Version]:
        return (row for row in self.scene.store.scan_versions(0, 10_000) if not row.is_delete_marker)

    def _compare(self) -> None:
        counted = self.counted()
        for name in (*self.buckets, KEPT, FIXED):
            quota = quota_of(self.scene, name) if name in self.buckets else self.scene.store.user_quota(name)
            limits = self.limits.get(name, NO_LIMITS)
            assert quota == Quota(*limits, counted[name, "bytes"], counted[name, "objects"])

    def _passed(self, before: Counter[tuple[str, str]], limits: dict[str, Limits]) -> bool:
        """Return whether any usage figure has grown since `before` and exceeds its limit."""
        now = self.counted()
        return any(
            limit is not None and now[name, what] > max(limit, before[name, what])
            for name, each in limits.items()
            for what, limit in (("bytes", each.max_bytes), ("objects", each.max_objects))
        )

    def _limit_all(self, limits: dict[str, Limits]) -> None:
        for name, each in limits.items():
            self._limit(name, each)

    def _limit(self, name: str, limits: Limits) -> None:
        if name == ROOT_ID:
            return  # root has no quota
        self.limits[name] = limits
        if name in self.buckets:
            limit_bucket(self.scene, name, limits)
        else:
            self.scene.store.limit_user(name, limits)

    def _do(self, step: Step, bucket: str) -> None:
        scene, (kind, _, key, other, size_bytes, user) = self.scene, step
        current = scene.current(bucket, key)
        is_there = current is not None and not current.is_delete_marker
        if kind in ("put", "put if"):
            write(scene, bucket, key, size_bytes, user, NEVER if kind == "put if" else None)
        elif kind == "parts":
            upload_parts(scene, bucket, key, size_bytes, user)
        elif kind == "delete":
            scene.delete(bucket, key)
        elif kind == "delete version":
            ids = scene.ids(bucket, key)
            if ids:
                scene.delete(bucket, key, ids[size_bytes % len(ids)])
        elif kind == "copy" and current is not None and current.content.manifest is not None:
            new = written(scene, self.buckets[size_bytes % 2], other, current.size_bytes, user, current.content)
            scene.store.publish(new, None, scene.op())
        elif kind == "rename" and is_there and key != other:
            rename(scene, bucket, key, other)
        elif kind == "append" and is_there:
            assert current is not None
            append(scene, current, size_bytes, user)


def quota_of(scene: Scene, bucket: str) -> Quota:
    return scene.store.bucket_quota(scene.store.bucket(bucket))


def limit_bucket(scene: Scene, bucket: str, limits: Limits) -> None:
    scene.store.put_document(bucket, quotas.DOCUMENT, quotas.dump(limits), scene.op())


def written(
    scene: Scene, bucket: str, key: str, size_bytes: int, user: str, content: Content | None = None
) -> NewVersion:
    new = scene.new(bucket, key, content or inline(b"x" * size_bytes))
    owner_id = USERS[user]
    return new._replace(size_bytes=size_bytes, owner_id=owner_id, writer=None if user == owner_id else user)


def write(
    scene: Scene, bucket: str, key: str, size_bytes: int, user: str, condition: Condition | None = None
) -> Published:
    return scene.store.publish(written(scene, bucket, key, size_bytes, user), condition, scene.op())


def upload_parts(scene: Scene, bucket: str, key: str, size_bytes: int, user: str) -> None:
    """Complete an upload of one part."""
    upload_id = scene.op()
    writer = written(scene, bucket, key, 0, user).writer
    upload = Upload(upload_id, bucket, key, USERS[user], user, scene.now_ms, writer=writer)
    scene.store.create_upload(upload, scene.op())
    scene.store.put_stored_part(bucket, key, upload_id, scene.part(1, size_bytes), scene.op())
    assert scene.store.upload(bucket, key, upload_id).writer == writer
    new = scene.completing(bucket, key, upload_id, [PartRun(1, 1, size_bytes)])
    with _aborted_if_refused(scene, bucket, key, upload_id):
        scene.store.publish(new._replace(owner_id=USERS[user], writer=writer), None, scene.op())


def append(scene: Scene, version: Version, size_bytes: int, user: str) -> None:
    """Append to an object. Its existing bytes become the first part of a new upload."""
    bucket, key = version.bucket, version.key
    upload_id = scene.op()
    scene.store.create_upload(Upload(upload_id, bucket, key, USERS[user], user, scene.now_ms, writer=user), scene.op())
    scene.store.put_stored_part(bucket, key, upload_id, scene.part(1, version.size_bytes), scene.op())
    runs = (PartRun(1, 1, version.size_bytes), PartRun(2, 1, size_bytes))
    part: Part = scene.part(2, size_bytes)
    new = Append(
        bucket, key, scene.version_id(), scene.now_ms, version.sequence, part, Manifest(upload_id, runs),
        version.size_bytes + size_bytes, "e-2", None, writer=user,
    )  # fmt: skip
    with _aborted_if_refused(scene, bucket, key, upload_id):
        scene.store.append(new, scene.op())


@contextmanager
def _aborted_if_refused(scene: Scene, bucket: str, key: str, upload_id: str) -> Iterator[None]:
    try:
        yield
    except QuotaExceeded:
        scene.store.abort_upload(bucket, key, upload_id, scene.op(), scene.now_ms)
        raise


def rename(scene: Scene, bucket: str, source: str, key: str) -> None:
    ids: Callable[[], str] = scene.version_id
    scene.store.rename([Rename(bucket, source, key, ids(), ids(), ROOT_ID, scene.now_ms)], scene.op())
