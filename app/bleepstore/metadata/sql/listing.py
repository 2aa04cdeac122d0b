"""Listings in the SQL engines: chooses the statement for a query (listing_statements.py) and builds the page."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from itertools import compress, islice, repeat
from typing import Any, Final, NamedTuple

from bleepstore.domain.names import KEY_MAX_BYTES, creation_of_upload, has_version_time
from bleepstore.domain.types import ListedVersion, ListQuery, Page, Upload, UploadQuery, Version, VersionQuery
from bleepstore.metadata.features.sums import LISTED_ROWS_MAX, FolderSum, add_up
from bleepstore.metadata.sql import listing_statements, rows
from bleepstore.metadata.sql.mutation import Params, Read
from bleepstore.metadata.sql.rows import UPLOAD_COLUMNS, VERSION_COLUMNS
from bleepstore.metadata.sql.version_ids import NEXT_NEWER

Row = Sequence[Any]
Columns = list[list[Any]]  # of a page; the first has the keys

LONG_ARRAY_CHARS: Final = 1_000
SUM_STEPS_MAX: Final = 2_000  # a folder takes two steps, and one more for each level
_LAST_CHARACTER: Final = "\U0010ffff"
# A string that sorts after every possible key. It repeats the highest code point and is longer than any key.
AFTER_ALL_KEYS: Final = _LAST_CHARACTER * (KEY_MAX_BYTES // 4 + 1)

_VERSION_ROW: Final = tuple(VERSION_COLUMNS.split(", "))
_FLAT_CURRENT: Final = listing_statements.flat_current(_VERSION_ROW)
_FLAT_SHOWN: Final = listing_statements.flat_current(listing_statements.WITH_OWNER)
_FLAT_SHOWN_BARE: Final = listing_statements.flat_current(listing_statements.CURRENT_SHOWN)
_WALK_CURRENT: Final = listing_statements.walk_current(_VERSION_ROW)
_WALK_SHOWN: Final = listing_statements.walk_current(listing_statements.WITH_OWNER)
_WALK_SHOWN_BARE: Final = listing_statements.walk_current(listing_statements.CURRENT_SHOWN)
_FLAT_VERSIONS: Final = listing_statements.flat_versions(_VERSION_ROW)
_FLAT_VERSIONS_SHOWN: Final = listing_statements.flat_versions(listing_statements.VERSION_SHOWN)
_WALK_VERSIONS: Final = listing_statements.walk_versions(_VERSION_ROW)
_WALK_VERSIONS_SHOWN: Final = listing_statements.walk_versions(listing_statements.VERSION_SHOWN)
_WALK_UPLOADS: Final = listing_statements.walk_uploads(tuple(UPLOAD_COLUMNS.split(", ")))

# Decodes the compact values in the listing index. `schema.LISTED_CHECKSUM` maps to a checksum's algorithm and type, and
# a NULL in `schema.LISTED_CLASS` means the default storage class.
_CHECKSUM_KINDS: Final[dict[int | str | None, Sequence[str | None]]] = {
    None: (None, None),
    0: ("CRC64NVME", "FULL_OBJECT"),
    1: ("CRC32", "FULL_OBJECT"),
}
_DEFAULT_CLASS: Final = "STANDARD"

_decoder: Final = json.JSONDecoder()


def _decode(array: str) -> list[Any]:
    """Parse a JSON array that SQLite returned.

    This avoids json.loads, which would spend time looking for whitespace before and after the array. Most columns
    have the same value in all rows of a page, and a long one of those is recognised without parsing each item.
    """
    if len(array) > LONG_ARRAY_CHARS:
        first, end = _decoder.raw_decode(array, 1)
        count, rest = divmod(len(array) - 1, end)
        if not rest and array.endswith(f",{array[1:end]}" * (count - 1) + "]"):
            return [first] * count
    found: list[Any] = _decoder.raw_decode(array)[0]
    return found


class CurrentRow(NamedTuple):
    """One object in a listing, with only the fields that the listing shows (the `Listed` protocol).

    It is much cheaper to create than a full `Version`.
    """

    key: str
    modified_ms: int
    size_bytes: int
    etag: str
    checksum_algorithm: str | None
    checksum_type: str | None
    storage_class: str
    owner_id: str


# Equivalent to CurrentRow._make, but skips the check of the number of columns.
_CURRENT_ROW: Final[Callable[[Row], CurrentRow]] = partial(tuple.__new__, CurrentRow)


class VersionRow(NamedTuple):
    """One version in a listing, with only the fields that the listing shows (the `ListedVersion` protocol)."""

    key: str
    modified_ms: int
    size_bytes: int
    etag: str
    checksum_algorithm: str | None
    checksum_type: str | None
    storage_class: str
    owner_id: str
    version_id: str
    is_current: bool
    is_delete_marker: bool


def successor(prefix: str) -> str | None:
    """Return the first string that sorts after every string beginning with `prefix`, or None if there is none.

    The function increments a code point rather than a byte, so that the result is valid Unicode. Object keys are sorted
    by their UTF-8 bytes (invariant I6 in DESIGN.md), and code points sort in that same order.
    """
    stem = prefix.rstrip(_LAST_CHARACTER)
    if not stem:
        return None
    following = ord(stem[-1]) + 1
    if following == 0xD800:
        following = 0xE000  # skip the surrogates, which are not characters
    return stem[:-1] + chr(following)


def list_current(read: Read, bucket_id: int, query: ListQuery) -> Page[Version]:
    return _current(read, bucket_id, query, _FLAT_CURRENT, _WALK_CURRENT, partial(_full_versions, query.bucket))


def list_current_briefly(read: Read, bucket_id: int, query: ListQuery) -> Page[CurrentRow]:
    flat = _FLAT_SHOWN if query.with_owners else _FLAT_SHOWN_BARE
    walk = _WALK_SHOWN if query.with_owners else _WALK_SHOWN_BARE
    return _current(read, bucket_id, query, flat, walk, _current_rows)


def list_versions(read: Read, bucket_id: int, query: VersionQuery) -> Page[Version]:
    return _versions(read, bucket_id, query, _FLAT_VERSIONS, _WALK_VERSIONS, partial(_full_versions, query.bucket))


def list_versions_briefly(read: Read, bucket_id: int, query: VersionQuery) -> Page[VersionRow]:
    return _versions(read, bucket_id, query, _FLAT_VERSIONS_SHOWN, _WALK_VERSIONS_SHOWN, _version_rows)


def list_uploads(read: Read, bucket_id: int, query: UploadQuery) -> Page[Upload]:
    if query.limit < 1:
        return Page(())
    params = _params(bucket_id, query)
    seed = None
    if query.after_upload_id is not None and _is_inside(query):
        created = read(
            listing_statements.CREATION_OF, {"bucket_id": bucket_id, "key": query.after, "id": query.after_upload_id}
        )
        seed = created[0][0] if created else creation_of_upload(query.after_upload_id)
        if seed is None:
            params["start"] = query.after
    params |= {
        "seed_cut": None if seed is None else 0,
        "seed_key": query.after,
        "seed_ms": seed,
        "seed_id": query.after_upload_id,
    }
    found = read(_WALK_UPLOADS, params)
    return _page(found[0], query.limit, partial(_uploads, query.bucket), lambda row: row.upload_id)


def sum_objects(read: Read, bucket_id: int, query: ListQuery, depth: int) -> Page[FolderSum]:
    params = _params(bucket_id, query) | {"rows": query.limit, "depth": depth, "steps": SUM_STEPS_MAX + depth}
    folders, sums, (is_truncated, last) = map(json.loads, read(listing_statements.SUM_OBJECTS, params)[0])
    found = tuple(FolderSum(folder, *each) for folder, each in zip(folders, sums, strict=True))
    return Page(found, (), bool(is_truncated), last)


def sum_old_versions(read: Read, bucket_id: int, query: VersionQuery, depth: int) -> Page[FolderSum]:
    limit = min(query.limit, 4 * LISTED_ROWS_MAX)  # these rows are far cheaper than a listing's
    params = _version_params(read, bucket_id, query) | {"limit": limit}
    keys, sizes, are_markers, ids = map(_decode, read(listing_statements.OLD_VERSIONS, params)[0][1:])
    found = add_up(query.prefix, depth, zip(keys, sizes, are_markers, strict=True))
    return Page(found, (), len(keys) == limit, keys[-1], ids[-1]) if keys else Page(())


def _current[T](
    read: Read, bucket_id: int, query: ListQuery, flat: str, walk: str, make: Callable[[Columns], Iterable[T]]
) -> Page[T]:
    """Read one page of a listing of current objects.

    The parameters `walk` and `flat` are SQL statements: `walk` is used if the query has a delimiter, and `flat`
    otherwise. The statement fetches one extra item (an object or a common prefix) beyond the query's limit. If that
    item exists, the page is truncated.
    """
    if query.limit < 1:
        return Page(())
    found = read(walk if query.delimiter else flat, _params(bucket_id, query))
    common, *arrays = found[0]
    prefixes: list[str] = [] if common is None else _decode(common)
    if not prefixes and arrays[0] == "[]":  # file systems on S3 ask about many folders that do not exist
        return Page(())
    columns = [_decode(array) for array in arrays]
    keys: list[str] = columns[0]
    is_truncated = len(keys) + len(prefixes) > query.limit
    if is_truncated:
        # Both lists are sorted, so the extra item is the greater of their two last items.
        surplus = prefixes if prefixes and (not keys or prefixes[-1] > keys[-1]) else keys
        surplus.pop()
    # The other columns may be one item longer than `keys`. That is harmless, because `make` stops at the last key.
    return Page(tuple(make(columns)), tuple(prefixes), is_truncated, max((*keys[-1:], *prefixes[-1:]), default=""))


def _current_rows(columns: Columns) -> Iterable[CurrentRow]:
    """Convert the result of an object listing query, which has one list per column, into one `CurrentRow` per object.

    The columns are those of `CURRENT_SHOWN` or `WITH_OWNER` in listing_statements.py.
    """
    keys, modified, sizes, etags, checksums, classes, *owners = columns
    algorithms, types = _checksums(checksums)
    shown = (class_ or _DEFAULT_CLASS for class_ in classes) if any(classes) else repeat(_DEFAULT_CLASS)
    owner_ids = owners[0] if owners else repeat("")
    return map(_CURRENT_ROW, zip(keys, modified, sizes, etags, algorithms, types, shown, owner_ids, strict=False))


def _checksums(encoded: list[int | str | None]) -> tuple[Iterable[str | None], Iterable[str | None]]:
    """Decode the checksum column of a listing into two columns: each entry's algorithm and its checksum type.

    The database index packs both into one value to save space. On most pages, all entries have the same algorithm and
    type, so that case is optimised.
    """
    kinds = {each: _CHECKSUM_KINDS.get(each) or str(each).split(" ") for each in set(encoded)}
    if len(kinds) == 1:
        algorithm, type_ = kinds[encoded[0]]
        return repeat(algorithm), repeat(type_)
    return [kinds[each][0] for each in encoded], [kinds[each][1] for each in encoded]


def _versions[V: ListedVersion](
    read: Read, bucket_id: int, query: VersionQuery, flat: str, walk: str, make: Callable[[Columns], Iterable[V]]
) -> Page[V]:
    if query.limit < 1:
        return Page(())
    params = _version_params(read, bucket_id, query)
    found = read(walk if query.delimiter or params["seed_cut"] is not None else flat, params)
    return _page(found[0], query.limit, make, lambda row: row.version_id)


def _version_params(read: Read, bucket_id: int, query: VersionQuery) -> dict[str, Any]:
    params = _params(bucket_id, query)
    seed = None
    if query.after_version_id is not None and _is_inside(query):
        seed = _resume_sequence(read, bucket_id, query.after, query.after_version_id)
        if seed is None:
            params["start"] = query.after
    return params | {"seed_cut": None if seed is None else 0, "seed_key": query.after, "seed_sequence": seed}


def _resume_sequence(read: Read, bucket_id: int, key: str, version_id: str) -> int | None:
    """Return where to resume listing the versions of `key`, when the previous page ended with version `version_id`.

    The result is a sequence number, and the new page lists the key's versions with lower (older) numbers. None means
    that the page starts with the key's newest version.

    If version `version_id` has since been deleted, its position is derived from the timestamp in the id. If the id has
    no timestamp, the result is None, because repeating versions is safer than skipping any.
    """
    named: Params = {"bucket_id": bucket_id, "key": key, "id": version_id}
    found = read(listing_statements.SEQUENCE_OF, named)
    if not found and has_version_time(version_id):
        found = read(NEXT_NEWER, named)
    return found[0][0] if found else None


def _full_versions(bucket: str, columns: Columns) -> Iterable[Version]:
    return map(rows.version, repeat(bucket), columns[0], zip(*columns[1:], strict=True))


def _version_rows(columns: Columns) -> Iterable[VersionRow]:
    *shown, is_current, is_marker = columns
    return map(VersionRow._make, zip(*shown, map(bool, is_current), map(bool, is_marker), strict=True))


def _uploads(bucket: str, columns: Columns) -> Iterable[Upload]:
    return map(rows.upload, repeat(bucket), zip(*columns[1:], strict=True))


def _params(bucket_id: int, query: ListQuery | VersionQuery | UploadQuery) -> dict[str, Any]:
    return {
        "bucket_id": bucket_id,
        "prefix_bytes": len(query.prefix.encode()),
        "delimiter_bytes": len(query.delimiter.encode()),
        "delimiter": query.delimiter or None,
        "start": _start(query),
        "end": successor(query.prefix) or AFTER_ALL_KEYS,
        "past": successor(query.delimiter) or query.delimiter + AFTER_ALL_KEYS,
        "nul": "\0",
        "limit": query.limit + 1,
    }


def _start(query: ListQuery | VersionQuery | UploadQuery) -> str:
    """Return the inclusive lower bound of the object keys on the requested page."""
    if query.after < query.prefix:
        return query.prefix
    if _is_common_prefix(query):
        stem = query.after[: -len(query.delimiter)]
        return stem + (successor(query.delimiter) or query.delimiter + AFTER_ALL_KEYS)
    return query.after + "\0" if query.after else ""


def _is_common_prefix(query: ListQuery | VersionQuery | UploadQuery) -> bool:
    if not query.delimiter or not query.after.startswith(query.prefix):
        return False
    at = query.after.find(query.delimiter, len(query.prefix))
    return at >= 0 and at + len(query.delimiter) == len(query.after)


def _is_inside(query: VersionQuery | UploadQuery) -> bool:
    """Return whether `query.after` is an object key under the query's prefix, rather than a common prefix.

    If so, the previous page may have ended partway through that key's versions or uploads, and the new page must begin
    with any that remain.
    """
    return query.after.startswith(query.prefix) and not _is_common_prefix(query)


def _page[T](
    found: Sequence[Any], limit: int, make: Callable[[Columns], Iterable[T]], id_of: Callable[[T], str]
) -> Page[T]:
    """Build a page from the result of a listing statement, which is one JSON array for each column.

    The statement fetches one item more than `limit`. If that extra item exists, it is left out and the page is marked
    as truncated.
    """
    is_common: list[int] | None = None if found[0] is None else _decode(found[0])
    columns = [_decode(array) for array in found[1:]]
    shown: list[str] = columns[0]
    prefixes: tuple[str, ...] = ()
    ends_on_entry = True
    if is_common is not None and any(is_common):
        prefixes = tuple(compress(shown, is_common[:limit]))
        is_entry = [not each for each in is_common[:limit]]
        columns, ends_on_entry = [list(compress(column, is_entry)) for column in columns], is_entry[-1]
    entries = tuple(islice(make(columns), limit))
    last = shown[min(limit, len(shown)) - 1] if shown else ""
    last_id = id_of(entries[-1]) if entries and ends_on_entry else None
    return Page(entries, prefixes, len(shown) > limit, last, last_id)
