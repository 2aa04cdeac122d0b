"""Reads and writes a bucket's lifecycle configuration, and evaluates its rules against object versions."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import groupby
from typing import NamedTuple

from bleepstore.core import iterate
from bleepstore.core.lifecycle.spared import CATALOG
from bleepstore.core.store import Store
from bleepstore.domain.config import lifecycle
from bleepstore.domain.config.lifecycle import DOCUMENT, Configuration, Verdict, VersionPosition
from bleepstore.domain.errors import InternalError, InvalidStorageClass, NoSuchLifecycleConfiguration
from bleepstore.domain.names import new_op_id
from bleepstore.domain.replication_state import State
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.types import REPLICA, Bucket, Tags, Upload, Version
from bleepstore.metadata.base import MetadataStore


def configuration(bucket: Bucket) -> Configuration:
    """Return the bucket's lifecycle rules. Raises: NoSuchLifecycleConfiguration, InternalError (unreadable rules)."""
    text = bucket.documents.get(DOCUMENT)
    if text is None:
        raise NoSuchLifecycleConfiguration(BucketName=bucket.name)
    try:
        return lifecycle.load(text)
    except (ValueError, TypeError, KeyError) as error:
        raise InternalError("The bucket's lifecycle rules cannot be read.") from error


def put_configuration(store: Store, bucket: Bucket, new: Configuration) -> None:
    """Replace the bucket's lifecycle rules.

    Raises: InvalidArgument, InvalidRequest, InvalidStorageClass, NoSuchBucket.
    """
    rules_of(bucket).require_lifecycle_allowed()
    lifecycle.check(new)
    for number, rule in enumerate(new.rules, 1):
        for move in (*rule.transitions, *rule.noncurrent_transitions):
            if move.storage_class not in store.own_classes:
                with lifecycle.naming_rule(number, rule.id):
                    raise InvalidStorageClass(
                        f"No storage backend has the class {move.storage_class}. The operator can set one in "
                        "storage.backends.",
                        StorageClassRequested=move.storage_class,
                    )
    store.metadata.put_document(bucket.name, DOCUMENT, lifecycle.dump(new), new_op_id())


def delete_configuration(store: Store, bucket: Bucket) -> None:
    """Delete the bucket's lifecycle rules. Raises: NoSuchBucket."""
    store.metadata.put_document(bucket.name, DOCUMENT, None, new_op_id())


def expiration(store: Store, bucket: Bucket, key: str, size_bytes: int, tags: Tags, modified_ms: int) -> Verdict | None:
    """Return when and by which lifecycle rule an object's current version will expire, or None if it never will."""
    if DOCUMENT not in bucket.documents or key.startswith(CATALOG):
        return None
    rules = configuration(bucket)
    return lifecycle.expiration(rules, key, size_bytes, tags, modified_ms, store.limits.lifecycle_day_s * 1_000)


def upload_expiration(store: Store, bucket: Bucket, upload: Upload) -> Verdict | None:
    """Return when and by which lifecycle rule an unfinished upload will be aborted, or None if it never will be."""
    if DOCUMENT not in bucket.documents:
        return None
    return lifecycle.upload_abort(configuration(bucket), upload, store.limits.lifecycle_day_s * 1_000)


@dataclass(slots=True)
class LifecycleReport:
    """Counters for the lifecycle actions performed so far."""

    objects_expired: int = 0
    versions_deleted: int = 0
    markers_deleted: int = 0
    uploads_aborted: int = 0
    objects_moved: int = 0
    objects_restored: int = 0
    trash_expired: int = 0


class Evaluation(NamedTuple):
    """The result of evaluating the lifecycle rules for one version.

    The field `verdicts` lists the actions that the rules prescribe for the version. The field `newest` is the sequence
    number of the newest version of the same object key.
    """

    version: Version
    verdicts: list[Verdict]
    newest: int


def evaluate(rules: Configuration, versions: Iterable[Version], day_ms: int) -> Iterator[Evaluation]:
    """Evaluate the rules for each version of one key. `versions` must be ordered newest first."""
    remaining = iter(versions)
    version, newer, newest = next(remaining, None), None, 0
    noncurrent = noncurrent_objects = 0  # so far
    while version is not None:
        older = next(remaining, None)
        newest = newest or version.sequence
        standing = VersionPosition(
            superseded_ms=None if newer is None else written_here_ms(newer),
            # Repeated deletes must not push out the data that a rule keeps.
            newer_noncurrent=noncurrent if version.is_delete_marker else noncurrent_objects,
            is_alone=newer is None and older is None,
        )
        yield Evaluation(version, lifecycle.verdicts(rules, version, standing, day_ms), newest)
        if newer is not None:
            noncurrent += 1
            noncurrent_objects += not version.is_delete_marker
        newer, version = version, older


def written_here_ms(version: Version) -> int:
    """Return when a version was written to this store. A replica's sender cannot backdate this time."""
    if not version.attributes.replication or version.attributes.replication_status != REPLICA:
        return version.modified_ms
    return max(version.modified_ms, State.of(version).arrived_ms)


def versions_of(metadata: MetadataStore, bucket: str, key: str) -> Iterator[Version]:
    """Yield the versions of one key, newest first."""
    for version in iterate.versions_of(metadata, bucket, key):
        if version.key != key:  # a longer key with this prefix
            return
        yield version


def evaluate_bucket(
    metadata: MetadataStore, bucket: str, rules: Configuration, day_ms: int, prefix: str = ""
) -> Iterator[Evaluation]:
    """Evaluate the rules for every version in a bucket, in ascending key order and newest first within a key."""
    for _, same_key in groupby(iterate.versions_of(metadata, bucket, prefix), key=lambda version: version.key):
        yield from evaluate(rules, same_key, day_ms)
