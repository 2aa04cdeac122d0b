"""The `raft` metadata engine, which runs the SQLite engine's statements on an rqlite cluster.

Binary values are sent to rqlite as hexadecimal strings, and rqlite returns them in Base64. The patterns
`_BINARY_PARAMETERS` and `_BINARY_COLUMNS` find the binary parameters and columns in a statement.

A string that looks like an SQL blob literal, such as x'ab', is hex-encoded too. Otherwise rqlite would store it as a
binary value.
"""

from __future__ import annotations

import os
import secrets
import time
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Any, Final, Self

from bleepstore import runtime
from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.config.sections.metadata import Raft
from bleepstore.domain.errors import S3Error, SlowDown
from bleepstore.domain.types import Bucket, BucketQuery, Health, Lookup, Page, Part
from bleepstore.metadata.base import (
    STORE_ID_BYTES,
    STORE_NOTE,
    EditNotes,
    MetadataCopy,
    MetadataUnavailable,
    OutcomeUnknown,
    after_commit,
)
from bleepstore.metadata.batching import Batcher
from bleepstore.metadata.features.consistency import ASSUMED_BUCKET, NEEDS_CURRENT
from bleepstore.metadata.properties import is_read_by_requests
from bleepstore.metadata.rqlite.binding import bind, decode_results, decode_rows, without_returning
from bleepstore.metadata.rqlite.cache import LIFETIME_S, CachedReads, RecentReads
from bleepstore.metadata.rqlite.client import Query, RqliteClient, StatementFailed, rows_in
from bleepstore.metadata.rqlite.keys import recover_keys
from bleepstore.metadata.rqlite.machine import MachineReads, is_shared
from bleepstore.metadata.sql import buckets, scans, triggers, verify
from bleepstore.metadata.sql.constraint_errors import rejection_in
from bleepstore.metadata.sql.execution import PublishRequest, Request
from bleepstore.metadata.sql.generations import COUNTERS
from bleepstore.metadata.sql.look_ups import Wanted, with_number
from bleepstore.metadata.sql.mutation import Outcome, Params, Read
from bleepstore.metadata.sql.operations import NEWEST, OLDEST_NOTE, TOO_OLD, Done, Invalid, Refused, Statement
from bleepstore.metadata.sql.properties import KEEP_NOTE
from bleepstore.metadata.sql.remote import BATCHED, SCHEMA, RemoteSqlStore
from bleepstore.metadata.sql.schema import MIGRATIONS, SCHEMA_VERSION
from bleepstore.metadata.threads import in_threads
from bleepstore.util import voter_flags

INLINE_MAX_BYTES: Final = 16_384  # every node stores inline bytes in its log, its database and its snapshots
VERSION_NOTE: Final = "schema_version"
FULL_CHECK_EVERY_S: Final = 0.1
QUERIES_MAX: Final = 16  # in one request; each has up to 1,000 rows

# Maps values of `cluster.read_consistency` to rqlite's read levels. These values read from the leader. With any other
# value, the nearest node serves the read.
_LEADER_LEVELS: Final = {"leader": "weak", "linearizable": "linearizable", "strong": "strong"}
_CACHED_LEVELS: Final = ("bounded", "eventual")
_CURRENT_LEVELS: Final = ("linearizable", "strong")
_POSITION: Final[Query] = (NEWEST, {})
_VIEWS: Final = f"SELECT name FROM sqlite_master WHERE type = 'view' AND name GLOB '{triggers.PREFIX}*'"  # noqa: S608

# Those on `tier_hot` stay, because they add up its size, and other nodes go on evicting during a migration.
_TIER_TRIGGERS: Final = """
SELECT name FROM sqlite_master WHERE type = 'trigger' AND name GLOB 'tier_*' AND tbl_name <> 'tier_hot'
"""
_IS_TIERED: Final = ("SELECT 1 FROM sqlite_master WHERE name = 'tier_log'", "SELECT 1 FROM tier_log LIMIT 1")
# The reads of requests wait for a batch on the hub, as look-ups do.
_READS: Final = (
    "annotations", "bucket_quota", "identities", "identity", "list_buckets", "list_current", "list_notes",
    "list_uploads", "list_versions", "note", "parts", "quota_after", "upload", "user_limits", "user_quota",
)  # fmt: skip


@in_threads(except_for=(*BATCHED, *_READS, "last_seen_bucket", "suspect_damage"))
class RqliteStore(RemoteSqlStore):
    name = "raft"
    shared = True
    is_remote = True
    backup_advice = "Use rqlite's own backups."
    _cooperates = True

    def __init__(
        self,
        client: RqliteClient,
        consistency: str = "linearizable",
        *,
        cache_max_bytes: int = 0,
        config: Config | None = None,
    ) -> None:
        """Use `client` to reach the cluster. `consistency` is the value of the setting `cluster.read_consistency`.

        If that is `bounded` or `eventual`, each process caches up to `cache_max_bytes` of buckets and small objects.
        `copy` and `restore` need `config`, because they use connections of their own.
        """
        super().__init__()
        self._recent = RecentReads(cache_max_bytes) if consistency in _CACHED_LEVELS else None
        self._consistency = consistency
        self._flags = config.cluster.data_dir if config is not None and _is_supervised(config) else ""
        self._is_on_one_machine = config is not None and bool(self._flags) and not config.is_cluster
        self._machine = _machine_reads(self._flags, cache_max_bytes) if self._is_on_one_machine else None
        self._above_floor = self._machine if consistency == "linearizable" else None
        self._cache: CachedReads | None = self._recent or self._above_floor
        self._reader.batcher.lingers = self._above_floor is None  # a batch is dear only if it asks a quorum
        self._may_be_stale = consistency not in _CURRENT_LEVELS
        self._current: Batcher[Wanted, Lookup] = Batcher(
            "metadata-current-reader", partial(self._look_ups.run, self.query), lingers=True, cooperates=True
        )
        # Listings have their own queue, so that a slow one delays no download or upload.
        self._points, self._listings = (
            Batcher[Query, list[Any]](name, self._read_all, batch_max=QUERIES_MAX, cooperates=True)
            for name in ("metadata-point-reader", "metadata-listing-reader")
        )
        self.inline_max_bytes = INLINE_MAX_BYTES
        self._client = client
        self._config = config
        self._trouble = ""
        self._is_full, self._full_due_s = False, 0.0
        self.tier_rejection: Callable[[Request], S3Error | None] | None = None  # set by the tiered backend
        client.on_damage = self.suspect_damage

    @classmethod
    def from_config(cls, config: Config) -> Self:
        client = client_of(config.metadata.raft)
        consistency, cache_max_bytes = config.cluster.read_consistency, config.storage.cache_max_bytes
        return cls(client, consistency, cache_max_bytes=cache_max_bytes, config=config)

    @property
    def is_tiered(self) -> bool:
        return all(self.rows(sql, {}) for sql in _IS_TIERED)

    def rows(self, sql: str, named: Params) -> list[Any]:
        """Run `query`, in another thread if the caller is on the hub."""
        return self._threads.offload(self.query, sql, named)

    def drop_tier_triggers(self) -> list[str]:
        """Return the statements that stop the commit log of a tiered cluster (sqlite/row_log.py)."""
        return [f"DROP TRIGGER IF EXISTS {name}" for (name,) in self.query(_TIER_TRIGGERS, {})]

    def copy(self, path: str, progress: Callable[[float], object], *, keeps_commit_log: bool = False) -> MetadataCopy:
        if self._config is None:
            return super().copy(path, progress)
        from bleepstore.metadata.sqlite import rqlite_format  # only backups need it

        return rqlite_format.download(self._config.metadata.raft, path, progress, keeps_commit_log=keeps_commit_log)

    def restore(self, pieces: Iterable[bytes], edit_notes: EditNotes = dict) -> None:
        if self._config is None:
            return super().restore(pieces, edit_notes)
        from bleepstore.metadata.sqlite import rqlite_format

        return rqlite_format.upload(self, self._config, pieces, edit_notes)

    def migrate(self) -> None:
        """Create or upgrade the schema.

        Raises: MetadataUnavailable if that fails, or if a newer release has made the schema incompatible.
        """
        version = self._schema(VERSION_NOTE)
        if version > SCHEMA_VERSION and (self._schema(OLDEST_NOTE) or version) > SCHEMA_VERSION:
            raise MetadataUnavailable(
                f"The metadata in rqlite has schema {version}, but this release supports only up to {SCHEMA_VERSION}. "
                "Use a newer release."
            )
        try:
            if version < SCHEMA_VERSION:
                try:
                    self._upgrade(version)
                except StatementFailed:
                    if self._schema(VERSION_NOTE) != SCHEMA_VERSION:  # otherwise another server was faster
                        raise
            if not {view.name for view in triggers.ALL_VIEWS} <= set(self._views()):
                self._writer.create_views()
            recover_keys(self._client)
        except (StatementFailed, Invalid, OutcomeUnknown) as error:
            raise MetadataUnavailable(f"rqlite cannot prepare the tables: {error}") from None

    def _schema(self, note: str) -> int:
        """Return the schema number in a system property, or 0 if there is none."""
        if not self.query("SELECT 1 FROM sqlite_master WHERE name = 'notes'", {}):
            return 0
        return int(self.note(note) or 0)

    def _upgrade(self, version: int) -> None:
        # SQLite cannot rename or replace a table that a trigger refers to.
        migrations = [f"DROP VIEW IF EXISTS {name}" for name in self._views()] + self.drop_tier_triggers()
        migrations += [statement for migration in MIGRATIONS[version:] for statement in migration]
        if version == 0:
            migrations += SCHEMA
        set_property = (
            "INSERT INTO notes (name, body) VALUES (:name, :body) ON CONFLICT (name) DO UPDATE SET body = excluded.body"
        )
        self._client.execute(
            [
                *((sql, {}) for sql in migrations),
                (set_property, {"name": VERSION_NOTE, "body": str(SCHEMA_VERSION)}),
                (KEEP_NOTE, {"name": STORE_NOTE, "body": secrets.token_hex(STORE_ID_BYTES)}),
            ]
        )

    def _views(self) -> list[str]:
        return [name for (name,) in self._client.query(_VIEWS, {})]

    def open(self) -> None:
        """Do nothing, because connections are opened on demand."""

    def close(self) -> None:
        super().close()
        self._current.stop()
        self._points.stop()
        self._client.close()

    def check(self) -> Health:
        self._trouble = "" if self._client.is_ready() else "no rqlite node knows a leader"
        return Health(not self._trouble, self._trouble)

    def trouble(self) -> str:
        return self._trouble

    def suspect_damage(self) -> None:
        self._look_ups.forget()
        if self._cache is not None:
            self._cache.discard()  # a repair changes no position, so a damaged row would stay
        if self._flags:
            voter_flags.put(self._flags, voter_flags.SUSPECT, value=True)

    def _shortage(self, request: Request) -> S3Error | None:
        if self._flags and (now_s := time.monotonic()) >= self._full_due_s:
            self._is_full = voter_flags.is_set(self._flags, voter_flags.FULL)
            self._full_due_s = now_s + FULL_CHECK_EVERY_S
        if self._is_full and request.mutation.grows:
            return SlowDown("The disks that hold the metadata are almost full. Delete something or add space.")
        return None if self.tier_rejection is None else self.tier_rejection(request)

    def bucket(self, name: str) -> Bucket:
        if self._may_be_stale and NEEDS_CURRENT.get():
            return self._current.call(Wanted(name)).bucket
        if self._cache is None:
            return super().bucket(name)
        return self._cache.bucket(name, self._reader.batcher.call)

    def last_seen_bucket(self, name: str) -> Bucket | None:
        return None if self._above_floor else self._look_ups.last_seen(name)  # one machine has an exact cache

    def submit(self, request: Request) -> Outcome:
        if (assumed := ASSUMED_BUCKET.get()) is not None and isinstance(request, PublishRequest):
            request.params["assumed"] = assumed.generation
        return super().submit(request)

    def look_up(self, bucket: str, key: str, version_id: str | None = None, *, inline: bool = False) -> Lookup:
        if self._may_be_stale and NEEDS_CURRENT.get():
            return self._current.call(Wanted(bucket, key, version_id, inline))
        if self._cache is None or version_id is not None:
            return super().look_up(bucket, key, version_id, inline=inline)
        return self._cache.look_up(bucket, key, inline, self._reader.batcher.call)

    def known(self, bucket: str, key: str, *, inline: bool) -> Lookup | None:
        return None if self._cache is None else self._cache.known(bucket, key, inline)

    def look_up_all(self, wanted: list[Wanted]) -> Sequence[Lookup | Exception]:
        if self._above_floor is not None:
            read = partial(self._look_up_above_floor, self._above_floor)
        else:
            last_write = 0 if self._recent is None else max(map(self._recent.last_write, wanted))
            read = partial(self._read_at_level, last_write=last_write)
        found = self._look_ups.run(read, wanted)
        if any(isinstance(each, ValueError) for each in found):  # a row cannot be decoded
            self.suspect_damage()
        return found

    def parts(self, upload_id: str, first: int, last: int, limit: int) -> Sequence[Part]:
        return scans.parts(self.read_current, upload_id, first, last, limit)

    def list_buckets(self, query: BucketQuery) -> Page[Bucket]:
        return buckets.list_buckets(self._read_listing, query)

    def _after_write(self, request: Request) -> None:
        # A rejected write counts too, because its caller may have relied on a stale entry and will read again.
        if self._recent is not None:
            for counter in _counters(request.members or (request,)):
                self._recent.note_write(counter, self.newest)

    def note_changes(self, numbers: range, requests: Sequence[Request]) -> None:
        if self._machine is not None:
            with after_commit():
                self._machine.note_commit(numbers, _counters(requests))
        elif self._is_on_one_machine and _counters(requests) and is_shared(self._flags):
            runtime.sleep(LIFETIME_S)  # until the others ask a quorum again

    def _announce_identities(self, commit: Callable[[], bool]) -> bool:
        if self._machine is None:
            return super()._announce_identities(commit)
        if is_done := commit():
            with after_commit():
                self._machine.note_identities()
        return is_done

    def identities_generation(self) -> int:
        # Polling still notices the commits of killed writers and of earlier releases. An odd number stays odd.
        return super().identities_generation() + (0 if self._machine is None else self._machine.identities)

    def query(self, sql: str, named: Params) -> list[Any]:
        return _only(self._query_all([(sql, named)]))

    def _query_all(self, queries: Sequence[Query]) -> list[list[Any] | Exception]:
        """Ask a quorum once, and return the rows of each query, or its error."""
        bound = [bind(*each) for each in queries]
        if self._machine is None:
            found = self._client.query_all(bound, "linearizable")
        else:
            with self._machine.confirming() as confirm:
                *found, after = self._client.query_all([*bound, _POSITION], "linearizable")
                if "no such table" not in after.get("error", ""):  # before the first migration
                    confirm(_position(after))
        return decode_results(queries, found)

    def _read_all(self, queries: Sequence[Query]) -> list[list[Any] | Exception]:
        """Like `_query_all`, but ask only the leader if it has everything that this machine has seen."""
        machine = self._above_floor
        if machine is not None and machine.is_confirmed:
            floor, bound = machine.floor, [bind(*each) for each in queries]
            before, *found, after = self._client.query_all([_POSITION, *bound, _POSITION], "weak")
            if _position(before) >= floor:
                machine.note_read(_position(after))
                return decode_results(queries, found)
        return self._query_all(queries)

    def read_current(self, sql: str, named: Params) -> list[Any]:
        return self._read_cached(self._points.call, sql, named)

    def _reader_of_note(self, name: str) -> Read:
        return self.read_current if is_read_by_requests(name) else self.rows

    def _read_listing(self, sql: str, named: Params) -> list[Any]:
        if runtime.own_hub() is None:  # a thread may scan for long
            return _only(self._read_all([(sql, named)]))
        return self._read_cached(self._listings.call, sql, named)

    def _read_cached(self, read: Callable[[Query], list[Any]], sql: str, named: Params) -> list[Any]:
        if self._above_floor is None:
            return read((sql, named))
        return self._above_floor.rows((sql, *named.items()), partial(read, (sql, named)))

    def _look_up_above_floor(self, machine: MachineReads, sql: str, named: Params) -> list[Any]:
        """Run look-ups on the leader without a quorum. Ask one if the leader lacks what this machine has already seen."""
        if machine.is_confirmed:
            floor = machine.floor
            *found, (position, *_) = self._client.query(*bind(with_number(sql, NEWEST), named), "weak")
            if position >= floor:
                machine.note_read(position)
                return decode_rows(sql, found)
        return self.query(sql, named)

    def read(self, sql: str, named: Params) -> list[Any]:
        if self._consistency == "linearizable" or (self._may_be_stale and NEEDS_CURRENT.get()):
            return self._read_listing(sql, named)
        return self._threads.offload(self._read_at_level, sql, named)

    def _read_at_level(self, sql: str, named: Params, last_write: int = 0) -> list[Any]:
        """Read at the configured level. Prefer the leader to a node that lacks the operation number `last_write`."""
        level = _LEADER_LEVELS.get(self._consistency)
        if level == "linearizable":
            return self.query(sql, named)
        if level is not None:
            return decode_rows(sql, self._client.query(*bind(sql, named), level))
        if self._consistency == "session":
            last_write = self.newest
        # The node reads the latest operation number first, so the rows are at least as new as that operation.
        found = self._client.query_nearby([_POSITION, bind(sql, named)], is_fresh=self._consistency == "bounded")
        if found is None or (found[0][0][0] or 0) < last_write:
            try:
                return self.query(sql, named)
            except MetadataUnavailable:
                if found is None or self._consistency == "session":
                    raise
        return decode_rows(sql, found[1])

    def transact(self, statements: Sequence[Statement]) -> Sequence[Any]:
        *steps, last = statements
        queries = [*(bind(without_returning(sql), named) for sql, named in steps), bind(*last)]
        try:
            results = self._client.execute(queries)
        except StatementFailed as failure:
            message = str(failure)
            if "operations.op_id" in message:
                raise Done from None
            if failure.is_in_doubt:
                raise OutcomeUnknown from failure
            if TOO_OLD in message:
                raise MetadataUnavailable("A newer release has changed the schema. Upgrade this server.") from None
            name = rejection_in(message)
            if name is None:
                raise Invalid(f"rqlite rejected a statement: {message}") from None
            if self._machine is not None:
                self.query("SELECT 1", {})  # a rejection has no position, but shows a state that later reads must reach
            raise Refused(name) from None
        rows: Sequence[Any] = results[-1].get("values", ())
        return rows

    def verify(self) -> Sequence[str]:
        self.suspect_damage()  # the rows below come only from the leader
        return verify.problems_of_rows(self.query)


def client_of(settings: Raft) -> RqliteClient:
    """Return a client for the cluster that the settings `metadata.raft` describe. Raises: ConfigError."""
    if not settings.urls:
        raise ConfigError("metadata.raft.urls: is needed, such as http://rqlite-0:4001")
    if (settings.ca_file or settings.tls_server_name) and not all(url.startswith("https:") for url in settings.urls):
        raise ConfigError("metadata.raft.urls: must all start with https:// if ca_file or tls_server_name is set")
    try:
        return RqliteClient(
            settings.urls,
            settings.username,
            settings.password,
            ca_file=settings.ca_file,
            tls_server_name=settings.tls_server_name,
        )
    except OSError as error:
        raise ConfigError(f"metadata.raft.ca_file: cannot read certificates from {settings.ca_file}: {error}") from None


def _machine_reads(directory: str, cache_max_bytes: int) -> MachineReads | None:
    """Return None if the shared file cannot be written. Every read then asks a quorum."""
    try:
        return MachineReads(directory, cache_max_bytes)
    except OSError:
        return None


def _counters(requests: Iterable[Request]) -> list[int]:
    """Return the generation counters of the keys and buckets that these requests may change."""
    return [counter for each in requests if (counter := each.counter()) is not None and counter < COUNTERS]


def _is_supervised(config: Config) -> bool:
    """Return whether `serve` runs this rqlite. `manages_rqlite` is false once managed_rqlite.py has set the URLs."""
    return os.path.dirname(config.metadata.raft.ca_file) == os.path.abspath(f"{config.cluster.data_dir}/tls")


def _position(result: dict[str, Any]) -> int:
    return rows_in(result)[0][0] or 0


def _only(results: Sequence[list[Any] | Exception]) -> list[Any]:
    if isinstance(found := results[0], Exception):
        raise found
    return found
