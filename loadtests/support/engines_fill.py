"""Fill a metadata engine with a large bucket within minutes, by writing to it directly with many rows per commit."""

from __future__ import annotations

import os
import secrets
import urllib.request
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from itertools import islice

import apsw

from bleepstore import registry
from bleepstore.config import load_config
from bleepstore.domain.names import canonical_id
from bleepstore.domain.types import Content, NewBucket, NewVersion
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.engines.memory import INLINE_MAX_BYTES, MemoryKeyspace
from bleepstore.metadata.kv.keyspace import BATCH_MAX, Batch
from bleepstore.metadata.kv.store import KeyValueStore
from bleepstore.metadata.rqlite.store import VERSION_NOTE, RqliteStore
from bleepstore.metadata.sql.properties import KEEP_NOTE
from bleepstore.metadata.sql.remote import SCHEMA
from bleepstore.metadata.sql.schema import SCHEMA_VERSION
from bleepstore.metadata.sqlite.store import SqliteStore

BUCKET = "many"
FOLDERS = 1_000
GROUP = 500
THREADS = 4


def key_of(number: int) -> str:
    return f"{number % FOLDERS:04d}/{number:08d}"


def fill(environ: Mapping[str, str], keys: int, folder: str) -> None:
    """Create a bucket with `keys` objects in the engine that `environ` selects. `folder` holds temporary files."""
    store = registry.metadata_store(environ["BLEEPSTORE_METADATA_ENGINE"], load_config({}, environ, None))
    store.migrate()
    if isinstance(store, RqliteStore):
        _load(environ["BLEEPSTORE_METADATA_RAFT_URLS"], _database(folder, keys))
        return
    store.open()
    if isinstance(store, KeyValueStore):
        with ThreadPoolExecutor(THREADS) as pool:
            for _ in pool.map(lambda job: store._keyspace.commit(*job), _batches(_rows(keys))):
                pass
    else:
        _publish(store, keys)
    store.close()


def _batches(keyspace: MemoryKeyspace) -> Iterator[tuple[bytes, Batch]]:
    for scope, rows in keyspace._scopes.items():
        remaining = iter(rows.items())
        while group := list(islice(remaining, BATCH_MAX)):
            yield scope, Batch({}, {key: entry.value for key, entry in group})


@cache
def _rows(keys: int) -> MemoryKeyspace:
    """Return the rows in which a key-value engine stores a bucket with `keys` objects."""
    keyspace = MemoryKeyspace()
    store = KeyValueStore(keyspace, inline_max_bytes=INLINE_MAX_BYTES)
    store.open()
    _publish(store, keys)
    return keyspace


def _publish(store: MetadataStore, keys: int) -> None:
    owner_id = canonical_id("root")
    store.create_bucket(NewBucket(BUCKET, owner_id, "us-east-1", 1), secrets.token_hex(16))
    versions = _versions(owner_id, keys)
    while group := list(islice(versions, GROUP)):
        store.publish_all(group)


def _versions(owner_id: str, keys: int) -> Iterator[NewVersion]:
    content = Content(is_inline=True, inline=b"an object")
    for number in range(keys):
        yield NewVersion(BUCKET, key_of(number), f"v{number}", owner_id, number, 9, "0" * 32, content)


def _database(folder: str, keys: int) -> str:
    """Write the tables of the Raft engine to a file that rqlite can load."""
    made, path = os.path.join(folder, "filled.db"), os.path.join(folder, "loaded.db")
    store = SqliteStore.from_path(made)
    store.migrate()
    store.open()
    _publish(store, keys)
    store.close()
    source = apsw.Connection(made, vfs="unix")
    source.reserve_bytes("main", 0)  # the copy has no page checksums
    source.execute("VACUUM INTO ?", (path,))
    source.close()
    with apsw.Connection(path, vfs="unix") as database:
        for statement in SCHEMA:
            database.execute(statement)
        database.execute(KEEP_NOTE, {"name": VERSION_NOTE, "body": str(SCHEMA_VERSION)})
    return path


def _load(url: str, path: str) -> None:
    with open(path, "rb") as file:
        headers = {"Content-Type": "application/octet-stream", "Content-Length": str(os.stat(path).st_size)}
        urllib.request.urlopen(urllib.request.Request(f"{url}/db/load", file, headers), timeout=600).close()
