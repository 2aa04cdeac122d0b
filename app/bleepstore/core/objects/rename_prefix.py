"""Renames all objects under a prefix while the bucket stays in use. Each commit renames a batch of objects.

An interrupted run can simply be started again, and needs no checkpoint: the objects that it renamed have left the
prefix, so the next run finds only the remaining ones. At any time, each object exists at either its old key or its new
key, never at both.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple, cast

from bleepstore.core.buckets import origin_rules
from bleepstore.core.lookup import require_writable
from bleepstore.core.objects.renames import rename_objects
from bleepstore.core.objects.versions import list_current
from bleepstore.core.store import Store
from bleepstore.domain.errors import (
    ConditionalRequestConflict,
    InternalError,
    InvalidRequest,
    NoSuchKey,
    PreconditionFailed,
    S3Error,
    SlowDown,
)
from bleepstore.domain.names import check_key
from bleepstore.domain.slashes import require_exact
from bleepstore.domain.types import Condition, ListQuery, Version

BATCH_INLINE_MAX_BYTES = 16 << 20  # inline data that one commit may have to rewrite
ATTEMPTS_MAX = 20  # attempts per batch while other clients keep changing its objects
PROBLEMS_MAX = 1_000  # problems listed in the report; any further ones are only counted


@dataclass(slots=True)
class RenameReport:
    """Running totals of a prefix rename. `kept` counts objects that could not be renamed and keep their old keys."""

    renamed: int = 0
    bytes_renamed: int = 0
    kept: int = 0
    problems: list[str] = field(default_factory=list)


class Pair(NamedTuple):
    version: Version
    key: str


Progress = Callable[[RenameReport], object]


class PrefixRenamer:
    """Moves all objects from one key prefix (`source`) to another (`target`) within a bucket.

    An instance performs one run. The two prefixes must not overlap.
    """

    def __init__(
        self, store: Store, bucket: str, source: str, target: str, owner_id: str, *, overwrites: bool = False
    ) -> None:
        """Prepare the rename.

        In a versioned bucket, `owner_id` becomes the owner of the delete markers at the old keys.
        """
        self.report = RenameReport()
        self._store = store
        self._bucket = store.metadata.bucket(bucket)
        self._source, self._target = source, target
        self._owner_id = owner_id
        self._condition = None if overwrites else Condition(if_none_match_any=True)
        self._progress: Progress = lambda _: None

    def run(self, progress: Progress | None = None) -> RenameReport:
        """Rename all objects under the source prefix. Objects written there during the run may be missed.

        Raises: InvalidRequest (the prefixes overlap), and ServiceUnavailable or SlowDown if a failure
        persists.
        """
        self._progress = progress or self._progress
        self._check()
        after = ""
        while True:
            self._bucket = self._store.metadata.bucket(self._bucket.name)
            page = self._list(self._source, after)
            for batch in self._batches(page):
                self._rename(batch)
                self._progress(self.report)
            if not page:
                return self.report
            after = page[-1].key

    def _check(self) -> None:
        require_writable(self._store, self._bucket, "renames")
        if self._target.startswith(self._source):
            raise InvalidRequest("A prefix cannot be moved to itself or to a prefix below it.")
        # When moving a/b/ to a/, for example, the object a/b/b/x would become a/b/x, which is still under the source.
        if self._source.startswith(self._target):
            again = self._source + self._source[len(self._target) :]
            if found := self._list(again, "", limit=1):
                raise InvalidRequest(
                    f"{found[0].key} would again be below {self._source}. Move {again} somewhere else first."
                )

    def _list(self, prefix: str, after: str, limit: int = 0) -> Sequence[Version]:
        query = ListQuery(self._bucket.name, prefix, after=after, limit=limit or self._store.metadata.renames_max)
        return cast("Sequence[Version]", list_current(self._store, self._bucket, query, whole=True).entries)

    def _batches(self, page: Sequence[Version]) -> Iterator[list[Pair]]:
        """Split a page of objects into batches, each of which is renamed in one commit.

        A rename rewrites the object's inline data, so a batch ends once its inline data exceeds BATCH_INLINE_MAX_BYTES.
        """
        batch: list[Pair] = []
        size_bytes = 0
        for version in page:
            batch.append(Pair(version, self._target + version.key[len(self._source) :]))
            size_bytes += version.size_bytes if version.content.is_inline else 0
            if size_bytes > BATCH_INLINE_MAX_BYTES:
                yield batch
                batch, size_bytes = [], 0
        if batch:
            yield batch

    def _rename(self, batch: Sequence[Pair]) -> None:
        """Rename a batch in one commit, skipping objects that cannot be renamed or no longer exist."""
        for _ in range(ATTEMPTS_MAX):
            batch = [pair for pair in map(self._checked, batch) if pair is not None]
            if not batch:
                return
            try:
                rename_objects(self._store, self._bucket, batch, self._owner_id, self._condition)
            except ConditionalRequestConflict, NoSuchKey, PreconditionFailed:
                # An object has changed since its row was read. Read the rows again.
                batch = [pair for pair in map(self._reloaded, batch) if pair is not None]
                continue
            self.report.renamed += len(batch)
            self.report.bytes_renamed += sum(pair.version.size_bytes for pair in batch)
            return
        raise SlowDown("Other clients keep changing the same objects.")

    def _reloaded(self, pair: Pair) -> Pair | None:
        """Read an object again after a concurrent change, and return an updated (object, new key) pair for the retry.

        Return None if the object has been deleted, or if the new key is taken and may not be overwritten.
        """
        version = self._current(pair.version.key)
        if version is None:
            return None
        if self._condition is not None and self._current(pair.key) is not None:
            self._skip(pair, "exists already")
            return None
        return Pair(version, pair.key)

    def _checked(self, pair: Pair) -> Pair | None:
        try:
            check_key(pair.key)
            require_exact(self._bucket, pair.key)
        except S3Error as error:
            self._skip(pair, f"is not a valid key: {error.message}")
            return None
        if pair.key.startswith(self._source):  # the object was written after the run began
            self._skip(pair, f"is below {self._source}")
            return None
        if pair.version.content.origin_ref:
            try:
                return Pair(origin_rules.copied_in(self._store, pair.version) or pair.version, pair.key)
            except InternalError as error:
                self._skip(pair, f"cannot get its bytes: {error.message}")
                return None
        return pair

    def _skip(self, pair: Pair, reason: str) -> None:
        self.report.kept += 1
        if len(self.report.problems) < PROBLEMS_MAX:
            self.report.problems.append(f"{pair.version.key} stays, because {pair.key} {reason}")

    def _current(self, key: str) -> Version | None:
        version = self._store.metadata.look_up(self._bucket.name, key).version
        return None if version is None or version.is_delete_marker else version
