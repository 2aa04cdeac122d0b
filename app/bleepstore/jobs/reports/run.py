"""One run of a report: it reads the source bucket page by page, and writes objects to the destination."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress

from bleepstore.core import iterate, lookup
from bleepstore.core.buckets import object_lock
from bleepstore.core.encryption.selection import choose_encryption
from bleepstore.core.iterate import PAGE_ROWS
from bleepstore.core.objects.write import NewObject, Stored, delete_object, put_object
from bleepstore.core.store import Store
from bleepstore.domain.config.reports import Configuration, Kind
from bleepstore.domain.errors import NoSuchKey, S3Error
from bleepstore.domain.names import check_key
from bleepstore.domain.payload import BytesPayload
from bleepstore.domain.types import Attributes, Bucket, ListQuery, Version, VersionQuery
from bleepstore.jobs.reports import configurations, destinations


class Withdrawn(Exception):
    """The source bucket or the configuration was deleted or replaced during the run."""


class Run:
    """The context of one run. Creating it raises InvalidArgument if the destination bucket cannot be used.

    `objects` and `location` are the run's result: the number of versions that the report covers, and the key of its
    main object.
    """

    def __init__(self, store: Store, source: Bucket, kind: Kind, configuration: Configuration) -> None:
        assert configuration.destination is not None
        self.store = store
        self.source = source
        self.configuration = configuration
        self.destination = configuration.destination
        self.layout = destinations.Layout.of(source, configuration.id, self.destination)
        self.started_ms = store.now_ms()
        self.objects = 0
        self.location = ""
        self._kind = kind
        self.destination_bucket()  # fail before the scan

    def pages(self, *, all_versions: bool) -> Iterator[Sequence[Version]]:
        """Yield the current objects, or all versions and delete markers, under the configuration's prefix."""
        metadata, name, prefix = self.store.metadata, self.source.name, self.configuration.prefix
        if all_versions:
            pages = iterate.pages(metadata.list_versions, VersionQuery(name, prefix, limit=PAGE_ROWS))
        else:
            pages = iterate.pages(metadata.list_current, ListQuery(name, prefix, limit=PAGE_ROWS))
        return ([each for each in page if not lookup.is_hidden(self.store, self.source, each)] for page in pages)

    def destination_bucket(self) -> Bucket:
        """Return the destination bucket as it is now. Raises: Withdrawn, NoSuchBucket, InvalidArgument.

        Buckets are listed and written by name, and a name can pass to another owner during a long run. Both buckets are
        therefore checked again before each write.
        """
        source = self.store.metadata.bucket(self.source.name)
        if source.id != self.source.id or self.configuration not in configurations.of(source, self._kind):
            raise Withdrawn
        lookup.require_indexed(source)
        return destinations.bucket_for(self.store, source, self.destination)

    def write(self, key: str, data: bytes, content_type: str) -> Stored:
        """Store one object of the report, as a private object of the destination bucket's owner.

        The bucket's default retention and quota apply, and so does its default encryption unless the configuration
        names another. The write also counts against the quota of the configuration's writer.
        Raises: KeyTooLongError, AccessDenied (the bucket blocks the encryption), and any error of `destination_bucket`,
        `Keys.make` or `put_object`.
        """
        bucket, writer = self.destination_bucket(), self.configuration.writer
        check_key(key)
        spec = choose_encryption(self.store, bucket, destinations.encryption_for(self.destination))
        new = NewObject(
            bucket.name,
            key,
            bucket.owner_id,
            Attributes(headers=(("Content-Type", content_type),)),
            object_lock=object_lock.configuration(bucket),
            data_key=None if spec is None else self.store.keys.make(spec),
            writer=None if writer == bucket.owner_id else writer,
        )
        return put_object(self.store, new, BytesPayload(data), None, bucket)

    def require_present(self, key: str) -> None:
        """Check that an object that this run has written still exists (I14). Raises: NoSuchKey."""
        version = self.store.metadata.look_up(self.destination_bucket().name, key).version
        if version is None or version.is_delete_marker:
            raise NoSuchKey(f"A data file was deleted before the report was complete: {key}")

    def discard(self, key: str, version_id: str) -> None:
        """Delete an object that this run has written, unless it is locked or the store is unavailable."""
        with suppress(S3Error):
            delete_object(self.store, self.destination.bucket, key, version_id, self.source.owner_id, None)
