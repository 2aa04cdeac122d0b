"""Inspects MinIO's drive before the server takes it over, and finds out whether MinIO has changed it."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import suppress
from hashlib import sha256
from typing import Final, NamedTuple

from bleepstore.config import Config
from bleepstore.config.minio.data_dir import MINIO_DIRECTORY
from bleepstore.config.minio.restrictions import ROOT_ACCESS, Unsupported, objection, variables_of
from bleepstore.migration.minio.volume import buckets, identities, server_settings, xl_meta
from bleepstore.migration.minio.volume.catalog import Catalog
from bleepstore.migration.minio.volume.drives import Drives, Visit, read_file
from bleepstore.migration.minio.volume.obstacles import UNKNOWN_FORMATS, Obstacle

BLOCK_BYTES: Final = 4_096  # of a file system
VERSION_BYTES: Final = 2_048  # for a version's rows in the metadata and the journal


class Survey(NamedTuple):
    buckets: list[str]
    versions: int
    needed_bytes: int


class Fingerprint(NamedTuple):
    digest: str  # changes with any object, identity or setting
    stored_bytes: int


def survey(catalog: Catalog, config: Config) -> Survey:
    """Report everything that stands against a take-over and shows without reading objects. Raises: Obstacle."""
    report, names, versions, needed_bytes = catalog.report, catalog.buckets(), 0, 0
    for each in _unsupported(catalog, config):
        if reason := objection(each, catalog.skipped, config):
            report.fail(each.name, reason)
    if "identities" not in catalog.skipped:
        try:
            identities.read(catalog)
        except Obstacle as error:
            report.fail("identities", f"{error}; --skip identities leaves them all out")
    catalog.report_other_folders()
    for name in names:
        _check_settings(catalog, name)
        for version in catalog.walk(name):
            is_inline = version.size_bytes <= config.storage.inline_max_bytes
            # SQLite's pages are not full, and encryption adds a little to a file.
            overhead_bytes = version.size_bytes // 4 if is_inline else BLOCK_BYTES + version.size_bytes // 1_000
            versions, needed_bytes = versions + 1, needed_bytes + VERSION_BYTES + version.size_bytes + overhead_bytes
            report.listed += 1
            report.show_progress()
    return Survey(names, versions, needed_bytes)


def fingerprint(drives: Drives, *, measures: bool = False) -> Fingerprint:
    """Walk a single drive without parsing its versions. Only `measures` counts its bytes. Raises: Obstacle."""
    total = stored_bytes = 0

    def count(entry: os.DirEntry[str]) -> None:
        nonlocal stored_bytes
        with suppress(OSError):
            stored_bytes += entry.stat(follow_symlinks=False).st_size

    for path in _paths(drives, count if measures else lambda _: None):
        try:
            described = read_file(f"{drives.roots[0]}/{path}/{xl_meta.NAME}", xl_meta.description)
        except Obstacle as error:
            described = error.kind.encode()
        total += int.from_bytes(sha256(os.fsencode(path) + b"\0" + described).digest())  # a sum needs no order
    return Fingerprint(sha256(f"{drives.id} {total}".encode()).hexdigest(), stored_bytes)


def _paths(drives: Drives, visit: Visit) -> Iterator[str]:
    names = drives.folders()
    own = [server_settings.CONFIG, *(folder for folder, _ in identities.FOLDERS.values())]
    own += map(buckets.key_of_settings, names)
    for top in (*names, *(f"{MINIO_DIRECTORY}/{each}" for each in own)):
        yield from drives.walk(top, lambda *_: None, visit)  # `survey` reports those


def _unsupported(catalog: Catalog, config: Config) -> list[Unsupported]:
    found = variables_of(config)
    try:
        stored = server_settings.stored(catalog)
    except Obstacle as error:
        return [*found, Unsupported(f"{MINIO_DIRECTORY}/{server_settings.CONFIG}", "config", error.message)]
    is_root_allowed = "MINIO_API_ROOT_ACCESS" in config.ignored_variables  # a variable wins in MinIO too
    return found + [each for each in stored if not (each.kind == ROOT_ACCESS and is_root_allowed)]


def _check_settings(catalog: Catalog, bucket: str) -> None:
    try:
        documents = catalog.settings(bucket).documents
    except Obstacle as error:
        advice = f"; --skip {error.kind} leaves out the whole bucket" if error.kind == UNKNOWN_FORMATS else ""
        catalog.report.fail(f"bucket {bucket}", error.message + advice)
        return
    if "replication" not in documents:
        return
    # Lifecycle rules could delete what has not been replicated (I17).
    kinds = [each for each in ("replication", "lifecycle") if each in documents]
    if not set(kinds) <= set(catalog.skipped):
        reason = f"its replication needs MinIO's remote targets; --skip {','.join(kinds)} leaves out those rules"
        catalog.report.fail(f"bucket {bucket}", reason)
