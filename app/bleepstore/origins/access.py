"""Gives `core` access to the configured origins, from which it reads the objects that have not been copied."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Final, cast

from bleepstore import runtime
from bleepstore.config import Config
from bleepstore.config.paths.description import origin_location
from bleepstore.config.values.origins import Origin, folder_of
from bleepstore.core import bodies, lookup
from bleepstore.core.hooks import OriginAccess
from bleepstore.core.mode import Effect
from bleepstore.core.objects.read import Chunks
from bleepstore.core.store import Store
from bleepstore.domain.config.origins import attachment_of, findings_of, origin_and_token
from bleepstore.domain.errors import DamagedData, S3Error, SlowDown
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.types import NULL_VERSION, BlobRef, Body, Bucket, Listed, ListQuery, Page, Version
from bleepstore.origins import checksums, fill, marks, status
from bleepstore.origins.key_locks import KeyLocks
from bleepstore.origins.probes import Probes
from bleepstore.origins.read_copies import ReadCopies
from bleepstore.origins.refresh import refresh
from bleepstore.origins.rows import describe
from bleepstore.origins.screen import Query, Screen, screen_of
from bleepstore.origins.sources.base import ObjectChanged, OriginUnavailable, Source, Unreadable
from bleepstore.origins.sources.factory import source_for
from bleepstore.origins.writes import OriginWrites

UPDATES_AT_ONCE: Final = 16
FOLDERS_MAX: Final = 10_000  # to cache; deleted buckets leave theirs behind


class Origins:
    """Implements `core.hooks.OriginAccess`."""

    def __init__(self, config: Config, *, is_command: bool = False) -> None:
        self._is_command = is_command
        self.configured = {each.name: each for each in config.storage.origins}
        self.scratch_dir = config.data_dir
        self.attached_count = 0  # of buckets, as the background task last saw it
        self.locks = KeyLocks(config)
        self.probes = Probes(self.locks)
        self._config = config
        self._folders: dict[str, Origin] = {}
        self._sources: dict[str, Source] = {}
        self._copies = ReadCopies()

    def settings_of(self, name: str) -> Origin | None:
        """Return the settings of a configured origin, or of a gateway's folder, whose name is GATEWAY/FOLDER."""
        if found := self.configured.get(name) or self._folders.get(name):
            return found
        gateway, _, folder = name.partition("/")
        root = self.configured.get(gateway)
        if root is None or not root.gateway:
            return None
        if len(self._folders) >= FOLDERS_MAX:
            self._folders.clear()
            self._sources = {each: source for each, source in self._sources.items() if each in self.configured}
        return self._folders.setdefault(name, folder_of(root, folder))

    def root_of(self, store: Store, name: str) -> Source | None:
        """Return the root of the writable gateway of which an origin is a folder."""
        gateway, _, folder = name.partition("/")
        settings = self.settings_of(name)
        return self.source(store, gateway) if folder and settings and settings.writable else None

    def source(self, store: Store, name: str) -> Source:
        """Return the cached reader of an origin. Raises: OriginUnavailable."""
        if name not in self._sources:
            settings = self._settings(name)
            gateway, _, folder = name.partition("/")
            if folder:
                source = self.source(store, gateway).below(settings, folder)
            else:
                source = source_for(settings, self._config, lookup.store_id(store) or "")
            self._sources.setdefault(name, source)
        return self._sources[name]

    def source_excluding(self, store: Store, name: str, patterns: tuple[str, ...]) -> Source:
        """Return a reader that excludes `patterns` instead of the configured ones. Raises: OriginUnavailable."""
        source = self.source(store, name)
        if source.settings.exclude == patterns:
            return source
        return source_for(replace(source.settings, exclude=patterns), self._config, lookup.store_id(store) or "")

    def location(self, name: str) -> str:
        """Return the path or address that the settings give an origin. Raises: OriginUnavailable."""
        return origin_location(self._settings(name))

    def open(self, store: Store, version: Version, ref: BlobRef, start: int, length: int, is_copy: bool) -> Body:
        name = origin_and_token(ref)[0]
        with status.logging_outage(store, name):
            body = self._open(store, self.source(store, name), version, start, length, is_copy)
        if not is_copy:
            self._copies.offer(store, ref, version)
        return body

    def copy_in(self, store: Store, version: Version) -> None:
        fill.copy_in(store, version)

    def require_unchanged(self, store: Store, bucket: Bucket, version: Version) -> None:
        attachment = attachment_of(bucket)
        assert attachment is not None
        with status.logging_outage(store, attachment.origin), suppress(Unreadable):  # a GET reports this error
            if has_changed(self.source(store, attachment.origin), version):
                error = ObjectChanged()
                self._on_failure(store, version, error)
                raise error

    def hides(self, bucket: Bucket, version: Version) -> bool:
        screen = self.screen(bucket)
        return screen is not None and screen.hides(version)

    def screen(self, bucket: Bucket) -> Screen | None:
        attachment = attachment_of(bucket)
        settings = attachment and self.settings_of(attachment.origin)
        if settings and self._is_command:  # a command may lack the server's --origin-exclude flags
            settings = replace(
                settings, exclude=tuple(dict.fromkeys((*findings_of(bucket).patterns, *settings.exclude)))
            )
        return attachment and screen_of(bucket, settings)

    def page[L: Listed](self, store: Store, bucket: Bucket, query: Query, read: Callable[[], Page[L]]) -> Page[L]:
        if screen := self.screen(bucket):
            read = cast("Callable[[], Page[L]]", partial(screen.page, store.metadata, query))
        page = read()
        may_have_changed = self._update_sizes(store, bucket, query, page.entries)
        return read() if may_have_changed else page

    def write_through(self, store: Store, bucket: Bucket) -> OriginWrites | None:
        attachment = attachment_of(bucket)
        settings = self.settings_of(attachment.origin) if attachment and attachment.is_scanned else None
        if settings is None or not settings.writable or self._is_command:
            return None
        return OriginWrites(store, bucket, self.source(store, settings.name), self.locks)

    def _update_sizes(self, store: Store, bucket: Bucket, query: Query, listed: Sequence[Listed]) -> bool:
        """Index again the listed objects whose size has changed, and return whether there were any.

        Some clients store only as many bytes as a listing has announced.
        """
        attachment = attachment_of(bucket)
        resized = []

        def update(key: str) -> None:
            row = store.metadata.look_up(bucket.name, key).version
            if row is not None and rules_of(bucket).may_be_stale(row):
                with suppress(S3Error):
                    self._on_failure(store, row, ObjectChanged())

        if listed and attachment is not None and attachment.is_scanned:
            with suppress(OriginUnavailable, SlowDown):  # the index alone can answer a listing
                source = self.source(store, attachment.origin)
                if not source.has_cheap_sizes:
                    rules = rules_of(bucket)
                    listed = [row for row in _whole_rows(store, query, listed) if rules.may_be_stale(row)]
                sizes = source.sizes_of([each.key for each in listed])
                resized = [each.key for each in listed if sizes and sizes.get(each.key) not in (None, each.size_bytes)]
        runtime.gather([partial(update, each) for each in resized], UPDATES_AT_ONCE)
        return bool(resized)

    def _open(self, store: Store, source: Source, version: Version, start: int, length: int, is_copy: bool) -> Body:
        try:
            opened = checksums.open_verified(store, source, version, start, length, is_copy=is_copy)
        except (ObjectChanged, Unreadable, DamagedData) as error:
            self._on_failure(store, version, error)
            raise
        if isinstance(opened.body, bytes):
            return opened.body
        return Chunks(opened._replace(on_damage=lambda error: self._on_failure(store, version, error)), iter(()))

    def _on_failure(self, store: Store, version: Version, error: S3Error) -> None:
        """Index a changed object again, so that the reader's second attempt succeeds. Report any other failure."""
        found = store.metadata.look_up(version.bucket, version.key, NULL_VERSION)
        bucket = found.bucket
        row = found.version
        attachment = attachment_of(found.bucket)
        if attachment is None or row is None or row.content.blob != version.content.blob:
            return
        if isinstance(
            error, DamagedData
        ):  # a block may show another program's change before the file's time is checked
            with suppress(S3Error):
                error = ObjectChanged() if has_changed(self.source(store, attachment.origin), row) else error
        if not (attachment.is_scanned and isinstance(error, ObjectChanged)):
            status.report_unreadable(store, bucket, row.key, error)
        elif attachment.location == self.location(attachment.origin) and not store.mode.refusal(Effect.CHANGE):
            source = self.source(store, attachment.origin)
            if not marks.is_guarded(bucket, source):
                refresh(store, found, attachment, source, row.key)
                return
            # The change may be one of ours that is about to be committed.
            with self.locks.locked(store, bucket, row.key):
                found = store.metadata.look_up(bucket.name, row.key)
                if (
                    found.version
                    and found.version.sequence == row.sequence
                    and attachment_of(found.bucket) == attachment
                ):
                    refresh(store, found, attachment, source, row.key)

    def _settings(self, name: str) -> Origin:
        if (settings := self.settings_of(name)) is None:
            raise OriginUnavailable(
                f"this server's storage.origins has no origin named {name}",
                "not named in storage.origins, or with --origin or --gateway",
            )
        return settings


def _whole_rows(store: Store, query: Query, listed: Sequence[Listed]) -> Sequence[Version]:
    """Return the rows of a listing's page, whose entries may have only the fields that a listing shows."""
    if isinstance(listed[0], Version):
        return cast("Sequence[Version]", listed)
    metadata = store.metadata
    return (metadata.list_current(query) if isinstance(query, ListQuery) else metadata.list_versions(query)).entries


def has_changed(source: Source, version: Version) -> bool:
    """Return whether the origin's object no longer matches a version. Raises: OriginUnavailable, Unreadable."""
    if (ref := version.content.origin_ref) is None:
        found = describe(source, version.key, version)
        return found is None or bool(found.entry.size_bytes)
    try:
        bodies.close(source.read(version.key, origin_and_token(ref)[1], 0, 1).body)
    except ObjectChanged:
        return True
    return False


def origins_of(store: Store) -> Origins:
    origins = store.features[OriginAccess]
    assert isinstance(origins, Origins)
    return origins
