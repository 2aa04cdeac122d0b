"""Finds where tables keep their files. This alone reads pointers without a caller's rights, and only to warn or refuse."""

from __future__ import annotations

from contextlib import closing

from bleepstore import runtime
from bleepstore.core import iterate
from bleepstore.core.objects.read import chunks, open_content
from bleepstore.core.store import Store
from bleepstore.domain.types import ListQuery
from bleepstore.iceberg import names, shapes
from bleepstore.iceberg.errors import BadRequestException
from bleepstore.iceberg.objects import PAGE_MAX
from bleepstore.iceberg.pointers import POINTER_MAX_BYTES


def folders_of(store: Store, bucket: str, key: str) -> list[str]:
    """Return a pointer's location and the folder of its metadata file, if they are in its bucket. Raises: S3Error."""
    version = store.metadata.look_up(bucket, key, inline=True).version
    if version is None or version.is_delete_marker or version.size_bytes > POINTER_MAX_BYTES:
        return []
    data_key = None if version.encryption is None else store.keys.unwrap(version.encryption)
    try:
        with closing(chunks(open_content(store, version, 0, version.size_bytes, data_key))) as body:
            fields = shapes.decode(b"".join(body), key)
    except BadRequestException:
        return []
    written_in = str(fields.get("bucket"))  # a fork or a replica has the same keys under another name
    location, file = (names.key_in(written_in, str(fields.get(name))) for name in ("location", "metadata-location"))
    return [each for each in (location and f"{location}/", file and (file[: file.rfind("/") + 1] or file)) if each]


def is_shared(store: Store, bucket: str, folder: str, own_key: str) -> bool:
    """Return whether any pointer but `own_key` leads into a folder. This reads all pointers of the bucket.

    Registering a table's file under a second name does that, and so does a rewind that undoes half of a rename.
    """
    listed = iterate.entries(store.metadata.list_current, ListQuery(bucket, names.ROOT, limit=PAGE_MAX))
    others = (each.key for each in runtime.paced(listed) if each.key != own_key)
    return any(found.startswith(folder) for key in others for found in folders_of(store, bucket, key))
