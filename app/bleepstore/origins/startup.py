"""Checks the configured origins before a server starts, and attaches those that have `attach_as`."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import closing, suppress
from importlib.util import find_spec
from typing import Final

from bleepstore import runtime
from bleepstore.config import Config, ConfigError
from bleepstore.config.minio.data_dir import why_no_origin
from bleepstore.config.paths.description import origin_location
from bleepstore.config.values.origins import Origin, folder_of
from bleepstore.core.buckets.crud import BucketSpec
from bleepstore.core.buckets.defaults import StartupOrigins
from bleepstore.core.buckets.origin_rules import attached_buckets
from bleepstore.core.buckets.policy import canned
from bleepstore.core.lookup import find_bucket
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.config.origins import Attachment, Copy, attachment_of
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import Bucket
from bleepstore.origins import commands, marks, status
from bleepstore.origins.access import origins_of
from bleepstore.origins.exclusions import exclusions
from bleepstore.origins.gateway import FOLDERS_MAX, Gateway, why_no_bucket
from bleepstore.origins.gateway_root import STATE, require_root
from bleepstore.origins.sources.base import OriginUnavailable, Source
from bleepstore.origins.sources.factory import source_for
from bleepstore.util import extras

RETRY_S: Final = 1.0

_PACKAGES: Final = {"aws": "botocore", "gcp": "google.cloud.storage", "azure": "azure.storage.blob"}


def check(config: Config, store: Store) -> Iterator[str]:
    """Check the configured origins, and yield warnings. Raises: ConfigError.

    If a bucket already uses an origin, the server starts even while that origin is unavailable.
    """
    attached = list(attached_buckets(store))
    in_use = {attachment.origin for _, attachment in attached}
    for origin in config.storage.origins:
        _check_client(origin, config)
        if origin.gateway and STATE.read(store.metadata).location == origin_location(origin):
            in_use.add(origin.name)
        if origin.writable:
            _check_never_copied(origin, attached)
        in_use |= {origin.name for each in in_use if each.startswith(f"{origin.name}/")}
        bucket = find_bucket(store.metadata, origin.attach_as) if origin.attach_as else None
        if bucket:
            _check_existing(origin, bucket)
        elif origin.attach_as and store.mode.refusal(Effect.CHANGE):
            yield (
                f"the bucket {origin.attach_as} is not attached, because the store is read-only. A bucket that follows "
                "an origin refuses writes even without server.read_only"
            )
        elif origin.path and origin.name not in in_use:
            _check_directory(origin)


def probe(config: Config) -> Iterator[str]:
    """Yield a warning for each origin that cannot be listed or written, and each folder that cannot be a bucket.

    This writes nothing, so it cannot tell whether a service permits writes.
    """
    for origin in config.storage.origins:
        try:
            source = source_for(origin, config, "")
            if origin.gateway:
                yield from _probe_folders(origin, source)
            else:
                with closing(source.pages()) as pages:
                    if not any(pages) and not origin.writable:
                        yield f"the origin {origin.name} is empty"
            if reason := _why_unwritable(origin):
                yield reason
        except S3Error as error:
            about = f"the origin {origin.name} cannot be read: "
            yield about + status.reason_of(error).removeprefix(about)


def probe_marks(store: Store) -> Iterator[str]:
    """Yield a warning for each writable origin that lacks the mark which this store has given it."""
    origins = origins_of(store)
    away = ""
    if (gateway := store.features.get(Gateway)) and gateway.settings.writable and STATE.read(store.metadata).location:
        try:
            require_root(store, origins.source(store, gateway.settings.name))
        except S3Error as error:
            away = f"{gateway.settings.name}/"
            yield f"the gateway would be away: {status.reason_of(error)}"
    for bucket, attachment in attached_buckets(store):
        if attachment.is_scanned and origins.settings_of(attachment.origin):
            try:
                if not (away and attachment.origin.startswith(away)):
                    marks.require_in_place(bucket, origins.source(store, attachment.origin))
            except S3Error as error:
                yield f"the bucket {bucket.name} would refuse writes: {status.reason_of(error)}"


def warn_if_unnamed(store: Store) -> None:
    """Log the origins that buckets need and the settings lack, as after a start without the usual flags."""
    with suppress(S3Error):  # the status says it too
        needed = {attachment.origin for _, attachment in attached_buckets(store)}
        for name in sorted({each.partition("/")[0] for each in needed if not origins_of(store).settings_of(each)}):
            reason = "its buckets are unavailable. Add --origin or --gateway, or name it in storage.origins"
            status.log.warning("origin.not_configured", extra={"origin": name, "reason": reason})


def attach_missing(config: Config, store: Store, owner_id: str) -> None:
    """Create the missing buckets. Raises: S3Error."""
    access = {each.name: each.access for each in config.server.default_buckets}
    for name, origin in store.features[StartupOrigins].items():
        if find_bucket(store.metadata, name) is None:
            policy = canned(access[name], name) if access.get(name) else None
            commands.attach(store, BucketSpec(name, owner_id, policy=policy), origin)


def attach_in_cluster(config: Config, store: Store, owner_id: str) -> None:
    """Attach the configured buckets once the cluster can store them."""
    logged = ""
    while not (store.mode.refusal(Effect.CHANGE) or store.mode.is_retired):
        try:
            attach_missing(config, store, owner_id)
            return
        except S3Error as error:
            reason = status.reason_of(error)
        if reason != logged:
            logged = reason
            status.log.warning("origin.attach_waits", extra={"reason": reason})
        runtime.sleep(RETRY_S)


def _probe_folders(root: Origin, source: Source) -> Iterator[str]:
    excluded, buckets = exclusions(root.exclude), 0
    for entry in sorted(source.writer("").folders(FOLDERS_MAX)):
        if excluded.matched(f"{entry.key}/"):
            continue
        if reason := why_no_bucket(entry, buckets):
            yield f"the folder {entry.key!r} of the origin {root.name} cannot be a bucket: {reason}"
            continue
        buckets += 1
        if reason := _why_unwritable(folder_of(root, entry.key)):
            yield reason


def _why_unwritable(origin: Origin) -> str:
    if origin.writable and origin.path and not os.access(origin.path, os.W_OK | os.X_OK, effective_ids=True):
        return f"the origin {origin.name} is writable, but user {os.geteuid()} cannot write to {origin.path}"
    return ""


def _check_client(origin: Origin, config: Config) -> None:
    needs_no_sdk = origin.path or origin.aws.access_key_id or (origin.backend == "aws" and origin.anonymous)
    if not (needs_no_sdk or _is_installed(_PACKAGES[origin.backend])):
        why = "without aws.access_key_id or anonymous, " if origin.backend == "aws" else ""
        raise ConfigError(extras.needs(f"{why}the origin {origin.name}", origin.backend))
    try:
        source_for(origin, config, "")
    except OriginUnavailable as error:
        raise ConfigError(f"storage.origins: {origin.name}: {error.reason}") from None


def _is_installed(package: str) -> bool:
    with suppress(ImportError):  # even its parent is missing
        return find_spec(package) is not None
    return False


def _check_existing(origin: Origin, bucket: Bucket) -> None:
    known = attachment_of(bucket)
    if known is None or known.origin != origin.name:
        detail = f"with the origin {known.origin}" if known else "in this store"
        raise ConfigError(
            f"the bucket {bucket.name} already exists {detail}, so the origin {origin.name} cannot be attached under "
            "that name. Choose another name for the bucket"
        )


def _check_never_copied(origin: Origin, attached: list[tuple[Bucket, Attachment]]) -> None:
    for bucket, attachment in attached:
        if (
            attachment.origin.partition("/")[0] == origin.name
            and attachment.is_scanned
            and attachment.copy is not Copy.NEVER
        ):
            raise ConfigError(
                f"the origin {origin.name} cannot be writable, because the bucket {bucket.name} copies its objects. "
                f"First run `bleepstore admin origin attach {bucket.name} {attachment.origin} --copy never`"
            )


def _check_directory(origin: Origin) -> None:
    try:
        os.scandir(origin.path).close()
    except OSError as error:
        if origin.attach_as or origin.gateway:
            raise ConfigError(
                f"the origin {origin.name} cannot be read by user {os.geteuid()}: {origin.path}: {error.strerror}"
            ) from None
    else:
        if unwritable := _why_unwritable(origin):
            raise ConfigError(unwritable)
    if reason := why_no_origin(origin.path, is_gateway=origin.gateway):
        raise ConfigError(f"the origin {origin.name} cannot be served: {reason}")
