"""Finds a dropped table, and gives it its name again. Jobs of `history` bring back the files that a purge has deleted."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from itertools import islice, pairwise
from typing import Final, Literal, NamedTuple

from bleepstore.core import iterate
from bleepstore.core.trash.settings import find_trash
from bleepstore.domain.errors import NoSuchBucket
from bleepstore.domain.names import shown
from bleepstore.domain.trash import Kept
from bleepstore.domain.types import Version, VersionQuery
from bleepstore.iceberg import files, locations, names, namespaces, pointers
from bleepstore.iceberg.catalog import URI_SHOWN_CHARS, Catalog
from bleepstore.iceberg.errors import AlreadyExistsException, BadRequestException, NoSuchTableException
from bleepstore.iceberg.names import Name
from bleepstore.iceberg.objects import Objects
from bleepstore.iceberg.pointers import TABLE, Pointer
from bleepstore.runtime import paced
from bleepstore.s3.access import authorize

CHOICES_MAX: Final = 20  # that an error names
_METADATA_FILE: Final = re.compile(r"(?:.*/)?v?([0-9]{1,9})[-.][^/]*metadata\.json(?:\.gz)?", re.DOTALL)

type Source = Literal["files", "trash", "versions"]


class Dropped(NamedTuple):
    pointer: Pointer
    source: Source = "files"
    dropped_ms: int | None = None  # unknown if only the files are left


def find(objects: Objects, name: Name, chosen: str | None) -> Dropped:
    """Return the table that last had a name, or else the one whose location or metadata file is `chosen`.

    Raises: AlreadyExistsException, NoSuchTableException; BadRequestException if the files leave a choice.
    """
    if pointers.find(objects, name) is not None:
        raise AlreadyExistsException(f"{name} exists. To bring back an earlier table of that name, rename it first.")
    key = None if chosen is None else names.key_in(objects.bucket, chosen)
    if chosen is not None and key is None:
        raise BadRequestException(f"The location or metadata file must be below s3://{objects.bucket}/.")
    if key is not None and key.endswith((".metadata.json", ".metadata.json.gz")):
        return _of_file(objects, name, key)
    for found in _lost_pointers(objects, name):
        own = names.key_in(found.pointer.bucket, found.pointer.location)
        if key in (None, own) and _is_unused(objects, name, locations.places_of(found.pointer)):
            _require_last(objects, name, found.pointer)
            return found
    default = re.compile(f"{re.escape(names.path_of((*name.namespace, name.name)))}-[0-9a-f]{{12}}/")
    pages = objects.pages(f"{names.path_of((*name.namespace, name.name))}-", ("delimiter", "/"))
    folders = [f"{key}/"] if key else [each for page in pages for each in page.folders() if default.fullmatch(each)]
    newest = [file for each in folders if _is_unused(objects, name, [each]) for file in _newest_files(objects, each)]
    if not newest and key is not None:
        raise NoSuchTableException(
            f"{shown(key, URI_SHOWN_CHARS)} has no metadata files, or an existing table uses it."
        )
    if not newest:
        raise NoSuchTableException(
            f"No dropped table {name} is in the bucket's files, its trash or its versions. If the table was renamed or "
            "had a location of its own, give that location."
        )
    if len(newest) > 1:
        choices = "".join(f"\n  s3://{objects.bucket}/{shown(each, URI_SHOWN_CHARS)}" for each in newest[:CHOICES_MAX])
        raise BadRequestException(f"{len(newest)} metadata files may be the last one of {name}. Choose one:{choices}")
    return _of_file(objects, name, newest[0])


def losses(objects: Objects, found: Dropped) -> list[Source]:
    """Return what holds the files that the location has lost since the drop, and still lacks."""
    metadata, bucket, since_ms = objects.store.metadata, objects.bucket, found.dropped_ms
    if since_ms is None:
        return []
    folder = prefix_of(found)

    def is_missing(key: str) -> bool:
        version = metadata.look_up(bucket, key).version
        return version is None or version.is_delete_marker

    entries, rows = _entries(objects, folder), paced(iterate.versions_of(metadata, bucket, folder))
    has_lost: dict[Source, bool] = {
        "trash": any(each.removed_ms >= since_ms and is_missing(each.row.key) for each in entries),
        "versions": any(each.is_current and each.is_delete_marker and each.modified_ms >= since_ms for each in rows),
    }
    return [source for source, has in has_lost.items() if has]


def prefix_of(found: Dropped) -> str:
    """Return the folder that has a table's files."""
    return locations.places_of(found.pointer)[0]


def publish(objects: Objects, name: Name, found: Dropped) -> list[str]:
    """Write the pointer, and return warnings. A missing namespace is created, without properties."""
    pointer = found.pointer
    with suppress(AlreadyExistsException):
        objects.require_replaceable(name.key)
        namespaces.create(objects, name.namespace, {})
    uri = f"s3://{objects.bucket}/{names.key_in(pointer.bucket, pointer.file)}"
    catalog = Catalog(objects, pointer.kind, objects.store.now_ms())
    table = catalog.register(name, uri, overwrite=False, former=pointer).file.metadata(pointer.kind)
    current = (each for each in table.get("snapshots", ()) if each["snapshot-id"] == table.get("current-snapshot-id"))
    summary = next((each.get("summary") for each in current), None)
    total = str(summary.get("total-data-files")) if isinstance(summary, dict) else ""
    if not (total.isascii() and total.isdigit() and len(total) < 10):
        return []
    folder = prefix_of(found)
    keys = (each.key for page in objects.pages(folder) for each in page.items())
    count = sum(1 for _ in islice((each for each in keys if not each.startswith(f"{folder}metadata/")), int(total)))
    return [f"The table has {int(total):,} data files, but only {count:,} are in its location."] * (count < int(total))


def _lost_pointers(objects: Objects, name: Name) -> Iterator[Dropped]:
    """Yield the pointers that were current when the key was deleted, the last one first."""
    store, request = objects.store, objects.as_request()
    rows = iterate.entries(partial(iterate.page_of_key, store.metadata), VersionQuery(objects.bucket, name.key))
    lost: list[tuple[int, Source, Version]] = [
        (newer.modified_ms, "versions", row) for newer, row in pairwise(paced(rows)) if newer.is_delete_marker
    ]
    lost += (
        (each.removed_ms, "trash", each.as_it_was())
        for each in _entries(objects, name.key, is_key=True)
        if each.entry.cause != "PutObject"  # a commit
    )
    for dropped_ms, source, row in sorted(lost, key=lambda each: each[0], reverse=True):
        if row.is_delete_marker:
            continue
        authorize.require(request, "s3:GetObject" if source == "trash" else "s3:GetObjectVersion", name.key, row)
        version = store.metadata.look_up(row.bucket, row.key, row.version_id, inline=True).version
        pointer = version and locations.read(store, version)
        if pointer and locations.places_of(pointer):
            yield Dropped(pointer, source, dropped_ms)


def _entries(objects: Objects, prefix: str, *, is_key: bool = False) -> Iterator[Kept]:
    """Yield the objects that this bucket has lost to its trash, without those of an earlier bucket of its name."""
    metadata, bucket = objects.store.metadata, objects.as_request().bucket
    if trash := find_trash(metadata, bucket.name):
        page = partial(iterate.page_of_key, metadata) if is_key else metadata.list_versions
        with suppress(NoSuchBucket):  # its last entry has just expired
            for kept in map(Kept.of, paced(iterate.entries(page, VersionQuery(trash.name, prefix)))):
                entry = kept.entry
                if entry.bucket_created_ms == bucket.created_ms and entry.was_current and not entry.is_delete_marker:
                    yield kept


def _require_last(objects: Objects, name: Name, pointer: Pointer) -> None:
    """Refuse the pointer that a rename has left behind, if the table has had commits under its next name."""
    folder, own = locations.managed_folder(name, pointer), _METADATA_FILE.fullmatch(pointer.file)
    for newest in _newest_files(objects, folder)[:1] if folder and own else ():
        if own and (later := _METADATA_FILE.fullmatch(newest)) and int(later[1]) > int(own[1]):
            raise BadRequestException(
                f"The table has been changed since it lost the name {name}. If it was renamed, give its last name. "
                f"Or choose a metadata file:\n  {pointer.file}\n  s3://{objects.bucket}/{newest}"
            )


def _is_unused(objects: Objects, name: Name, folders: list[str]) -> bool:
    """A renamed table has lost its pointer too, but lives on under another name."""
    return not any(locations.is_shared(objects.store, objects.bucket, each, name.key) for each in folders[-1:])


def _newest_files(objects: Objects, folder: str) -> list[str]:
    """Return the metadata files with the highest number. A commit that has lost a race may have left a second one."""
    highest, found = -1, list[str]()
    for page in objects.pages(f"{folder}metadata/"):
        for match in filter(None, (_METADATA_FILE.fullmatch(each.key) for each in page.items())):
            if int(match[1]) > highest:
                highest, found = int(match[1]), []
            if int(match[1]) == highest:
                found.append(match[0])
    return found


def _of_file(objects: Objects, name: Name, key: str) -> Dropped:
    file, bucket = files.read(objects, key), objects.bucket
    if file is None:
        raise NoSuchTableException(f"The metadata file {shown(key, URI_SHOWN_CHARS)} does not exist.")
    table = file.metadata(TABLE)
    location = table["location"].rstrip("/")
    default = name.default_location(bucket, table.get("table-uuid", ""))
    # A renamed table is in the folder of its first name. Only those who may write there can have put the file there.
    is_renamed = f"s3://{bucket}/{key}".startswith(f"{location}/metadata/") and location.endswith(
        default[default.rindex("-") :]
    )
    is_managed = location == default or (
        is_renamed and names.could_be_default(name.namespace, names.key_in(bucket, location) or "")
    )
    return Dropped(Pointer(f"s3://{bucket}/{key}", 0, location, bucket, is_managed, TABLE))
