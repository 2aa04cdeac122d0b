"""The metadata engine for PostgreSQL 14 and newer. It uses PostgreSQL as an ordered key-value store.

The table named `rows` holds the data, in these columns:

    scope         the group that the key belongs to; a commit changes only one group
    key, value    keys sort by their bytes (invariant I6 in DESIGN.md)
    token         taken from a sequence, so it is different for each write of a key

The table named `writers` records each connection's `id` and the `number` of commits that it has made.

A commit is one call of the SQL function `change_and_add`. The function takes an exclusive lock on each key that it
changes, and a shared lock on each key that it only checks. All commits lock in the same order, so they cannot deadlock.
Commits that change different keys of a bucket run concurrently.

`change_and_add` adds to the counters, and leaves everything else to the function `change`. The two are separate because
servers of earlier releases call `change`, and replace it when they start.

If the reply to a commit is lost, `writers.number` shows whether the commit was applied. A commit that was not applied
may still be in flight. The engine cancels it by overwriting `writers.number`, because `change` does nothing unless that
column has the expected value.
"""

from __future__ import annotations

import hashlib
import re
import secrets
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from typing import Any, Final, Self

import psycopg
from psycopg.conninfo import conninfo_to_dict
from psycopg.sql import SQL, Identifier, Literal

from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.domain.errors import SlowDown
from bleepstore.domain.types import Health
from bleepstore.metadata.base import (
    EditNotes,
    MetadataCopy,
    MetadataDenied,
    MetadataMissing,
    MetadataUnavailable,
    OutcomeUnknown,
)
from bleepstore.metadata.engines import postgres_statements as statements
from bleepstore.metadata.engines.postgres_pool import NO_STANDBY, Connection, Pool
from bleepstore.metadata.kv.grouping import GROUPED_METHODS, GroupingStore
from bleepstore.metadata.kv.keyspace import BATCH_MAX, Batch, Conflict, Entry, Keyspace
from bleepstore.metadata.kv.rows import dump
from bleepstore.metadata.kv.store import ServerStore
from bleepstore.metadata.threads import in_threads
from bleepstore.runtime.back_off import every, retry

INLINE_MAX_BYTES: Final = 131_072
VERSION_MIN: Final = 140_000  # in the format of `server_version_num`
UNKNOWN_MAX_S: Final = 10.0  # time allowed to determine the outcome of a commit whose reply was lost
FREE_MAX_S: Final = 10.0  # how long a request waits for a connection
CHECK_MAX_S: Final = 2  # the shortest connect timeout that libpq allows
NEVER: Final = -1  # stored in `writers.number` when the connection's last commit has been abandoned

# SQLSTATE classes and codes that prove that PostgreSQL rolled the statement back: invalid data, constraint violation,
# read-only transaction, missing schema, serialisation failure, deadlock, missing privilege or table, insufficient
# resources, exceeded limit, lock timeout. Source: "PostgreSQL Error Codes".
_REJECTIONS: Final = ("22", "23", "25006", "3F", "40001", "40P01", "42", "53", "54", "55P03")
# libpq reports no SQLSTATE for a failed login, so match the message. If the message is not in English, a failed login
# is treated as an unavailable server.
_LOGIN_DENIED: Final = re.compile(
    r'authentication failed|no password supplied|no pg_hba.conf entry|FATAL: +(role|database) ".*" does not exist'
)
_ENCODING_ADVICE: Final = "In the password, percent-encode special characters: / is %2F, @ is %40 and % is %25"
_STALLED: Final = f"PostgreSQL: {NO_STANDBY}"


class PostgresKeyspace(Keyspace):
    name = "postgres"
    shared = True
    is_remote = True
    reads_many = True
    adds = True
    batch_max = 512  # each key takes an entry in PostgreSQL's lock table, which has 6,400 by default
    value_max_bytes = 1 << 20

    def __init__(
        self, url: str, schema: str = "bleepstore", connections_max: int = 10, *, requires_persistence: bool = True
    ) -> None:
        """Set up the connection pools. Raises: ConfigError if the URL is invalid.

        If `requires_persistence` is set, `prepare` and `check` reject a database server that may lose acknowledged
        writes.
        """
        _check_url(url)
        self._url = url
        self._schema = schema
        self._requires_persistence = requires_persistence
        self._trouble = ""
        self._pool = Pool(url, connections_max, FREE_MAX_S)
        self._prober = Pool(url, 1, CHECK_MAX_S, CHECK_MAX_S)
        self._get, self._get_many, self._scan = map(
            self.statement, (statements.GET, statements.GET_MANY, statements.SCAN)
        )
        self._commit, self._register = map(self.statement, (statements.COMMIT, statements.REGISTER))
        self._give_up, self._counted = map(self.statement, (statements.GIVE_UP, statements.COUNTED))

    def prepare(self) -> None:
        """Check the database server, and create the schema, tables and commit function as needed.

        Raises: MetadataUnavailable if the server cannot be used, or is configured so that it could lose committed
        writes.
        """
        try:
            with closing(Connection(self._url)) as connection:
                problem = self._find_problem(connection)
                if problem:
                    raise MetadataUnavailable(problem)
                with connection.raw.transaction():
                    self._lock_schema(connection)
                    if not connection.rows(b"SELECT 1 FROM pg_namespace WHERE nspname = %s", self._schema):
                        connection.raw.execute(self.statement("CREATE SCHEMA {schema}"))
                    if not connection.rows(statements.HAS_TABLES, self._schema):
                        connection.raw.execute(self.statement(statements.TABLES))
                    connection.raw.execute(self.statement(statements.EXPIRE_WRITERS))
                    connection.raw.execute(self.statement(statements.CHANGE + statements.CHANGE_AND_ADD))
        except psycopg.Error as error:
            raise self._failed(error) from error

    def close(self) -> None:
        self._pool.close()
        self._prober.close()

    def get(self, scope: bytes, key: bytes) -> Entry | None:
        found = self._read(self._get, scope, key)
        return Entry(*found[0]) if found else None

    def get_many(self, scope: bytes, keys: Sequence[bytes]) -> Sequence[Entry | None]:
        found = {key: Entry(value, token) for key, value, token in self._read(self._get_many, list(keys), scope)}
        return [found.get(key) for key in keys]

    def scan(self, scope: bytes, start: bytes, end: bytes, limit: int) -> Sequence[tuple[bytes, Entry]]:
        found = self._read(self._scan, scope, start, end, limit)
        return [(key, Entry(value, token)) for key, value, token in found]

    def commit(self, scope: bytes, batch: Batch) -> None:
        locks = sorted(
            (self._lock(scope, key), key in batch.writes or key in batch.additions) for key in batch.all_keys
        )
        written = {key: value for key, value in batch.writes.items() if value is not None}
        values = (
            [lock for lock, _ in locks], [is_written for _, is_written in locks],
            scope, list(batch.checks), list(batch.checks.values()),
            [key for key, value in batch.writes.items() if value is None], list(written), list(written.values()),
            list(batch.additions), [dump(amounts) for amounts in batch.additions.values()],
        )  # fmt: skip
        try:
            try:
                is_done = self._change(values)
            except psycopg.errors.UndefinedFunction:
                self._create_addition()
                is_done = self._change(values)
        except psycopg.Error as error:  # the commit was definitely not applied
            if isinstance(error, psycopg.errors.OutOfMemory) and len(locks) > BATCH_MAX:
                raise Conflict from None  # the lock table is full, but may have room for a group's writes one by one
            raise self._failed(error) from error
        if not is_done:
            raise Conflict
        self._trouble = ""

    def check(self) -> Health:
        try:
            problem = self._probe()
        except psycopg.Error as error:
            self._failed(error)
            return Health(False, self._trouble)
        self._trouble = problem
        return Health(not problem, problem)

    def trouble(self) -> str:
        return self._trouble or (_STALLED if self._pool.is_stalled else "")

    def statement(self, text: str) -> bytes:
        """Return the statement with the schema name filled in."""
        tokens = Literal(f"{Identifier(self._schema).as_string(None)}.tokens")
        return SQL(text).format(schema=Identifier(self._schema), tokens=tokens).as_bytes(None)

    @contextmanager
    def own_connection(self, reply_max_s: int) -> Iterator[Connection]:
        """Open a connection outside the pool, for a long transaction. Raises: MetadataUnavailable."""
        try:
            with closing(Connection(self._url, reply_max_s)) as connection:
                yield connection
        except psycopg.Error as error:
            raise self._failed(error) from error

    def _probe(self) -> str:
        """Run the health check. Return why the database server cannot be used, or an empty string if it can.

        If the connection turns out to be dead, retry once on a new one, because the database may have been restarted.
        """
        began_s = time.monotonic()
        try:
            with self._prober.connection() as connection:
                return self._find_problem(connection)
        except psycopg.Error as error:
            # Do not wait twice for an unresponsive server.
            if not _is_lost(error) or time.monotonic() - began_s > CHECK_MAX_S / 2:
                raise
        with self._prober.connection() as connection:
            return self._find_problem(connection)

    def _find_problem(self, connection: Connection) -> str:
        """Return why the server cannot be used, or an empty string if it can."""
        version, fsync, read_only = (
            connection.rows(b"SELECT current_setting(%s)", name)[0][0]
            for name in ("server_version_num", "fsync", "transaction_read_only")
        )
        if int(version) < VERSION_MIN:
            return f"PostgreSQL {int(version) // 10_000} is too old: 14 or newer is needed."
        if fsync != "on" and self._requires_persistence:
            return (
                "PostgreSQL may lose acknowledged writes, because fsync is off. Turn it on, or set "
                "metadata.postgres.require_persistence to false for a store that may be lost."
            )
        if read_only == "on":
            return "PostgreSQL accepts no writes at present."
        return _STALLED if self._pool.find_stalled(connection) else ""

    def _create_addition(self) -> None:
        """Create `change_and_add`, which a database lacks if an earlier release prepared it or made its dump."""
        with self._pool.writing() as connection, connection.raw.transaction():
            self._lock_schema(connection)
            connection.raw.execute(self.statement(statements.CHANGE_AND_ADD))

    def _lock_schema(self, connection: Connection) -> None:
        """Wait for other servers that are changing the schema. The lock is held until the transaction ends."""
        connection.rows(b"SELECT pg_advisory_xact_lock(%b::bigint)", self._lock(b"", b""))

    def _change(self, values: Sequence[Any]) -> bool:
        """Send a commit to PostgreSQL. Return True if it was applied, or False if the caller should retry it.

        Raises: psycopg.Error, SlowDown, OutcomeUnknown.
        """
        with self._pool.writing() as connection:
            if connection.writer is None:
                writer = secrets.randbits(63)
                connection.rows(self._register, writer)
                connection.writer = writer
            try:
                is_done: bool = connection.rows(self._commit, connection.writer, connection.counted, *values)[0][0]
            except psycopg.Error as error:
                if _is_rejection(error):
                    raise
                connection.close()
                failure = error
            else:
                connection.counted += is_done
                if not is_done and connection.rows(self._counted, connection.writer) != [(connection.counted,)]:
                    # `writers` no longer matches this connection's commit count, so a dump has been restored. Replace
                    # all connections, because their commits would be rejected forever.
                    self._pool.renew()
                return is_done
        if self._was_applied(connection, failure):
            return True
        if _is_lost(failure):
            return False  # the caller tries again, on a new connection
        raise failure

    def _was_applied(self, lost: Connection, error: Exception) -> bool:
        """Return whether PostgreSQL applied a commit whose reply never arrived because the connection failed.

        The parameter `lost` is the failed connection. If the commit has not been applied, cancel it so that it cannot
        take effect later.

        Raises: OutcomeUnknown.
        """

        def give_up() -> list[Any]:
            with self._pool.writing() as connection:
                return connection.rows(self._give_up, lost.counted, NEVER, lost.writer)

        with suppress(psycopg.Error, SlowDown):
            number = retry(give_up, (psycopg.Error, SlowDown), every(0.1, for_s=UNKNOWN_MAX_S))
            if number in ([(NEVER,)], [(lost.counted + 1,)]):
                return number != [(NEVER,)]
        self._failed(error)
        raise OutcomeUnknown from error

    def _read(self, query: bytes, *values: Any) -> list[Any]:
        """Run a read-only statement, retrying once if the connection was lost. Raises: MetadataUnavailable."""
        try:
            try:
                with self._pool.connection() as connection:
                    found = connection.rows(query, *values)
            except psycopg.Error as error:
                if not _is_lost(error):
                    raise
                self._pool.renew()
                with self._pool.connection() as connection:
                    found = connection.rows(query, *values)
        except psycopg.Error as error:
            raise self._failed(error) from error
        self._trouble = ""
        return found

    def _failed(self, error: Exception) -> MetadataUnavailable:
        self._trouble = f"PostgreSQL: {str(error).strip()}"
        if isinstance(error, psycopg.errors.UndefinedTable):
            self._trouble = f"PostgreSQL: {error.diag.message_primary}. Check metadata.postgres.schema."
            return MetadataMissing(self._trouble)
        if isinstance(error, psycopg.errors.InsufficientPrivilege) or _LOGIN_DENIED.search(self._trouble):
            return MetadataDenied(self._trouble)
        return MetadataUnavailable(self._trouble)

    def _lock(self, scope: bytes, key: bytes) -> int:
        """Return the id of a key's advisory lock. Different keys may share an id."""
        name = b"\0".join((self._schema.encode(), scope.hex().encode(), key))
        return int.from_bytes(hashlib.blake2b(name, digest_size=8).digest(), "big", signed=True)


def _check_url(url: str) -> None:
    """Raise ConfigError if the URL is invalid.

    The message never quotes the URL, because any part of a malformed URL may contain the password.
    """
    if not url.startswith(("postgresql://", "postgres://")):
        raise ConfigError(
            "metadata.postgres.url: expected a URL such as postgresql://host/database, "
            "with user:password@ before the host if needed"
        )
    try:
        parts = conninfo_to_dict(url)
    except psycopg.ProgrammingError as error:
        reason = re.sub(r'(?s)".*"', '"…"', str(error).strip())
        raise ConfigError(f"metadata.postgres.url: {reason}. {_ENCODING_ADVICE}") from None
    # A password with unescaped characters can end up in the host or port, which libpq would quote in its connection
    # error. A host may contain an @ only if it is a socket path, which begins with / or @.
    hosts, ports = str(parts.get("host", "")), str(parts.get("port", ""))
    if re.search(r"(^|,)[^,/@]+@", hosts) or re.search(r"[^\d, ]", ports):
        raise ConfigError(f"metadata.postgres.url: the host or the port is not valid. {_ENCODING_ADVICE}")


def _is_rejection(error: psycopg.Error) -> bool:
    """Return whether the error proves that the statement was rolled back.

    The result is always False for the severity PANIC, whatever the SQLSTATE. After a panic, the commit may already be
    in the write-ahead log, and crash recovery would then apply it.
    """
    return error.diag.severity_nonlocalized == "ERROR" and (error.sqlstate or "").startswith(_REJECTIONS)


def _is_lost(error: psycopg.Error) -> bool:
    """Return whether the connection itself failed, so that a retry on a new connection may succeed."""
    return error.sqlstate is None or error.sqlstate.startswith(("08", "57P"))


@in_threads(except_for=GROUPED_METHODS)
class PostgresStore(GroupingStore, ServerStore):
    _keyspace: PostgresKeyspace
    _data_dir: str | None = None
    _default_buckets: Sequence[str] = ()

    @classmethod
    def from_config(cls, config: Config) -> Self:
        settings = config.metadata.postgres
        keyspace = PostgresKeyspace(
            settings.url, settings.schema, settings.connections_max, requires_persistence=settings.require_persistence
        )
        store = cls(keyspace, inline_max_bytes=INLINE_MAX_BYTES)
        store._data_dir, store._default_buckets = config.data_dir, [each.name for each in config.server.default_buckets]
        return store

    def copy(self, path: str, progress: Callable[[float], object]) -> MetadataCopy:
        from bleepstore.metadata.engines import postgres_backup  # only backups need it

        return postgres_backup.copy(self._keyspace, path, progress)

    def restore(self, pieces: Iterable[bytes], edit_notes: EditNotes = dict, scratch: str = "") -> None:
        from bleepstore.metadata.engines import postgres_backup

        postgres_backup.restore(self._keyspace, pieces, edit_notes, scratch or self._data_dir, self._default_buckets)

    def snapshot_bytes(self) -> int:
        """Return the approximate size of the file that `copy` writes."""
        from bleepstore.metadata.engines import postgres_backup

        return postgres_backup.size_bytes(self._keyspace)

    def require_unused(self) -> None:
        """Raise ServiceUnavailable if `restore` would refuse to replace this store's rows."""
        from bleepstore.metadata.engines import postgres_backup

        postgres_backup.require_unused(self._keyspace, self._default_buckets)
