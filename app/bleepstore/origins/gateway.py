"""Serves each folder at the top of an origin as a bucket, whose own origin is named GATEWAY/FOLDER."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from typing import Final

from bleepstore import runtime
from bleepstore.config import Config
from bleepstore.config.values.origins import ORIGINS_MAX
from bleepstore.core import iterate, tasks
from bleepstore.core.buckets.crud import BucketSpec, create_bucket, delete_bucket
from bleepstore.core.buckets.policy import canned
from bleepstore.core.lookup import find_bucket
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.config.names import ORIGIN, ORIGIN_WRITES
from bleepstore.domain.config.origins import Attachment, State, Writes, attachment_of, writes_of
from bleepstore.domain.errors import (
    BucketAlreadyExists,
    BucketAlreadyOwnedByYou,
    BucketNotEmpty,
    ConditionalRequestConflict,
    InvalidBucketName,
    InvalidBucketState,
    NoSuchBucket,
    S3Error,
    TooManyBuckets,
)
from bleepstore.domain.names import broken_new_bucket_rule, new_op_id
from bleepstore.domain.types import Bucket, ListQuery, NewBucket
from bleepstore.metadata.base import OutcomeUnknown, attempts_at
from bleepstore.origins import commands, marks, renamed, status
from bleepstore.origins.access import origins_of
from bleepstore.origins.exclusions import exclusions
from bleepstore.origins.gateway_root import STATE, require_root, why_vanished, withhold
from bleepstore.origins.sources.entry import Entry
from bleepstore.origins.sources.writing import Writer
from bleepstore.origins.status import EXAMPLES_MAX, Problem, log

DIRECTORY_LOOK_EVERY_S: Final = 10.0
SERVICE_LOOK_EVERY_S: Final = 60.0
RETRY_S: Final = 2.0
FOLDERS_MAX: Final = 10 * ORIGINS_MAX  # that are looked at

_ROOT: Final = Bucket(0, "", "", "", 0)  # the locks of its keys are those of the folders


class Gateway:
    """Implements `core.hooks.GatewayRoot`. A gateway that is not writable only finds folders, and has no marks."""

    def __init__(self, config: Config) -> None:
        assert config.storage.gateway is not None
        self.settings = config.storage.gateway
        self._config = config
        self._has_defaults = False
        self._is_new_store = False  # until this process has attached the folders of a root that was new to the store

    def documents(self, store: Store, name: str) -> dict[str, str]:
        writes = Writes(marks.new_mark(), True, STATE.read(store.metadata).conditions)
        documents = commands.documents_for(store, Attachment(self._origin_of(name), ""))
        return documents | {ORIGIN_WRITES: writes.dump()}

    def create(self, store: Store, new: NewBucket, op_id: str) -> None:
        name = new.name
        with (
            status.logging_outage(store, self.settings.name),
            origins_of(store).locks.locked(store, _ROOT, name),
        ):
            if (bucket := find_bucket(store.metadata, name)) is not None:
                if (
                    self.has(bucket)
                    and bucket.owner_id == new.owner_id
                    and not self._root_for_change(store).is_taken(name)
                ):
                    raise InvalidBucketState(why_vanished(name))
                store.metadata.create_bucket(new, op_id)  # raises the error that fits its owner
                return
            if exclusions(self.settings.exclude).matched(f"{name}/"):
                raise InvalidBucketName("The gateway excludes folders of this name.", BucketName=name)
            if len(self._served(store)) >= ORIGINS_MAX:
                raise TooManyBuckets(f"A gateway can have {ORIGINS_MAX:,} buckets.")
            root = self._root_for_change(store)
            marks.require_enough(
                STATE.read(store.metadata).conditions, is_shared=origins_of(store).locks.can_expire(store)
            )
            tasks.announce(store, tasks.ORIGINS)
            if not root.create_folder(name):
                raise BucketAlreadyExists(
                    "The gateway's root already has a folder or a file of this name.", BucketName=name
                )
            try:
                self._folder(store, Bucket(0, name, "", "", 0, documents=new.documents)).create_mark()
                store.metadata.create_bucket(new, op_id)
            except OutcomeUnknown:
                raise
            except S3Error:
                with suppress(S3Error):
                    root.remove_folder(name)
                raise
            _skip_first_scan(store, name)
        commands.wake(store)

    def has(self, bucket: Bucket) -> bool:
        attachment = attachment_of(bucket)
        return attachment is not None and attachment.is_scanned and attachment.origin == self._origin_of(bucket.name)

    def delete(self, store: Store, bucket: Bucket) -> None:
        name = bucket.name
        with (
            status.logging_outage(store, self.settings.name),
            origins_of(store).locks.locked(store, _ROOT, name),
        ):
            root = self._root_for_change(store)
            if store.metadata.list_current(ListQuery(name, limit=1)).entries:
                raise BucketNotEmpty(BucketName=name)
            folder = self._folder(store, bucket)
            is_marked = writes_of(bucket).is_marked and root.is_taken(name) and folder.is_marked()
            try:
                if not root.remove_folder(name):
                    raise BucketNotEmpty(
                        "The bucket's folder has files that are not listed: excluded, skipped, kept or new ones.",
                        BucketName=name,
                    )
                delete_bucket(store, name)
            except OutcomeUnknown, NoSuchBucket:
                raise
            except S3Error:
                if is_marked:  # a write may have arrived while the folder was being removed
                    root.create_folder(name)
                    folder.create_mark()
                raise

    def run_forever(self, store: Store, owner_id: str) -> None:
        every_s = DIRECTORY_LOOK_EVERY_S if self.settings.path else SERVICE_LOOK_EVERY_S
        while not store.mode.is_retired:
            is_done = False
            with suppress(S3Error):  # the metadata may be unavailable
                is_done = not store.mode.refusal(Effect.CHANGE) and not self.look(store, owner_id)
            runtime.sleep(every_s if is_done else RETRY_S if self.settings.path else every_s / 4)

    def look(self, store: Store, owner_id: str) -> str:
        """Attach the new folders, create the default buckets once, and record the result. Return the error, or ""."""
        known = STATE.read(store.metadata)
        self._is_new_store |= not known.location
        try:
            marks.require_upgraded(store)
            skipped = sorted(self._attach_new(store, self._marked_root(store), owner_id))
            self._is_new_store = False
            if self.settings.writable and not self._has_defaults:
                self._create_defaults(store, owner_id)
        except S3Error as failure:
            error = status.reason_of(failure)
            if error != known.error:
                log.warning("gateway.failed", extra={"origin": self.settings.name, "reason": error})
            STATE.update(store.metadata, lambda old: old._replace(error=error))
            return error
        examples = tuple(skipped[:EXAMPLES_MAX])
        if (len(skipped), examples) != (known.skipped, known.skipped_examples):
            for each in skipped:
                log.warning("gateway.skipped", extra={"folder": each.key, "reason": each.reason})
        STATE.update(
            store.metadata, lambda old: old._replace(error="", skipped=len(skipped), skipped_examples=examples)
        )
        return ""

    def _marked_root(self, store: Store) -> Writer:
        """Mark the root at the first start, or if it has moved before it had any bucket."""
        origins = origins_of(store)
        source, location = origins.source(store, self.settings.name), origins.location(self.settings.name)
        if not self.settings.writable:
            return source.writer("")
        known = STATE.read(store.metadata)
        if known.location != location:
            store.mode.admit(marks.CHANGES_ORIGIN)
            root = source.writer(
                STATE.update(store.metadata, lambda old: old._replace(mark=old.mark or marks.new_mark())).mark
            )
            if known.location and self._served(store):
                require_root(store, source)
            root.create_mark()
            with origins.probes.attempt(store, _ROOT, root.mark):
                conditions = root.probe()
            STATE.update(store.metadata, lambda old: old._replace(location=location, conditions=conditions))
        return require_root(store, source)

    def _root_for_change(self, store: Store) -> Writer:
        store.mode.admit(marks.CHANGES_ORIGIN)
        marks.require_upgraded(store)
        return require_root(store, origins_of(store).source(store, self.settings.name))

    def _attach_new(self, store: Store, root: Writer, owner_id: str) -> Iterator[Problem]:
        known, excluded = STATE.read(store.metadata), exclusions(self.settings.exclude)
        entries, served = sorted(root.folders(FOLDERS_MAX)), self._served(store)
        if gone := set(known.withheld).difference(each.key for each in entries):
            STATE.update(store.metadata, lambda old: old._replace(withheld=tuple(sorted(set(old.withheld) - gone))))
        vanished = sorted(served.difference(each.key for each in entries))
        for entry in runtime.paced(entries):
            name = entry.key
            if name in served or excluded.matched(f"{name}/"):
                continue
            if reason := why_no_bucket(entry, len(served)) or self._attach(store, root, name, owner_id, vanished):
                yield Problem.of(name, reason)
            else:
                served.add(name)

    def _attach(self, store: Store, root: Writer, name: str, owner_id: str, vanished: list[str]) -> str:
        """Create the bucket of a folder. Return why it cannot have one, or ""."""
        bucket = find_bucket(store.metadata, name)
        if bucket and self.has(bucket):
            return ""
        if bucket or name in self._attached_otherwise():
            withhold(store, [name])
            return "another bucket has its name"
        with origins_of(store).locks.locked(store, _ROOT, name):
            # CreateBucket or DeleteBucket may have been running during the listing.
            if find_bucket(store.metadata, name) or not root.is_taken(name):
                return ""
            if reason := self._why_withheld(store, name, vanished):
                return f"{reason}. To serve it, run `bleepstore admin origin attach {name} {self.settings.name}`"
            commands.create_attached(store, self._spec(name, owner_id), Attachment(self._origin_of(name), ""))
        return ""

    def _why_withheld(self, store: Store, name: str, vanished: list[str]) -> str:
        """Return why only the operator may attach a folder, or "". `vanished` are the buckets that lack their folder."""
        folder = origins_of(store).source(store, self._origin_of(name))
        if reason := renamed.foreign_mark(store, folder, is_new_store=self._is_new_store):
            return reason
        if name not in STATE.read(store.metadata).withheld:
            if not any(renamed.has_objects_of(store, folder, each) for each in vanished):
                return ""
            withhold(store, [name])  # a discard would remove the evidence
        return "its name or its objects have been another bucket's"

    def _create_defaults(self, store: Store, owner_id: str) -> None:
        for each in self._config.server.default_buckets:
            if each.name not in self._attached_otherwise() and find_bucket(store.metadata, each.name) is None:
                with suppress(BucketAlreadyOwnedByYou, BucketAlreadyExists):
                    create_bucket(store, self._spec(each.name, owner_id))
        self._has_defaults = True

    def _spec(self, name: str, owner_id: str) -> BucketSpec:
        access = next((each.access for each in self._config.server.default_buckets if each.name == name), "")
        return BucketSpec(name, owner_id, policy=canned(access, name) if access else None)

    def _attached_otherwise(self) -> set[str]:
        return {each.attach_as for each in self._config.storage.origins}

    def _served(self, store: Store) -> set[str]:
        names = iterate.names(partial(store.metadata.configured, ORIGIN), ORIGINS_MAX)
        return {
            name for name in runtime.paced(names) if (bucket := find_bucket(store.metadata, name)) and self.has(bucket)
        }

    def _origin_of(self, folder: str) -> str:
        return f"{self.settings.name}/{folder}"

    def _folder(self, store: Store, bucket: Bucket) -> Writer:
        return origins_of(store).source(store, self._origin_of(bucket.name)).writer(writes_of(bucket).mark)


def why_no_bucket(entry: Entry, buckets: int) -> str:
    if rule := broken_new_bucket_rule(entry.key):
        return f"a bucket's name {rule}"
    return entry.obstacle or (f"a gateway can have {ORIGINS_MAX:,} buckets" if buckets >= ORIGINS_MAX else "")


def _skip_first_scan(store: Store, name: str) -> None:
    """Let a new, empty folder's bucket serve at once. After a crash, its first scan does the same."""
    for _ in attempts_at("the bucket's origin"):
        bucket = store.metadata.bucket(name)
        attachment = commands.require_attachment(bucket)
        status.change(store, bucket, lambda old: old._replace(has_started=True))
        with suppress(ConditionalRequestConflict):
            following = attachment._replace(state=State.FOLLOWING).dump()
            store.metadata.put_document(name, ORIGIN, following, new_op_id(), bucket.generation)
            return
