"""The engine interface for looking up, publishing, deleting and listing object versions."""

from __future__ import annotations

import secrets
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Final, Literal, overload

from bleepstore import runtime
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import (
    Condition,
    Listed,
    ListedVersion,
    ListQuery,
    Lookup,
    NewVersion,
    Page,
    Published,
    Removal,
    Removed,
    Version,
    VersionChange,
    VersionQuery,
)
from bleepstore.metadata.features import sums
from bleepstore.metadata.features.sums import LISTED_ROWS_MAX, FolderSum

LOOK_UPS_MAX: Final = 32  # keys per call of `look_up_many`; their inline bytes are at most 4 MiB


class ObjectMethods(ABC):
    """The object methods of `MetadataStore`.

    Once an engine has found the bucket, it makes these checks before all others, in the commit:

     * A publish, removal, append or rename with a `Guard` raises PreconditionFailed unless the guard matches.
     * If the bucket has the document READ_ONLY, one without a guard raises BucketReadOnly. So do `create_upload`,
       `put_annotation`, `delete_annotation`, and an `update_version` that changes more than the replication state. A
       `create_upload` or `update_version` with `is_written_through` is exempt.
    """

    is_remote: bool
    writes_at_once: int

    @abstractmethod
    def look_up(self, bucket: str, key: str, version_id: str | None = None, *, inline: bool = False) -> Lookup:
        """Return the bucket and the version `version_id` of `key`, or the current version if no id is given.

        The current version may be a delete marker.

        Small objects may be stored in the metadata itself. If `inline` is true, the result includes the bytes of such
        an object, read from the same snapshot as the version. Raises: NoSuchBucket.
        """

    def look_up_many(self, bucket: str, keys: Sequence[str], *, inline: bool = False) -> Sequence[Lookup]:
        """Return the result of `look_up` for each of up to LOOK_UPS_MAX keys, in order. Raises: NoSuchBucket.

        The results need not come from the same snapshot. An engine that reads on the hub may stop early if the disk is
        slow, but not before the first key. The caller then asks again for the remaining keys.
        """
        return runtime.gather([partial(self.look_up, bucket, key, inline=inline) for key in keys], self.writes_at_once)

    def look_up_at_once(self, bucket: str, key: str, *, inline: bool) -> Lookup | None:
        """Return the result of `look_up` if the engine can get it without switching greenlets, and None otherwise.

        After an error the result is None too. The caller then uses `look_up`, which reports the error.
        """
        return self.known(bucket, key, inline=inline)

    def known(self, bucket: str, key: str, *, inline: bool) -> Lookup | None:
        """Return the result of `look_up` from this process's cache, or None if it is not cached. Never blocks.

        While the cache entry is valid, every call returns the identical `Lookup` instance.
        """
        return None

    @abstractmethod
    def publish(self, new: NewVersion, condition: Condition | None, op_id: str) -> Published:
        """Make a new version the current version of its key, in one commit (invariant I3 in DESIGN.md).

        The previous current version becomes noncurrent. If the new version has the id "null", it replaces any existing
        "null" version, whose content is queued for garbage collection. The new version's `modified_ms` is
        `new.created_ms`, or the time of the key's newest version if that is later.

        If `new.completes` is set, the same commit completes that multipart upload. Uploaded parts that the new version
        does not use are queued for garbage collection. The commit raises NoSuchUpload if the upload is already
        completed, and ConditionalRequestConflict if the upload's part list has changed.

        A replica (`new.is_replica`) follows other rules:

         * It keeps its id and time. If the key has a version with that id, ETag and size, that version is returned and
           nothing changes. If the version with that id differs, PreconditionFailed is raised. So it is in a bucket that
           never had versioning, unless the replica is an object with the id "null".
         * With `new.replaces`, the same commit deletes the null version instead. `condition` then applies to that
           version, and a delete marker has the ETag "". Raises: NoSuchVersion, ObjectLocked.
         * A repeat, which finds a version with its id, ETag, size and time, succeeds even if its condition fails.
         * It goes below the key's newest versions for as long as they rank above it (domain/replicas.py), but below no
           more than NEWER_MAX. They keep their order, and may get new sequence numbers.
         * A delete marker appears in the change log as a removal.

        Raises: NoSuchBucket, PreconditionFailed, NoSuchKey (`if_match` without a current object), NoSuchUpload,
        ConditionalRequestConflict, BlobCondemned.
        """

    def publish_all(self, versions: Sequence[NewVersion]) -> None:
        """Publish each version in order, unconditionally. An engine may override this to batch the work.

        Raises: the error of the first version that is rejected. Later versions may still have been published.
        """
        for new in versions:
            self.publish(new, None, secrets.token_hex(16))

    def publish_each(self, versions: Sequence[tuple[NewVersion, str]]) -> Sequence[Published | S3Error]:
        """Publish versions, each with its operation id. Return the outcomes as `remove_all` does.

        The versions may be committed in any order. An engine should override this method if it can batch the work.
        """
        return _outcomes([partial(self.publish, new, None, op_id) for new, op_id in versions], self.writes_at_once)

    @abstractmethod
    def update_version(
        self, bucket: str, key: str, version_id: str | None, change: VersionChange, op_id: str
    ) -> Version:
        """Change the tags, ACL, lock or attributes of a version, and return the changed version.

        Without `version_id`, the current version is changed. A change of the replication state alone also applies to a
        delete marker that `version_id` names, and is not written to the change log.

        Raises:
         * NoSuchBucket or NoSuchKey if the bucket or the object does not exist.
         * NoSuchVersion if the version does not exist, or if it was overwritten after the caller read it (its sequence
           number differs from `change.sequence`).
         * ConditionalRequestConflict if the version's lock has changed since the caller read it (it differs from
           `change.lock.seen`), or if its replication state differs from `change.replication.seen`.
         * MethodNotAllowed if `version_id` names a delete marker.
        """

    @abstractmethod
    def remove(self, removal: Removal, condition: Condition | None, op_id: str) -> Removed:
        """Delete the current object or one version.

        With `removal.version_id`, that version is deleted, and the newest remaining one becomes current. If the version
        does not exist, nothing is written and no error is raised. Without a version id, the effect depends on the
        bucket's versioning state:

         * Unversioned: the "null" version is deleted.
         * Enabled: a delete marker is added.
         * Suspended: a delete marker with the id "null" replaces the "null" version.

        `condition` is checked against the named version or, without a version id, against the current object. If the
        named version is a delete marker, it has no ETag, size or time to compare, so any such comparison fails.

        The engine also checks the following:

         * The key's highest sequence number is still `removal.newest`, the number that the caller saw. With a version
           id, the check also passes if the number has increased (see `Removal`).
         * The facts on which a lifecycle rule based the deletion are still true (see `Premise`).
         * Object Lock does not protect the version at the time `removal.locks_at_ms`. Likewise, `publish()` does not
           replace a version that is protected at the time `new.created_ms`.

        Raises: NoSuchBucket, PreconditionFailed, ObjectLocked; NoSuchKey or NoSuchVersion if the condition needs an
        object and there is none.
        """

    def remove_all(self, removals: Sequence[tuple[Removal, Condition | None, str]]) -> Sequence[Removed | S3Error]:
        """Perform several removals, and return the outcome of each in the same order.

        Each item of `removals` holds the arguments for one call of `remove`, and is a separate atomic step. If a
        removal fails with an S3 error, that error is returned as its outcome and is not raised. Any other exception
        propagates.

        An engine should override this method if it can batch the work.
        """
        return _outcomes([partial(self.remove, *each) for each in removals], self.writes_at_once)

    @overload
    def list_current(self, query: ListQuery) -> Page[Version]: ...
    @overload
    def list_current(self, query: ListQuery, *, brief: Literal[True]) -> Page[Listed]: ...
    @abstractmethod
    def list_current(self, query: ListQuery, *, brief: bool = False) -> Page[Version] | Page[Listed]:
        """Return a page of current objects.

        With `brief`, return only the fields that a listing shows, which is cheaper.

        Raises: NoSuchBucket.
        """

    @overload
    def list_versions(self, query: VersionQuery) -> Page[Version]: ...
    @overload
    def list_versions(self, query: VersionQuery, *, brief: Literal[True]) -> Page[ListedVersion]: ...
    @abstractmethod
    def list_versions(self, query: VersionQuery, *, brief: bool = False) -> Page[Version] | Page[ListedVersion]:
        """Return a page of versions and delete markers: keys ascending, newest first within a key.

        To get the next page, pass this page's `last_id`, a version id, as `query.after_version_id`. If that version has
        been deleted in the meantime, the listing resumes at the next older version; see specs/listing.md.

        Raises: NoSuchBucket.
        """

    def sum_objects(self, query: ListQuery, depth: int) -> Page[FolderSum]:
        """Add up the next current objects by folder, as `sums.add_up` does. The query has no delimiter.

        A page covers at most `query.limit` objects, and is continued like a listing. It may name a folder more than
        once, and the last page may be empty. An engine can override this to save the cost of a listing.

        Raises: NoSuchBucket.
        """
        page = self.list_current(replace(query, limit=min(query.limit, LISTED_ROWS_MAX)), brief=True)
        return sums.of_objects(page, query.prefix, depth)

    def sum_old_versions(self, query: VersionQuery, depth: int) -> Page[FolderSum]:
        """Like `sum_objects`, for noncurrent versions and all delete markers. Any page may be empty."""
        page = self.list_versions(replace(query, limit=min(query.limit, LISTED_ROWS_MAX)), brief=True)
        return sums.of_old_versions(page, query.prefix, depth)


def read_each[S, T](metadata: ObjectMethods, read: Callable[[S], T], subjects: Sequence[S]) -> list[T]:
    """Call `read` on each subject, and return the results. Calls to a database server run concurrently."""
    if metadata.is_remote and len(subjects) > 1:
        return runtime.gather([partial(read, each) for each in subjects], metadata.writes_at_once)
    return [read(each) for each in runtime.paced(subjects)]


def outcome_of[T](write: Callable[[], T]) -> T | S3Error:
    """Return the result of a write, or its S3 error."""
    try:
        return write()
    except S3Error as error:
        return error


def _outcomes[T](writes: Sequence[Callable[[], T]], concurrent_max: int) -> list[T | S3Error]:
    """Run writes concurrently, and return the result or the S3 error of each."""
    return runtime.gather([partial(outcome_of, write) for write in writes], concurrent_max)
