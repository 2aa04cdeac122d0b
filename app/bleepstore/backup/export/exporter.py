"""Exports all metadata as JSON Lines, which importer.py can load into any engine. docs/operate/export.md has the format.

The same metadata produces the same file on every engine. Buckets, uploads and identities are sorted by name.

A bucket's versions are listed in the order in which they were written, so that an import recreates that order. Both
the version history of each key and the scans that apply lifecycle rules depend on the order.
"""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Collection, Iterator
from typing import Any, Final

from bleepstore.core.integrity.expected import is_intact
from bleepstore.core.iterate import bucket_names, identities_of, parts_of, uploads_of
from bleepstore.core.maintenance.uncopied import Uncopied
from bleepstore.domain.annotations import Annotation
from bleepstore.domain.config.names import REMOTE_TARGETS
from bleepstore.domain.errors import DamagedData
from bleepstore.domain.identities import Kind
from bleepstore.domain.quotas import NO_LIMITS, Limits
from bleepstore.domain.serialize import to_plain
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.types import Bucket, Version
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.features.identities import BLOCKS_KIND
from bleepstore.metadata.system_property import Transfer

FORMAT: Final = 1
PAGE: Final = 500
BLOCKS_NOTE: Final = "blocks/"  # block checksums are notes in the file, because every release skips unknown notes
TRUST_IDS_NOTE: Final = "trust_ids/"  # and so are the ids of trust policies

Line = dict[str, Any]


class Exporter:
    """Produces the lines of a metadata export.

    * `scratch` is an empty directory for temporary files, which grow as large as the export.
    * `users` has the ids of the users in the configuration, whose quotas are exported too.
    * `verifies` makes damaged inline data an error. Otherwise it is exported, with its original checksum.
    * `tell` is a progress callback that receives the fraction of objects exported.
    """

    def __init__(
        self,
        metadata: MetadataStore,
        scratch: str,
        users: Collection[str] = (),
        *,
        has_secrets: bool = False,
        verifies: bool = False,
        tell: Callable[[float], object] = lambda _: None,
    ) -> None:
        self._metadata = metadata
        self._scratch = scratch
        self._users = users
        self._has_secrets = has_secrets
        self._verifies = verifies
        self._on_progress = tell
        self.versions = 0
        self.uncopied = Uncopied()
        self.late_forks: list[str] = []  # omitted, because they would look finished but could lack rows

    def lines(self) -> Iterator[str]:
        """Yield the lines of the export, each ending in a newline. Raises: S3Error, OSError."""
        count = 0
        for text in self._texts():
            count += 1
            yield text
        yield _text({"kind": "end", "lines": count})

    def _texts(self) -> Iterator[str]:
        yield _text({"kind": "metadata", "format": FORMAT, "has_secrets": self._has_secrets})
        for each in properties.kept_by(
            Transfer.EXPORT | Transfer.SECRET_EXPORT if self._has_secrets else Transfer.EXPORT
        ):
            if (text := each.text(self._metadata)) is not None:
                yield _text({"kind": "note", "name": each.name, "text": text})
        for name in self._metadata.backends():
            yield _text({"kind": "backend", "name": name})
        users = set(self._users)
        for line in self._identities():
            users.add(line["record"].get("id", ""))
            yield _text(line)
        for name, text in identities_of(self._metadata, Kind.TRUST_IDS, PAGE):
            yield _text({"kind": "note", "name": TRUST_IDS_NOTE + name, "text": text})
        yield from self._buckets()
        yield from map(_text, self._limits(users))
        for name, text in identities_of(self._metadata, BLOCKS_KIND, PAGE):
            yield _text({"kind": "note", "name": BLOCKS_NOTE + name, "text": text})

    def _identities(self) -> Iterator[Line]:
        for kind in sorted(set(Kind) - {Kind.TRUST_IDS}):
            for name, text in identities_of(self._metadata, kind, PAGE):
                record = json.loads(text)
                if not self._has_secrets:
                    record.pop("sealed", None)
                yield {"kind": "identity", "of": kind.value, "name": name, "record": record}

    def _limits(self, users: Collection[str]) -> Iterator[Line]:
        for user in sorted(users):
            quota = self._metadata.user_quota(user) if user else None
            if quota is not None and Limits(quota.max_bytes, quota.max_objects) != NO_LIMITS:
                yield {
                    "kind": "limits",
                    "user": user,
                    "max_bytes": quota.max_bytes,
                    "max_objects": quota.max_objects,
                }

    # -- buckets -------------------------------------------------------------------------------------------------

    def _buckets(self) -> Iterator[str]:
        metadata = self._metadata
        whole = {each.id for each in map(metadata.bucket, bucket_names(metadata)) if _is_finished_fork(each)}
        self._write_versions()
        for bucket in map(metadata.bucket, bucket_names(metadata)):
            if _is_finished_fork(bucket) and bucket.id not in whole:
                self.late_forks.append(bucket.name)
            else:
                yield from self._bucket(bucket)

    def _bucket(self, bucket: Bucket) -> Iterator[str]:
        """Yield the lines for a bucket, its versions, its uploads and finally its settings.

        The settings come last because an import applies the lines in order. If the settings were applied first, they
        could prevent the import from writing the versions.
        """
        yield _text(
            {
                "kind": "bucket",
                "name": bucket.name,
                "owner_id": bucket.owner_id,
                "region": bucket.region,
                "created_ms": bucket.created_ms,
                "versioning": bucket.versioning.value,
            }
        )
        try:
            with open(self._path(bucket.name), encoding="utf-8", newline="\n") as file:
                yield from file
        except FileNotFoundError:
            pass
        else:
            os.remove(self._path(bucket.name))
        yield from map(_text, self._uploads(bucket.name))
        documents = dict(sorted(bucket.documents.items()))
        if REMOTE_TARGETS in documents and not self._has_secrets:
            targets = [each | {"sealed": ""} for each in json.loads(documents[REMOTE_TARGETS])]
            documents[REMOTE_TARGETS] = json.dumps(targets, separators=(",", ":"))
        yield _text(
            {
                "kind": "settings",
                "bucket": bucket.name,
                "versioning": bucket.versioning.value,
                "documents": documents,
            }
        )

    def _uploads(self, bucket: str) -> Iterator[Line]:
        for upload in uploads_of(self._metadata, bucket):
            # The revision is left out, because it only counts changes to the parts.
            plain = to_plain(upload, without=frozenset({"revision"}))
            yield {"kind": "upload", **plain, "parts": self._parts(upload.upload_id)}

    def _parts(self, upload_id: str) -> list[Line]:
        return [to_plain(each) for each in parts_of(self._metadata, upload_id)]

    # -- versions ------------------------------------------------------------------------------------------------

    def _write_versions(self) -> None:
        """Write the lines for all versions to temporary files, one file per bucket.

        The engine returns the versions of all buckets mixed together, but the export must group them by bucket.
        """
        total = max(self._metadata.usage(0).versions, 1)
        sequence = 0
        while found := self._metadata.scan_versions(sequence, PAGE, inline=True):
            lines: dict[str, list[str]] = {}
            for version in found:
                self.uncopied = self.uncopied.including(version)
                lines.setdefault(version.bucket, []).append(_text(self._version(version)))
            for bucket, texts in lines.items():
                with open(self._path(bucket), "a", encoding="utf-8", newline="\n") as file:
                    file.writelines(texts)
            sequence = found[-1].sequence
            self.versions += len(found)
            self._on_progress(min(self.versions / total, 1.0))

    def _version(self, version: Version) -> Line:
        if version.content.is_inline:
            self._verify(version, version, version.content.inline)
        line = {"kind": "version", **to_plain(version, without=frozenset({"sequence", "is_current"}))}
        manifest = version.content.manifest
        if manifest is not None:
            line["parts"] = self._parts(manifest.upload_id)
        annotations = list(self._annotations(version))
        if annotations:
            line["annotations"] = annotations
        return line

    def _annotations(self, version: Version) -> Iterator[Line]:
        after = ""
        while found := self._metadata.annotations(version, "", after, PAGE):
            for each in found:
                stored = self._metadata.annotation(version, each.name)
                if stored is not None:
                    self._verify(version, *stored)
                    yield {**to_plain(stored[0]), "payload": to_plain(stored[1])}
            after = found[-1].name

    def _verify(self, version: Version, row: Version | Annotation, data: bytes | None) -> None:
        if self._verifies and not is_intact(data, row):
            what = f"The annotation {row.name!r}" if isinstance(row, Annotation) else "The data"
            raise DamagedData(
                f"{what} of {version.key!r} (bucket {version.bucket}, version {version.version_id}) is damaged. "
                "Replace it, or export it as it is with --storage.verify_reads never."
            )

    def _path(self, bucket: str) -> str:
        return os.path.join(self._scratch, bucket)


def _is_finished_fork(bucket: Bucket) -> bool:
    return (found := rules_of(bucket).fork) is not None and found.is_finished


def _text(line: Line) -> str:
    return json.dumps(line, ensure_ascii=False, separators=(",", ":")) + "\n"
