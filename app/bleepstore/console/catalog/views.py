"""The pages of a namespace, and of a table or a view. They are read-only.

The parameter `path` is the key of a namespace or a pointer, without the catalogue's folder.
"""

from __future__ import annotations

from contextlib import closing
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple, cast
from urllib.parse import quote

import flask

from bleepstore.console import forms, gateway
from bleepstore.console.catalog import description
from bleepstore.console.catalog.warnings import lifecycle_warnings
from bleepstore.console.errors import Failure, attempt, reworded
from bleepstore.console.objects import listing, paths, reach
from bleepstore.console.objects.address import Address
from bleepstore.console.objects.reach import CATALOG
from bleepstore.console.pages import render
from bleepstore.core.objects import versions
from bleepstore.domain.types import ListQuery, Page, Version
from bleepstore.s3.routing.service_paths import ICEBERG_PREFIX
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.iceberg import files, memory, names, pointers
else:
    files = LazyModule("bleepstore.iceberg.files")
    memory = LazyModule("bleepstore.iceberg.memory")
    names = LazyModule("bleepstore.iceberg.names")
    pointers = LazyModule("bleepstore.iceberg.pointers")

bp = flask.Blueprint("catalog", __name__)

_DAMAGED: Final = "Its pointer or its metadata file is missing or damaged."


class Entry(NamedTuple):
    path: str
    name: str
    kind: str = "Namespace"
    committed_ms: int | None = None


@bp.get("/tables")
def namespace(bucket: str) -> str:
    path = forms.folder("path")
    if path:
        _require_levels(path)
    folder = CATALOG + path
    query = ListQuery(bucket, folder, "/", forms.exact("after"), listing.PAGE_ROWS)
    try:
        page = cast("Page[Version]", listing.run(query, partial(versions.list_current, whole=True)))
    except Failure as failure:
        # A visitor who may not list this namespace may have some below it.
        below = [each for each in reach.in_catalog(bucket) if each.startswith(folder)] if failure.status == 403 else []
        if not below:
            raise
        keys, objects, following = below, {}, None
    else:
        objects = {each.key: each for each in page.entries if each.key != folder}
        keys, following = [*page.common_prefixes, *objects], page.last if page.is_truncated else None
    return render(
        "catalog/namespace",
        bucket=bucket,
        path=path,
        entries=[each for key in keys if (each := _entry(folder, key, objects.get(key)))],
        following=following,
        name_of=_name_of,
        warnings=lifecycle_warnings(bucket, folder),
    )


@bp.get("/table")
def table(bucket: str) -> str:
    path = forms.exact("path").rstrip("/")
    *levels, name = _require_levels(path)
    with reworded({"does not exist": "This table or view does not exist."}):
        is_view = pointers.kind_of(Address(bucket, CATALOG + path).head().get("content-type", "")) is pointers.VIEW
    segments = (bucket, "namespaces", names.SEPARATOR.join(levels), "views" if is_view else "tables", name)
    skipped = forms.number("after") or 0
    found = attempt(_load, f"{ICEBERG_PREFIX}v1/" + "/".join(quote(each, safe="") for each in segments), skipped)
    shown = skipped + description.SNAPSHOTS_PAGE
    return render(
        "catalog/table",
        bucket=bucket,
        path=path,
        is_view=is_view,
        table=found,
        folder=None if isinstance(found, Failure) else names.key_in(bucket, found.location),
        following=None if isinstance(found, Failure) or shown >= found.snapshot_count else shown,
        rows_max=description.ROWS_MAX,
        name_of=_name_of,
        warnings=lifecycle_warnings(bucket, CATALOG + path),
    )


def _entry(folder: str, key: str, pointer: Version | None) -> Entry | None:
    """Return None for a key that the catalogue has not written."""
    levels, path = _levels(key.removeprefix(folder)), key.removeprefix(CATALOG)
    if levels is None or (pointer is not None and folder == CATALOG):
        return None
    if pointer is None:
        return Entry(path, ".".join(levels))
    kind = pointers.kind_of(dict(pointer.attributes.headers).get("Content-Type", ""))
    return Entry(path, levels[0], kind.title, pointer.modified_ms)


def _load(target: str, skipped_snapshots: int) -> description.Description:
    with reworded({"Internal Server Error": _DAMAGED}):
        response = gateway.s3("GET", target).content
    with closing(memory.Memory()) as held:
        held.hold(files.HELD, len(response))  # counted while it waits for the rest
        held.hold(files.HELD, files.HELD_BYTES_PER_BYTE * len(response))
        return memory.sized(len(response), description.describe, response, skipped_snapshots)


def _name_of(path: str) -> str | None:
    return names.name_in(paths.basename(path))


def _require_levels(path: str) -> list[str]:
    if (levels := _levels(path)) is None:
        raise Failure("This is not the path of a namespace, a table or a view.")
    return levels


def _levels(path: str) -> list[str] | None:
    return names.levels_in(path.removesuffix("/"))
