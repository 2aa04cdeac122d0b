"""Finds where tables keep their files. This reads pointers without a caller's rights, to warn, refuse or spare."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from typing import Final, NamedTuple, Self

from bleepstore import runtime
from bleepstore.config import Config
from bleepstore.core import iterate
from bleepstore.core.objects.read import chunks, open_content
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import ListQuery, Version
from bleepstore.iceberg import names, pointers
from bleepstore.iceberg.errors import BadRequestException
from bleepstore.iceberg.names import Name
from bleepstore.iceberg.objects import PAGE_MAX
from bleepstore.iceberg.pointers import POINTER_MAX_BYTES, Pointer
from bleepstore.util.sized_cache import SizedCache

CACHE_MAX_BYTES: Final = 8 << 20


class Listed(NamedTuple):
    """A key that has the form of a pointer's."""

    name: Name
    row: Version


class Locations:
    """There is one in each process. It keeps the pointers that it has read, with their ETags."""

    def __init__(self) -> None:
        self._pointers = SizedCache[tuple[str, str], Pointer](CACHE_MAX_BYTES)

    @classmethod
    def from_config(cls, _: Config) -> Self:
        return cls()

    def pointer_at(self, store: Store, row: Version) -> Pointer | None:
        """Return the pointer that a listed key has now, or None if it has none or a damaged one. Raises: S3Error."""
        found = self._pointers.get((row.bucket, row.key))
        if found is None or found.etag != row.etag:
            version = store.metadata.look_up(row.bucket, row.key, inline=True).version
            if found := version and read(store, version):
                self._pointers.put((row.bucket, row.key), found, 1_024 + 2 * row.size_bytes)
        return found

    def managed(self, store: Store, bucket: str, namespace: str) -> tuple[str, ...]:
        """See `TableLocations`. In doubt, more is spared.

        A listing can miss a pointer that is being renamed, so the keys are listed twice.
        """
        found = set[str]()
        for _ in range(2):
            for name, row in listed(store, bucket, names.ROOT + namespace, "/"):
                try:
                    pointer = self.pointer_at(store, row)
                except S3Error:
                    return (namespace,)
                found.add(f"{row.key.removeprefix(names.ROOT)}-" if pointer is None else managed_folder(name, pointer))
        return tuple(found - {""})


def listed(store: Store, bucket: str, prefix: str = names.ROOT, delimiter: str = "") -> Iterator[Listed]:
    rows = iterate.entries(store.metadata.list_current, ListQuery(bucket, prefix, delimiter, limit=PAGE_MAX))
    for row in runtime.paced(rows):
        *namespace, name = names.levels_in(row.key.removeprefix(names.ROOT)) or [""]
        if namespace:
            yield Listed(Name(tuple(namespace), name), row)


def read(store: Store, version: Version) -> Pointer | None:
    """Return None unless a version, with its inline bytes, is a pointer. Raises: S3Error."""
    if version.is_delete_marker or version.size_bytes > POINTER_MAX_BYTES:
        return None
    data_key = None if version.encryption is None else store.keys.unwrap(version.encryption)
    with closing(chunks(open_content(store, version, 0, version.size_bytes, data_key))) as body:
        data = b"".join(body)
    try:
        return pointers.decode(data, version.key, version.etag)
    except BadRequestException:
        return None


def folders_of(store: Store, bucket: str, key: str) -> list[str]:
    """Return the `places_of` the pointer with this key. Raises: S3Error."""
    version = store.metadata.look_up(bucket, key, inline=True).version
    return places_of(version and read(store, version))


def places_of(pointer: Pointer | None) -> list[str]:
    """Return a pointer's location and the folder of its metadata file, if they are in its bucket.

    A fork or a replica has the same keys under another name.
    """
    if pointer is None:
        return []
    location, file = (names.key_in(pointer.bucket, each) for each in (pointer.location, pointer.file))
    return [each for each in (location and f"{location}/", file and (file[: file.rfind("/") + 1] or file)) if each]


def managed_folder(name: Name, pointer: Pointer) -> str:
    """Return the location's prefix if the catalogue may have chosen it for this namespace, or else "".

    A table's writers can also write its pointer, and must not get other data purged or spared.
    """
    key = names.key_in(pointer.bucket, pointer.location) or ""
    return f"{key}/" if pointer.is_managed and names.could_be_default(name.namespace, key) else ""


def is_shared(store: Store, bucket: str, folder: str, own_key: str) -> bool:
    """Return whether any pointer but `own_key` leads into a folder. This reads all pointers of the bucket.

    Registering a table's file under a second name does that, and so does a rewind that undoes half of a rename.
    """
    others = (
        store.features[Locations].pointer_at(store, row) for _, row in listed(store, bucket) if row.key != own_key
    )
    return any(found.startswith(folder) for each in others for found in places_of(each))
