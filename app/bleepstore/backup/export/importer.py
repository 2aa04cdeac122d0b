"""Imports a metadata export (see exporter.py) into any engine.

Before it changes anything, the import validates the whole file (file_reader.py) and checks that any existing buckets
can be replaced safely (import_checks.py).

An interrupted import resumes when it is run again, and every line is safe to apply twice. The import saves its progress
in the metadata, as the count and digest of the completed lines (import_state.py). A resumed import requires the
completed lines to be unchanged, but the rest of the file may differ.

By default, existing data is kept. A bucket is skipped if the store has one with the same name. The file's identities
(users, keys and policies) are all skipped if the store has any identity. With the option `replaces`, the file's buckets
and identities replace the existing ones.
"""

from __future__ import annotations

import hashlib
import json
import secrets
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import islice
from typing import Any, Final

from bleepstore import runtime
from bleepstore.backup.export import import_checks, import_multipart
from bleepstore.backup.export.exporter import BLOCKS_NOTE, TRUST_IDS_NOTE
from bleepstore.backup.export.file_reader import (
    BackendLine,
    CheckedFile,
    IdentityLine,
    ImportRefused,
    LimitsLine,
    NoteLine,
    Record,
    SettingsLine,
    UploadLine,
    VersionLine,
    bucket_of,
    parse,
)
from bleepstore.core import restore_hold, tasks
from bleepstore.core.buckets.crud import make_ordinary
from bleepstore.core.encryption import key_checks
from bleepstore.core.feed import subscriptions
from bleepstore.core.import_state import PROGRESS, ImportProgress
from bleepstore.core.maintenance.uncopied import Uncopied
from bleepstore.domain.annotations import Annotation
from bleepstore.domain.config import replication, reports
from bleepstore.domain.config.names import ORIGIN, READ_ONLY
from bleepstore.domain.config.origins import crc_in, new_reference, origin_and_token
from bleepstore.domain.errors import KeyTooLongError, MetadataTooLarge, NoSuchBucket, NoSuchUpload, S3Error
from bleepstore.domain.identities import Kind
from bleepstore.domain.names import has_version_time, new_op_id
from bleepstore.domain.quotas import NO_LIMITS, Limits
from bleepstore.domain.types import (
    ORIGIN_MARK,
    REPLICA,
    BlobRef,
    Content,
    NewBucket,
    NewVersion,
    Part,
    Removal,
    Upload,
    UploadQuery,
    Version,
    Versioning,
    VersionQuery,
)
from bleepstore.metadata import properties
from bleepstore.metadata.base import BlobCondemned, MetadataStore
from bleepstore.metadata.features.identities import BLOCKS_KIND, IDENTITY_EDITS_MAX, IdentityEdit
from bleepstore.metadata.system_property import Transfer

SAVE_EVERY_S: Final = 1.0
GROUP_MAX: Final = 200  # the number of versions written together
# The size limit for a batch of identities. A commit is limited to 2 MB in Cosmos DB and 4 MB in DynamoDB.
EDITS_MAX_CHARS: Final = 500_000


@dataclass(slots=True)
class Report:
    """The result of an import.

    * `kept` names the buckets that were skipped because the store already had them.
    * `left_out` counts access keys that were skipped because the file lacks their secrets.
    * `aborted` counts multipart uploads in the file that could not be restored. Replacing a bucket aborts its open
      uploads, and an aborted upload cannot be restored even if the file lists it.
    * `identities_skipped` counts the users, keys and policies that were skipped because the store has its own
      identities. The stored notification targets are skipped with them, and count as one.
    """

    buckets: int = 0
    versions: int = 0
    uploads: int = 0
    identities: int = 0
    identities_skipped: int = 0
    left_out: int = 0
    aborted: int = 0
    kept: list[str] = field(default_factory=list)
    uncopied: Uncopied = field(default_factory=Uncopied)


class Importer:
    """Loads an export file into `metadata`, which must be open and not in use by any server.

    The constructor takes two callbacks:

    * `tell` receives the progress, as the fraction of lines done.
    * `has_blob` returns whether the storage has a given blob. The importer uses it only when it replaces buckets, or
      when the file was exported from this same store.
    """

    def __init__(
        self,
        metadata: MetadataStore,
        file: CheckedFile,
        *,
        replaces: bool = False,
        has_blob: Callable[[BlobRef], bool] = lambda _: True,
        tell: Callable[[float], object] = lambda _: None,
    ) -> None:
        self._metadata = metadata
        self._file = file
        self._replaces = replaces
        self._has_blob = has_blob
        self._on_progress = tell
        self._versions: list[NewVersion] = []  # read but not yet written
        self._edits: list[IdentityEdit] = []
        self._digest = hashlib.sha256()  # of the completed lines
        self._state = ImportProgress(self._digest.hexdigest())
        self._done = 0  # the number of completed lines
        self._longest = (0, "")  # the longest key so far: its size in bytes, and "bucket/key"
        self._saved: str | None = None
        self._saved_s = 0.0
        self.report = Report()

    def run(self) -> Report:
        """Run the import, or resume an interrupted one. Raises: ImportRefused, S3Error, OSError."""
        self._begin()
        try:
            self._load_lines()
        except KeyTooLongError as error:
            # Versions are written in batches, so the failing line is unknown. Name the longest key instead.
            raise ImportRefused(
                f"{error.message} Rename {self._longest[1]} in the old store, and export it again."
            ) from error
        except MetadataTooLarge as error:
            raise ImportRefused(
                f"Line {self._done + 1} of the file, or a user or policy shortly before it, "
                f"is too large. {error.message} Then export the old store again."
            ) from error
        except BlobCondemned as error:
            raise ImportRefused(
                f"The bucket {self._state.bucket} needs bytes that this store has deleted: the file is outdated. "
                "Abandon the import with `bleepstore import --abandon`."
            ) from error
        self._resume_replication()
        _end(self._metadata, self._state, self._saved)
        self.report.kept = list(self._state.kept)
        return self.report

    def _resume_replication(self) -> None:
        """Register the replication consumers. Call this last, or the import itself would fill the change feed."""
        if self._file.buckets.keys() - self._state.kept:
            properties.RESTORED_MS.offer(self._metadata, str(runtime.now_ms()))
            properties.EVENT_EPOCH_S.offer(self._metadata, str(runtime.now_ms() // 1_000))
        for name in self._file.buckets:
            for destination_id in replication.rules_of(self._metadata.bucket(name)).enabled:
                subscriptions.register(self._metadata, replication.consumer_name(name, destination_id))

    def _load_lines(self) -> None:
        for number, line in islice(self._file.numbered(), self._done, None):
            self._load(parse(line))
            self._digest.update(line)
            self._done = number
            if time.monotonic() - self._saved_s > SAVE_EVERY_S:
                self._save()
            self._on_progress(number / self._file.lines)
        self._save()

    def _begin(self) -> None:
        """Start a new import, or load the saved progress of an interrupted import.

        Raises: ImportRefused if the import cannot proceed. Nothing has been changed at that point.
        """
        self._saved = PROGRESS.text(self._metadata)
        state = PROGRESS.load(self._saved)
        if state.digest:
            self._resume(state)
        else:
            self._state = self._initial_state()
        replaces = self._replaces or self._state.replaces
        if replaces:
            self._check_replacement()
        if not state.digest and import_checks.is_own_export(self._metadata, self._file):
            deleted = {name for name in self._file.buckets if not self._has_bucket(name)}
            import_checks.require_blobs(self._metadata, self._file, deleted, self._has_blob)
        self._save(replaces=replaces)
        if replaces or self._state.is_new or not all(map(self._has_bucket, self._file.buckets)):
            restore_hold.start(self._metadata)  # before the first rule or target, because the import may be abandoned
        tasks.drop_history_jobs(self._metadata)  # their buckets and callers may be replaced
        properties.POLICIES_BOUND.update(self._metadata, lambda _: "")  # the file may be an earlier release's
        if replaces and not self._done:
            self._remove_identities()
            self._save(keeps_identities=False)
        for user, *_ in self._state.quotas:
            self._metadata.limit_user(user, NO_LIMITS)

    def _initial_state(self) -> ImportProgress:
        metadata = self._metadata
        # Declared targets count too, because the file's users would bring another identity key.
        has_secrets = bool(properties.TARGETS.text(metadata)) or any(metadata.identities(kind, "", 1) for kind in Kind)
        has_identities = not self._replaces and has_secrets
        has_buckets = metadata.usage(0).buckets > 0
        # Lift quotas during the import. A quota may have been lowered after the objects were written, and would reject
        # them.
        quotas = {user: metadata.user_quota(user) for user in self._file.writers}
        limits = [(user, quota.max_bytes, quota.max_objects) for user, quota in sorted(quotas.items())]
        return self._state._replace(
            is_new=not has_identities and not has_buckets,
            keeps_identities=has_identities,
            salt=secrets.token_hex(16) if metadata.scan_parts(("", 0), 1) or (has_buckets and self._replaces) else "",
            quotas=tuple(each for each in limits if Limits(*each[1:]) != NO_LIMITS),
        )

    def _resume(self, state: ImportProgress) -> None:
        """Skip the lines that an earlier run completed."""
        for _, line in islice(self._file.numbered(), state.line):
            self._digest.update(line)
            record = parse(line) if ORIGIN_MARK.encode() in line else None
            if isinstance(record, VersionLine) and record.version.bucket not in state.kept:
                self.report.uncopied = self.report.uncopied.including(record.version)
        if self._digest.hexdigest() != state.digest:
            raise ImportRefused(
                f"The import of another file has loaded {state.line} lines and is not complete. Finish it first, or "
                "abandon it with `bleepstore import --abandon`."
            )
        self._state, self._done = state, state.line

    def _check_replacement(self) -> None:
        ahead = [name for name, number in self._file.buckets.items() if number > self._done]
        replaced = {name for name in ahead if name != self._state.bucket and self._has_bucket(name)}
        import_checks.require_unlocked(self._metadata, sorted(replaced))
        import_checks.require_no_lost_copies(self._metadata, self._file, replaced)
        import_checks.require_blobs(self._metadata, self._file, replaced, self._has_blob)

    def _save(self, **changed: Any) -> None:
        """Write all buffered changes, and record the import's progress."""
        self._flush_versions()
        self._flush_identities()
        self._state = self._state._replace(digest=self._digest.hexdigest(), line=self._done, **changed)
        self._saved, self._saved_s = _save_state(self._metadata, self._state, self._saved), time.monotonic()

    def _load(self, record: Record) -> None:
        if bucket_of(record) in self._state.kept:
            return
        if isinstance(record, VersionLine | UploadLine):
            row = record[0]
            self._longest = max(self._longest, (len(row.key.encode()), f"{row.bucket}/{row.key}"))
        if not isinstance(record, VersionLine):
            self._flush_versions()
        match record:
            case VersionLine():
                self._version(*record)
            case NoteLine():
                self._note(*record)
            case BackendLine():
                self._metadata.remember_backend(record.name)
            case IdentityLine():
                self._identity(*record)
            case NewBucket():
                self._bucket(record)
            case UploadLine():
                self._upload(*record)
            case SettingsLine():
                self._settings(*record)
            case LimitsLine():
                self._limits(*record)

    def _note(self, name: str, text: str) -> None:
        if name.startswith(BLOCKS_NOTE):
            self._edit(BLOCKS_KIND, name.removeprefix(BLOCKS_NOTE), text)
            return
        if name.startswith(TRUST_IDS_NOTE):
            if not self._state.keeps_identities:
                self._edit(Kind.TRUST_IDS, name.removeprefix(TRUST_IDS_NOTE), text)
            return
        if name == properties.KEY_CHECKS.name:
            key_checks.import_check_values(self._metadata, text)
            return
        wanted = properties.kept_by(Transfer.EXPORT) if self._state.is_new else []
        if not self._state.keeps_identities:
            wanted += properties.kept_by(Transfer.SECRET_EXPORT)
        elif name == properties.TARGETS.name and text:
            self.report.identities_skipped += 1
        for each in wanted:
            if each.name == name:
                each.offer(self._metadata, text)

    def _identity(self, kind: Kind, name: str, record: dict[str, Any]) -> None:
        if self._state.keeps_identities:
            self.report.identities_skipped += 1
            return
        if kind is Kind.KEY and not record.get("sealed"):
            self.report.left_out += 1
            return
        if kind is Kind.USER and "keys" in record:
            self._flush_identities()
            keys = [each for each in record.pop("keys") if self._metadata.identity(Kind.KEY, each) is not None]
            record |= {"keys": keys} if keys else {}
        self.report.identities += 1
        self._edit(kind, name, json.dumps(record, separators=(",", ":"), sort_keys=True))

    def _edit(self, kind: str, name: str, text: str) -> None:
        old = self._metadata.identity(kind, name)
        if old != text:
            self._edits.append(IdentityEdit(kind, name, old, text))
        chars = sum(len(each.text or "") for each in self._edits)
        if len(self._edits) >= IDENTITY_EDITS_MAX or chars > EDITS_MAX_CHARS:
            self._save()

    def _flush_identities(self) -> None:
        edits, self._edits = self._edits, []
        if edits and not self._metadata.change_identities(edits):
            raise ImportRefused("Another process is changing the users of this store. Stop the store's servers first.")

    def _remove_identities(self) -> None:
        for kind in Kind:
            while found := self._metadata.identities(kind, "", IDENTITY_EDITS_MAX):
                self._edits += [IdentityEdit(kind, name, text, None) for name, text in found]
                self._flush_identities()

    def _limits(self, user: str, max_bytes: int | None, max_objects: int | None) -> None:
        """Set a user's quota to the one in the file.

        The file lists versions before quotas. The versions have therefore been imported by now, and the new quota
        cannot reject them.
        """
        self._metadata.limit_user(user, Limits(max_bytes, max_objects))
        # The import suspends existing quotas and restores them at the end. Remove this user from the list to restore,
        # or the old quota would overwrite the new one.
        self._state = self._state._replace(quotas=tuple(each for each in self._state.quotas if each[0] != user))

    def _bucket(self, new: NewBucket) -> None:
        """Create a bucket that is listed in the export file.

        If the store already has a bucket with that name, the file's bucket is skipped by default. With the option
        `replaces`, the existing bucket is deleted first.
        """
        self._flush_identities()
        if self._has_bucket(new.name):
            if new.name == self._state.bucket:
                return  # an earlier run created it
            if not self._state.replaces:
                self._save(kept=(*self._state.kept, new.name))
                return
            self._remove_bucket(new.name)
        self._save(bucket=new.name)
        # If versioning was suspended in the exported bucket, enable it for now, so that the imported versions keep
        # their ids. A later line of the file holds the bucket's settings and suspends it again.
        versioning = Versioning.ENABLED if new.versioning else Versioning.UNVERSIONED
        self._metadata.create_bucket(replace(new, versioning=versioning), new_op_id())
        self.report.buckets += 1

    def _has_bucket(self, name: str) -> bool:
        try:
            self._metadata.bucket(name)
        except NoSuchBucket:
            return False
        return True

    def _remove_bucket(self, name: str) -> None:
        """Delete a bucket and its contents. Raises: ObjectLocked."""
        now_ms = runtime.now_ms()
        make_ordinary(self._metadata, name)
        while found := self._metadata.list_versions(VersionQuery(name), brief=True).entries:
            removals = [
                Removal(
                    bucket=name, key=each.key, version_id=each.version_id, marker_id="", owner_id="", created_ms=now_ms
                )
                for each in found
            ]
            for outcome in self._metadata.remove_all([(each, None, new_op_id()) for each in removals]):
                if isinstance(outcome, S3Error):
                    raise outcome
        for upload in self._metadata.list_uploads(UploadQuery(name)).entries:
            self._metadata.abort_upload(name, upload.key, upload.upload_id, new_op_id(), now_ms)
        self._metadata.delete_bucket(name, new_op_id(), now_ms)

    def _settings(self, bucket: str, versioning: Versioning, documents: Mapping[str, str]) -> None:
        self._save()  # once the settings apply, a resumed import could not safely write the versions again
        if self._metadata.bucket(bucket).versioning is not versioning:
            self._metadata.set_versioning(bucket, versioning, new_op_id())
        # READ_ONLY comes first, because a bucket that follows an origin must never be writable (I17).
        # A policy comes last, so that an abandoned import does not leave it without its ids.
        for kind, text in sorted(documents.items(), key=lambda each: (each[0] != READ_ONLY, each[0] == "policy")):
            if kind == ORIGIN:
                tasks.record(self._metadata, tasks.ORIGINS)
                properties.ORIGINS_CHANGED.offer(self._metadata, new_op_id())
            if kind in reports.SCHEDULED:
                tasks.record(self._metadata, tasks.REPORTS)
            self._metadata.put_document(bucket, kind, text, new_op_id())

    def _version(
        self, version: Version, parts: Sequence[Part], annotations: Sequence[tuple[Annotation, bytes]]
    ) -> None:
        self.report.versions += 1
        self.report.uncopied = self.report.uncopied.including(version)
        # Replicas can leave a key's ids out of order, and an ordinary write would then advance the timestamp in the id.
        # It would also advance the time of a replica that stands above a later seed.
        is_replica = has_version_time(version.version_id) or version.attributes.replication_status == REPLICA
        if version.is_delete_marker and not is_replica:
            self._flush_versions()
            marker = Removal(
                bucket=version.bucket, key=version.key, version_id=None, marker_id=version.version_id,
                owner_id=version.owner_id, created_ms=version.modified_ms,
            )  # fmt: skip
            self._metadata.remove(marker._replace(replication=version.attributes.replication), None, new_op_id())
            return
        new = NewVersion(
            bucket=version.bucket, key=version.key, version_id=version.version_id, owner_id=version.owner_id,
            created_ms=version.modified_ms, size_bytes=version.size_bytes, etag=version.etag, content=version.content,
            attributes=version.attributes, tags=version.tags, acl=version.acl, checksum=version.checksum,
            lock=version.lock, encryption=version.encryption, writer=version.writer, is_replica=is_replica,
        )  # fmt: skip
        if (manifest := version.content.manifest) is not None:
            self._flush_versions()
            shared = self._file.shared.get(manifest.upload_id)
            import_multipart.publish_version(self._metadata, new, manifest, parts, shared, self._state.salt)
        else:
            self._versions.append(new)
        if annotations:
            self._flush_versions()
            self._annotate(version, annotations)
        if len(self._versions) >= GROUP_MAX:
            self._flush_versions()

    def _flush_versions(self) -> None:
        versions, self._versions = self._versions, []
        try:
            if versions:
                self._metadata.publish_all(versions)
        except BlobCondemned:
            self._metadata.publish_all(list(map(_with_new_origin_ref, versions)))

    def _annotate(self, version: Version, annotations: Sequence[tuple[Annotation, bytes]]) -> None:
        row = self._metadata.look_up(version.bucket, version.key, version.version_id).version
        if row is None:
            raise ImportRefused(
                f"Another process has deleted {version.bucket}/{version.key}. Stop this store's servers first."
            )
        for annotation, payload in annotations:
            self._metadata.put_annotation(row, annotation, payload, new_op_id())

    def _upload(self, upload: Upload, parts: Sequence[Part]) -> None:
        try:
            import_multipart.fill_upload(self._metadata, upload, parts)
        except NoSuchUpload, BlobCondemned:  # replacing the bucket aborted this upload
            self.report.aborted += 1
        else:
            self.report.uploads += 1


def abandon(metadata: MetadataStore) -> bool:
    """Abandon an unfinished import, keeping the data that it has loaded. Return False if there is no such import."""
    saved = PROGRESS.text(metadata)
    state = PROGRESS.load(saved)
    if state.digest:
        _end(metadata, state, saved)
    return bool(state.digest)


def _with_new_origin_ref(version: NewVersion) -> NewVersion:
    """The sweep may have condemned a reference to an origin, but it has not deleted any bytes there."""
    ref = version.content.origin_ref
    if ref is None:
        return version
    return version._replace(content=Content(new_reference(*origin_and_token(ref), crc_in(ref))))


def _end(metadata: MetadataStore, state: ImportProgress, saved: str | None) -> None:
    for user, max_bytes, max_objects in state.quotas:
        metadata.limit_user(user, Limits(max_bytes, max_objects))
    _save_state(metadata, ImportProgress(""), saved)


def _save_state(metadata: MetadataStore, state: ImportProgress, saved: str | None) -> str:
    text = PROGRESS.dump(state)
    if text != saved and not PROGRESS.swap(metadata, state, saved):
        raise ImportRefused("Another import is writing to this metadata store.")
    return text
