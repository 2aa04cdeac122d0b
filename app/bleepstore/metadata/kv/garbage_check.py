"""Checks that no version or part still refers to data that the garbage collector is about to mark for deletion.

The garbage collector trusts the reference counts, so a count that is too low would lose data. No index leads from a
blob to the rows that refer to it, so this check has to scan for them. It reads a *sample* of a bucket: up to
SAMPLE_ROWS_MAX versions and SAMPLE_ROWS_MAX parts. All checks in the next SAMPLE_S seconds reuse that sample.

A sample covers the whole of a small bucket. In a larger bucket, each sample continues where the previous one ended. A
sample can be out of date, so the rows found in it are read again before a reference count is corrected.
"""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from bleepstore.metadata.base import BlobCondemned
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.key_rows import content_of
from bleepstore.metadata.kv.rows import RefCount, load_part, load_ref_count, load_upload, load_version
from bleepstore.metadata.kv.shared_blobs import SharedBlobs

SAMPLE_ROWS_MAX = 1_000
SAMPLE_S = 30.0
SAMPLED_ROWS_MAX = 10_000  # no new sample is taken while the cached samples total this many rows
MANIFESTS_MAX = 100  # the most versions that one lookup in `_uses_unlisted` inspects


class Sample(NamedTuple):
    """A cached scan of some of a bucket's versions and parts.

    The field `rows` shows which scanned rows refer to which stored data. It maps the id of a blob, or of a multipart
    upload, to the keys of the rows that refer to it. The field `read` is the number of rows that were scanned.
    """

    until_s: float
    read: int
    rows: dict[bytes, list[bytes]]


class GarbageCheck(SharedBlobs):
    # Several threads may sweep at once, so these dictionaries are replaced and never modified in place. If one thread
    # overwrites another's update, only one sample is lost.
    _samples: dict[int, Sample] = {}
    _positions: dict[tuple[int, bytes], bytes] = {}

    def _spare_content(self, content: bytes, bucket_id: int) -> bool:
        """Keep data that is still in use from being garbage-collected, by correcting its reference counts.

        `content` identifies a blob or an upload in the garbage queue of the bucket `bucket_id`. Return whether any
        reference count was too low and has been raised.

        Only a sample of each bucket's rows is searched, so a reference can be missed.
        """
        # Look for references in this bucket and in every other bucket that may use the data.
        samples = {holder: self._sample(holder) for holder in {bucket_id, *self._content(content).holders}}
        suspects = [(holder, content) for holder, rows in samples.items() if content in rows]
        if content.startswith(layout.UPLOAD):
            # Check the blobs of the upload's parts too. A part's blob is at risk if another row also refers to it.
            parts = layout.PART + layout.ended(content[1:].decode())
            suspects += [
                (holder, blob)
                for holder, rows in samples.items()
                for blob, keys in rows.items()
                if len(keys) > 1 and any(key.startswith(parts) for key in keys)
            ]
        corrected = [
            self._retried(partial(self._correct_ref_count, at, each, samples[at][each])) for at, each in suspects
        ]
        return any(corrected)

    def _correct_ref_count(self, bucket_id: int, content: bytes, keys: Sequence[bytes]) -> bool:
        """Correct the reference count of a blob or upload (`content`) if it is too low. Return whether it was changed.

        The parameter `keys` identifies the rows that referred to the blob or upload when the bucket was sampled. The
        sample may be out of date, so these rows are read again. The count is raised to the number of rows that still
        hold the reference.

        This is safe under concurrent writes. Every commit that adds or removes a reference also writes the count, so
        such a commit makes this transaction fail with a conflict.
        """
        tx = self._in(layout.bucket_scope(bucket_id))
        ref_count = load_ref_count(tx.get(layout.REF_COUNT + content))
        if ref_count.count >= len(keys):
            return False
        count = sum(_content_in(key, self._value(tx.scope, key)) == content for key in keys)
        if ref_count.count >= count:
            return False
        # An interrupted sweep may have condemned the content. The corrected count still protects the bytes.
        with suppress(BlobCondemned):
            self._register(content, bucket_id)
        if ref_count.garbage is not None:
            self._drop_garbage(tx, ref_count.garbage)
        self._put_ref_count(tx, content, RefCount(count))
        tx.commit()
        return True

    def _uses_unlisted(self, upload_id: str, home: int, listed: frozenset[int]) -> bool:
        """Return whether any version uses one of the upload's parts other than the part numbers in `listed`.

        For example, if `listed` is {1, 2} and a version uses parts 1 to 3, the result is True.

        Not every version is inspected, so a result of False can be wrong.
        """
        scope, content = layout.bucket_scope(home), layout.upload_content(upload_id)
        # Inspect the versions in the cached samples of rows.
        values = [
            self._value(layout.bucket_scope(holder), key)
            for holder in self._content(content).holders
            for key in self._sample(holder).get(content, ())[:MANIFESTS_MAX]
        ]
        upload = self._value(scope, layout.UPLOAD + upload_id.encode())
        if upload is not None:
            # Also inspect the newest versions of the upload's object key. Each append to the object creates a version
            # that uses more of the upload's parts.
            start = layout.VERSION + layout.ended(load_upload(upload, "").upload.key)
            values += [
                entry.value for _, entry in self._keyspace.scan(scope, start, layout.prefix_end(start), MANIFESTS_MAX)
            ]
        manifests = {load_version(value, "", is_current=False).content.manifest for value in values if value}
        return any(
            not listed.issuperset(range(run.first_number, run.first_number + run.count))
            for manifest in manifests
            if manifest is not None and manifest.upload_id == upload_id
            for run in manifest.runs
        )

    def _sample(self, bucket_id: int) -> dict[bytes, list[bytes]]:
        """Return a sample of a bucket's rows, as a map from each blob or upload to the rows that refer to it.

        A cached sample is used if there is one. Otherwise the bucket is scanned for a new sample. If the cached samples
        of all buckets already total SAMPLED_ROWS_MAX rows, the scan is skipped and the result is empty.
        """
        now_s = time.monotonic()
        sample = self._samples.get(bucket_id)
        if sample is None or sample.until_s <= now_s:
            in_use = {id_: each for id_, each in self._samples.items() if each.until_s > now_s}
            if sum(each.read for each in in_use.values()) >= SAMPLED_ROWS_MAX:
                return {}
            page = [*self._next_rows(bucket_id, layout.VERSION), *self._next_rows(bucket_id, layout.PART)]
            rows = defaultdict[bytes, list[bytes]](list)
            for key, value in page:
                if (content := _content_in(key, value)) is not None:
                    rows[content].append(key)
            sample = Sample(now_s + SAMPLE_S, max(len(page), 1), dict(rows))
            self._samples = in_use | {bucket_id: sample}
        return sample.rows

    def _next_rows(self, bucket_id: int, tag: bytes) -> list[tuple[bytes, bytes]]:
        positions = dict(self._positions)
        start = positions.pop((bucket_id, tag), tag)
        page = self._keyspace.scan(layout.bucket_scope(bucket_id), start, layout.prefix_end(tag), SAMPLE_ROWS_MAX)
        if len(page) == SAMPLE_ROWS_MAX:
            positions[bucket_id, tag] = page[-1][0] + b"\x00"
        self._positions = positions
        return [(key, entry.value) for key, entry in page]


def _content_in(key: bytes, value: bytes | None) -> bytes | None:
    """Return the id of the blob or upload that a version row or part row refers to.

    Return None if the row does not exist or refers to neither.
    """
    if value is None:
        return None
    if key.startswith(layout.PART):
        return layout.blob_content(load_part(value).blob)
    return content_of(load_version(value, "", is_current=False).content)
