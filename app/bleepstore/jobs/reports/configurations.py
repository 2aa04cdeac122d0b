"""Reads and changes a bucket's inventory, analytics and metrics configurations. The three kinds work alike."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from functools import partial
from importlib.util import find_spec
from typing import Final

from bleepstore.core import iterate, tasks
from bleepstore.core.encryption.selection import choose_encryption
from bleepstore.core.store import Store
from bleepstore.domain.config import reports
from bleepstore.domain.config.reports import CONFIGURATIONS_MAX, DOCUMENT_MAX_BYTES, Configuration, Destination, Kind
from bleepstore.domain.encryption import Encryption
from bleepstore.domain.errors import (
    ConditionalRequestConflict,
    InternalError,
    InvalidRequest,
    NoSuchBucket,
    NoSuchConfiguration,
    OperationAborted,
    S3NotImplemented,
    TooManyConfigurations,
)
from bleepstore.domain.names import check_key, new_op_id
from bleepstore.domain.slashes import require_exact
from bleepstore.domain.types import Bucket, Version
from bleepstore.jobs.reports import destinations, status
from bleepstore.util import extras

BUCKETS_PAGE: Final = 1_000
ATTEMPTS_MAX: Final = 50  # tools such as Terraform change many configurations of one bucket at the same time

Permit = Callable[[Bucket, Version], None]


def of(bucket: Bucket, kind: Kind) -> tuple[Configuration, ...]:
    """Return the bucket's configurations of one kind, ordered by id. Raises: InternalError if they cannot be parsed."""
    try:
        return reports.load(bucket.documents.get(kind, "[]"))
    except (ValueError, TypeError, KeyError) as error:
        raise InternalError(f"The bucket's {kind} configurations cannot be read.") from error


def get(bucket: Bucket, kind: Kind, id_: str) -> Configuration:
    """Return one configuration. Raises: NoSuchConfiguration, InternalError."""
    for each in of(bucket, kind):
        if each.id == id_:
            return each
    raise NoSuchConfiguration(BucketName=bucket.name)


def put(store: Store, bucket: Bucket, kind: Kind, new: Configuration, permit: Permit) -> None:
    """Add a configuration, or replace the one with the same id.

    `permit` raises an error unless the caller may have reports written. It receives the destination bucket and an
    example of each kind of object that the reports consist of.

    Raises: InvalidArgument, KeyTooLongError, TooManyConfigurations, S3NotImplemented, KeyUnavailable, NoSuchBucket,
    OperationAborted, and the errors of `permit`.
    """
    if new.destination is not None:
        _require_support(new.destination)
        _check_destination(store, bucket, kind, new, new.destination, permit)
        tasks.announce(store, tasks.REPORTS)
    _change(store, bucket, kind, new.id, new)


def delete(store: Store, bucket: Bucket, kind: Kind, id_: str) -> None:
    """Delete a configuration if it exists. Its reports stay. Raises: NoSuchBucket, OperationAborted."""
    _change(store, bucket, kind, id_, None)


def buckets_with_reports(store: Store) -> Iterator[Bucket]:
    """Yield the buckets that have inventory or analytics configurations, ordered by name."""
    names: set[str] = set()
    for kind in reports.SCHEDULED:
        names.update(iterate.names(partial(store.metadata.configured, kind), BUCKETS_PAGE))
    for name in sorted(names):
        with suppress(NoSuchBucket):
            yield store.metadata.bucket(name)


def scheduled(bucket: Bucket) -> list[tuple[Kind, Configuration]]:
    """Return the bucket's configurations that write reports. Raises: InternalError."""
    return [(kind, each) for kind in reports.SCHEDULED for each in of(bucket, kind) if each.destination is not None]


def request_run(store: Store, bucket: Bucket, kind: Kind, id_: str) -> status.Status:
    """Ask for a report now, even if its configuration is disabled. Raises: NoSuchConfiguration, InvalidRequest."""
    configuration = get(bucket, kind, id_)
    if configuration.destination is None:
        raise InvalidRequest(f"The {kind} configuration {id_} has no destination, so it produces no report.")
    tasks.announce(store, tasks.REPORTS)
    found = status.change(store, bucket, kind, configuration, lambda old: replace(old, requests=old.requests + 1))
    status.wake_runner(store)
    return found


def _require_support(destination: Destination) -> None:
    if destination.format == reports.PARQUET and not (find_spec("arro3") and find_spec("arro3.io")):
        raise S3NotImplemented(extras.report_to_client("Unlike CSV, Parquet", "parquet"))


def _check_destination(
    store: Store, source: Bucket, kind: Kind, new: Configuration, destination: Destination, permit: Permit
) -> None:
    bucket, now_ms = destinations.bucket_for(store, source, destination), store.now_ms()
    spec = choose_encryption(store, bucket, destinations.encryption_for(destination))
    described = None if spec is None else Encryption(spec.kind, "", spec.key_id)
    for key in destinations.Layout.of(source, new.id, destination).examples(kind, now_ms):
        check_key(key)
        require_exact(bucket, key)
        permit(
            bucket,
            Version(
                bucket=bucket.name, key=key, version_id="", sequence=0, is_current=True, is_delete_marker=False,
                owner_id=bucket.owner_id, modified_ms=now_ms, encryption=described,
            ),
        )  # fmt: skip
    if spec is not None:
        store.keys.make(spec)  # raises if the master key cannot be used


def _change(store: Store, bucket: Bucket, kind: Kind, id_: str, new: Configuration | None) -> None:
    """Replace or delete one configuration, without losing concurrent changes to the others."""
    for _ in range(ATTEMPTS_MAX):
        text = _document(bucket, kind, id_, new, store.date_ms())
        if text == bucket.documents.get(kind):
            return
        with suppress(ConditionalRequestConflict):
            store.metadata.put_document(bucket.name, kind, text, new_op_id(), bucket.generation)
            if kind in reports.SCHEDULED:
                status.wake_runner(store)
            return
        current = store.metadata.bucket(bucket.name)
        if current.id != bucket.id:  # the request was authorised for a bucket that has been deleted since
            raise NoSuchBucket(BucketName=bucket.name)
        bucket = current
    raise OperationAborted


def _document(bucket: Bucket, kind: Kind, id_: str, new: Configuration | None, date_ms: int) -> str | None:
    kept = {each.id: each for each in of(bucket, kind)}
    old = kept.pop(id_, None)
    if new is not None:
        has_schedule = kind in reports.SCHEDULED
        kept[id_] = replace(new, created_ms=date_ms if old is None else old.created_ms) if has_schedule else new
    text = reports.dump(kept.values())
    if len(kept) > CONFIGURATIONS_MAX or len(text.encode()) > DOCUMENT_MAX_BYTES:
        raise TooManyConfigurations(
            f"A bucket can have {CONFIGURATIONS_MAX} {kind} configurations, of {DOCUMENT_MAX_BYTES} bytes in all."
        )
    return text if kept else None
