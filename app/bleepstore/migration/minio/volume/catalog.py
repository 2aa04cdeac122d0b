"""Lists the buckets and versions on MinIO's drives, and names whatever has to be left out (I18)."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from typing import Final

from bleepstore import runtime
from bleepstore.config.minio.data_dir import MINIO_DIRECTORY
from bleepstore.config.values.keys import MasterKey
from bleepstore.domain.errors import InvalidBucketName
from bleepstore.domain.names import check_bucket_name
from bleepstore.migration.minio.volume import decryption
from bleepstore.migration.minio.volume.buckets import Bucket, key_of_settings, parse
from bleepstore.migration.minio.volume.drives import Drives, Stored
from bleepstore.migration.minio.volume.leftovers import Leftovers, readable
from bleepstore.migration.minio.volume.objects import Object, key_of, path_of
from bleepstore.migration.minio.volume.obstacles import BUCKET_NAMES, DAMAGED, OBJECT_TAGS, UNKNOWN_FORMATS, Obstacle
from bleepstore.migration.report import Report
from bleepstore.migration.versions import Listed
from bleepstore.util.sized_cache import ENTRY_BYTES, SizedCache

CACHE_MAX_BYTES: Final = 128 << 20  # without a cache, each of a key's versions would parse all the others
KEY_MIN_BYTES: Final = 1 << 20  # what a small key counts as; only the keys in transfer are read again
DOCUMENT_MAX_BYTES: Final = 16 << 20

_MISMATCH: Final = "its bytes do not match its ETag"


class Catalog:
    """`skipped` has the kinds of obstacle that the operator accepts. The methods raise Obstacle."""

    def __init__(self, drives: Drives, masters: Sequence[MasterKey], skipped: Collection[str], report: Report) -> None:
        self.drives, self.skipped, self.report, self._masters = drives, skipped, report, masters
        self.leftovers = Leftovers(drives.roots, report)
        self._versions = SizedCache[tuple[str, str], dict[str, Stored]](CACHE_MAX_BYTES)
        self._settings = SizedCache[str, Bucket](CACHE_MAX_BYTES)

    def buckets(self) -> list[str]:
        return [each for each in self.drives.folders() if not _why_no_bucket(each) and not self._why_skipped(each)]

    def report_other_folders(self) -> None:
        """Name the folders that do not become buckets. MinIO allows some names that AWS reserves."""
        for name, reason in ((each, _why_no_bucket(each)) for each in self.drives.folders()):
            if reason and self._may_have_objects(name):
                self._leave_out(name, f"bucket {name}", Obstacle(reason.rstrip("."), BUCKET_NAMES))
            elif reason and self.leftovers.is_empty(name):
                self.report.note("An empty folder is left out, because no bucket can have its name", readable(name))
            elif not reason and (obstacle := self._why_skipped(name)):
                self._leave_out(name, f"bucket {name}", obstacle)

    def settings(self, bucket: str) -> Bucket:
        """A bucket that was made with `mkdir` may have none."""
        if (found := self._settings.get(bucket)) is None:
            stored = self.system_object(key_of_settings(bucket))
            found = Bucket(0, {}) if stored is None else parse(stored)
            self._settings.put(bucket, found, ENTRY_BYTES + len(stored or b""))
        return found

    def walk(self, bucket: str, *, verifies: bool = False, names_files: bool = False) -> Iterator[Listed]:
        """Yield the versions that can be copied, each key's newest first, and report the others.

        If a key's current version is left out, so are the others, because an outdated one would take its place.
        With `names_files`, the report also gets each file that is not part of a yielded version.
        """

        def complain(path: str, obstacle: Obstacle) -> None:
            self._leave_out(bucket, path, obstacle)

        visit = self.leftovers.in_bucket if names_files else lambda _: None
        for path in runtime.paced(self.drives.walk(bucket, complain, visit)):
            key = key_of(bucket, path)
            try:
                if readable(key) != key:
                    raise Obstacle("its name is not UTF-8", DAMAGED)
                versions = list(self._by_id(bucket, key).values())
            except Obstacle as error:
                complain(f"{bucket}/{key}", error)
                versions = []
            copied = []
            for index, stored in enumerate(versions):
                try:
                    yield self._checked(bucket, key, stored, is_latest=not index, verifies=verifies)
                    copied.append(stored)
                except Obstacle as error:
                    older = f" and {len(versions) - 1} older ones" if not index and len(versions) > 1 else ""
                    complain(f"{bucket}/{key} (version {stored.version.id}{older})", error)
                    if not index:
                        break
            if names_files:
                self.leftovers.of_key(path, copied, is_whole=len(copied) == len(versions))

    def history(self, bucket: str, key: str) -> Iterator[Listed]:
        """Yield all versions of a key, including those that cannot be read, so that their copies are not deleted."""
        self._versions.discard((bucket, key))
        for index, stored in enumerate(self._by_id(bucket, key).values()):
            listed = _as_marker(key, stored, is_latest=not index)
            if not stored.version.is_marker:
                listed = listed._replace(is_marker=False)
                with suppress(Obstacle):
                    listed = self.object(bucket, key, stored).listed(is_latest=not index)
            yield listed

    def stored(self, bucket: str, key: str, version_id: str = "") -> Stored | None:
        """Return a version, by default the current one."""
        if (versions := self._versions.get((bucket, key))) is None:
            versions = self._by_id(bucket, key)
            size_bytes = sum(each.version.memory_bytes for each in versions.values())
            self._versions.put((bucket, key), versions, max(size_bytes, KEY_MIN_BYTES))
        return versions.get(version_id) if version_id else next(iter(versions.values()), None)

    def object(self, bucket: str, key: str, stored: Stored) -> Object:
        can_be_locked = bucket != MINIO_DIRECTORY
        with suppress(Obstacle):  # reading its settings reports that
            can_be_locked = can_be_locked and "object-lock" in self.settings(bucket).documents
        return Object(self.drives, bucket, key, stored, self._masters, can_be_locked=can_be_locked)

    def system_keys(self, folder: str) -> list[str]:
        """Return the keys of MinIO's own objects below a folder of .minio.sys."""

        def complain(_: str, obstacle: Obstacle) -> None:
            raise obstacle

        paths = self.drives.walk(f"{MINIO_DIRECTORY}/{folder}", complain)
        return sorted(key_of(MINIO_DIRECTORY, each) for each in paths)

    def system_object(self, key: str) -> bytes | None:
        """Return the verified bytes of one of MinIO's own objects, or None."""
        stored = self.stored(MINIO_DIRECTORY, key)
        if stored is None or stored.version.is_marker:
            return None
        found = self.object(MINIO_DIRECTORY, key, stored)
        if found.size_bytes > DOCUMENT_MAX_BYTES:
            raise Obstacle(f"it is larger than {DOCUMENT_MAX_BYTES >> 20} MiB")
        if not found.matches_etag():
            raise Obstacle(_MISMATCH, DAMAGED)
        return b"".join(found.read(0, found.size_bytes))

    def system_document(self, key: str) -> bytes | None:
        stored = self.system_object(key)
        return stored and decryption.system_document(stored, MINIO_DIRECTORY, key, self._masters)

    def _by_id(self, bucket: str, key: str) -> dict[str, Stored]:
        found = self.drives.versions(path_of(bucket, key))
        return {each.version.id: each for each in found if not each.version.is_deleted}

    def _checked(self, bucket: str, key: str, stored: Stored, *, is_latest: bool, verifies: bool) -> Listed:
        if stored.version.is_marker:
            return _as_marker(key, stored, is_latest=is_latest)
        found = self.object(bucket, key, stored)
        # With `--no-compat`, MinIO makes up ETags, which only the operator can tell from damage.
        if verifies and not found.matches_etag() and "etags" not in self.skipped:
            raise Obstacle(_MISMATCH, DAMAGED)
        for name in found.refused_tags:
            self._leave_out(bucket, f"{bucket}/{key}: its tag {name}", Obstacle("S3 does not allow it", OBJECT_TAGS))
        if found.has_idle_lock:
            self.report.note("Its lock is left out, because its bucket has no Object Lock", f"{bucket}/{key}")
        return found.listed(is_latest=is_latest)

    def _leave_out(self, bucket: str, subject: str, obstacle: Obstacle) -> None:
        if obstacle.kind in self.skipped:
            self.report.note(f"Left out as {obstacle.kind}", f"{readable(subject)}: {obstacle.message}")
        else:
            self.report.buckets[bucket].missing += 1
            self.report.fail(readable(subject), readable(obstacle.advice))

    def _why_skipped(self, bucket: str) -> Obstacle | None:
        """Unknown settings could restrict access, so they are only left out together with their bucket."""
        if UNKNOWN_FORMATS in self.skipped:
            try:
                self.settings(bucket)
            except Obstacle as error:
                return error if error.kind == UNKNOWN_FORMATS else None
        return None

    def _may_have_objects(self, folder: str) -> bool:
        obstacles: list[Obstacle] = []
        return any(self.drives.walk(folder, lambda _, obstacle: obstacles.append(obstacle))) or bool(obstacles)


def _as_marker(key: str, stored: Stored, *, is_latest: bool) -> Listed:
    return Listed(
        key=key, source_id=stored.version.id, modified_ms=stored.version.modified_ns // 1_000_000, etag="",
        size_bytes=0, is_marker=True, is_latest=is_latest,
    )  # fmt: skip


def _why_no_bucket(name: str) -> str:
    try:
        check_bucket_name(name)
    except InvalidBucketName as error:
        return error.message
    return ""
