"""The metadata engine for Redis 6.2 and newer, Valkey, and compatible services.

The metadata consists of named entries. A *scope* is a group of entries that one commit can change atomically. A commit
is one Lua script. Each scope uses these Redis keys:

    <prefix>{<scope>}k        a sorted set of the entries' names; all scores are equal, so the names sort by bytes
    <prefix>{<scope>}v        a hash that maps each entry's name to its version number and its value
    <prefix>{<scope>}n        the counter that numbers the scope's commits
    <prefix>{<scope>}m<id>    a *commit token*, which records one commit's outcome: "begun", "done" or "never"

If the reply to a commit is lost, the engine reads the commit token to find out whether the commit was applied.

An entry's version number is the number of the commit that last wrote the entry. It is returned as `Entry.token`, which
is not a commit token.
"""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, Final, Self

import redis
from redis.backoff import NoBackoff
from redis.exceptions import BusyLoadingError, NoScriptError
from redis.retry import Retry

from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.domain.types import Health
from bleepstore.metadata.base import MetadataDenied, MetadataUnavailable, OutcomeUnknown
from bleepstore.metadata.kv.grouping import GROUPED_METHODS, GroupingStore
from bleepstore.metadata.kv.keyspace import Batch, Conflict, Entry, Keyspace, added
from bleepstore.metadata.kv.rows import dump
from bleepstore.metadata.kv.store import ServerStore
from bleepstore.metadata.threads import in_threads
from bleepstore.runtime.back_off import every, retry

INLINE_MAX_BYTES: Final = 131_072
REPLY_MAX_S: Final = 5.0
CHECK_MAX_S: Final = 0.8
UNKNOWN_MAX_S: Final = 10.0  # time allowed to determine the outcome of a commit whose reply was lost
COMMIT_TOKEN_TTL_S: Final = 60  # a commit token is needed for less than REPLY_MAX_S + UNKNOWN_MAX_S
NEVER_S: Final = 3_600  # lifetime of the outcome "never"; the abandoned commit may still be in flight
TOKEN_BYTES: Final = 8

# Errors with which Redis rejects a script before its first write. They are matched by message, because Redis 6.2 wraps
# them in a generic error and redis-py strips the error codes that it recognises.
_REPLICA_ERRORS: Final = ("against a read only replica", "Link with MASTER is down")  # READONLY, MASTERDOWN
_REJECTIONS: Final = (
    *_REPLICA_ERRORS,
    "command not allowed when used memory",  # OOM
    "BUSY Redis is busy",
    "MISCONF ",
    "NOREPLICAS ",
)


# KEYS: key set, value hash, commit counter, commit token. ARGV: the commit token's lifetime, the number of checks,
# (key, version number)…, (key, change)…
#
# An empty version number means that the key must not exist. An empty change deletes the key, "=" precedes a new value,
# and "+" precedes the amounts to add to a counter. Lua's numbers are exact only below 2^53, so the script leaves larger
# counters to the caller. Redis does not roll back a failed script, so the commit token is set before the first write.
_COMMIT: Final = """
if redis.call('EXISTS', KEYS[4]) == 1 then return redis.call('GET', KEYS[4]) end
local at = 3
for _ = 1, tonumber(ARGV[2]) do
  local found = redis.call('HGET', KEYS[2], ARGV[at])
  local token = ''
  if found then token = string.sub(found, 1, 8) end
  if token ~= ARGV[at + 1] then return 'conflict' end
  at = at + 2
end
for change = at + 1, #ARGV, 2 do
  if string.sub(ARGV[change], 1, 1) == '+' then
    local found = redis.call('HGET', KEYS[2], ARGV[change - 1])
    local before = found and cjson.decode(string.sub(found, 9)) or {}
    local sums, is_zero = {}, true
    for i, amount in ipairs(cjson.decode(string.sub(ARGV[change], 2))) do
      if math.abs(amount) + math.abs(before[i] or 0) >= 2 ^ 53 then return 'large' end
      local sum = amount + (before[i] or 0)
      sums[i], is_zero = string.format('%.0f', sum), is_zero and sum == 0
    end
    ARGV[change] = is_zero and '' or '=[' .. table.concat(sums, ',') .. ']'
  end
end
redis.call('SET', KEYS[4], 'begun', 'EX', ARGV[1])
local token = struct.pack('>I8', redis.call('INCR', KEYS[3]))
while at <= #ARGV do
  if ARGV[at + 1] == '' then
    redis.call('ZREM', KEYS[1], ARGV[at])
    redis.call('HDEL', KEYS[2], ARGV[at])
  else
    redis.call('ZADD', KEYS[1], 0, ARGV[at])
    redis.call('HSET', KEYS[2], ARGV[at], token .. string.sub(ARGV[at + 1], 2))
  end
  at = at + 2
end
redis.call('SET', KEYS[4], 'done', 'EX', ARGV[1])
return 'done'
"""
_SCAN: Final = """
local keys = redis.call('ZRANGEBYLEX', KEYS[1], ARGV[1], ARGV[2], 'LIMIT', 0, ARGV[3])
if #keys == 0 then return {keys, {}} end
return {keys, redis.call('HMGET', KEYS[2], unpack(keys))}
"""
_SCAN_MAX: Final = 5_000  # keys per call, because Lua can unpack only about 8,000 values


class RedisKeyspace(Keyspace):
    name = "redis"
    shared = True
    is_remote = True
    reads_many = True
    adds = True
    batch_max = 512  # Redis serves no other client while it runs a commit
    value_max_bytes = 1 << 20

    def __init__(self, url: str, prefix: str = "", *, requires_persistence: bool = True) -> None:
        """Create the Redis clients. Raises: ConfigError if the URL is invalid.

        If `requires_persistence` is set, `prepare` and `check` reject a Redis server that may lose acknowledged writes.
        """
        self._prefix = prefix.encode()
        self._requires_persistence = requires_persistence
        self._trouble = ""
        self._client = _client(url, REPLY_MAX_S)
        self._prober = _client(url, CHECK_MAX_S)
        self._commit: Any = self._client.register_script(_COMMIT)
        self._scan: Any = self._client.register_script(_SCAN)
        self._absent = self._name(b"", b"absent")

    def prepare(self) -> None:
        """Raise MetadataUnavailable if the server cannot be reached or may lose acknowledged writes."""
        problem = self._retried(lambda: self._find_problem(self._client))
        if problem:
            raise MetadataUnavailable(problem)

    def close(self) -> None:
        self._client.close()
        self._prober.close()

    def get(self, scope: bytes, key: bytes) -> Entry | None:
        found = self._read("HGET", self._name(scope, b"v"), key)
        return None if found is None else _entry(found)

    def get_many(self, scope: bytes, keys: Sequence[bytes]) -> Sequence[Entry | None]:
        found = self._read("HMGET", self._name(scope, b"v"), *keys)
        return [None if each is None else _entry(each) for each in found]

    def scan(self, scope: bytes, start: bytes, end: bytes, limit: int) -> Sequence[tuple[bytes, Entry]]:
        found: list[tuple[bytes, Entry]] = []
        first = b"[" + start
        while len(found) < limit:
            asked = min(limit - len(found), _SCAN_MAX)
            names = self._name(scope, b"k"), self._name(scope, b"v")
            keys, values = self._read("EVALSHA", self._scan.sha, len(names), *names, first, b"(" + end, asked)
            found += [(key, _entry(value)) for key, value in zip(keys, values, strict=True)]
            if len(keys) < asked:
                break
            first = b"(" + keys[-1]
        return found

    def commit(self, scope: bytes, batch: Batch) -> None:
        if self._trouble:
            # If the server is still down, fail before sending the commit, so that the outcome is not in doubt.
            self._read("PING")
        checks: list[bytes] = []
        for key, token in batch.checks.items():
            checks += [key, b"" if token is None else int(token).to_bytes(TOKEN_BYTES, "big")]
        writes: list[bytes] = []
        for key, value in batch.writes.items():
            writes += [key, b"" if value is None else b"=" + value]
        for key, amounts in batch.additions.items():
            writes += [key, b"+" + dump(amounts)]
        # The commit token has a random id. The script records the outcome in it, and keeps it for COMMIT_TOKEN_TTL_S.
        commit_token = self._name(scope, b"m" + secrets.token_bytes(12))
        names = [self._name(scope, b"k"), self._name(scope, b"v"), self._name(scope, b"n"), commit_token]
        arguments = [COMMIT_TOKEN_TTL_S, len(batch.checks), *checks, *writes]
        sent_s = time.monotonic()
        try:
            outcome = self._commit(keys=names, args=arguments)
        except redis.RedisError as error:
            is_reply = isinstance(error, redis.ResponseError)
            self._leave_replica(error)
            if is_reply and any(each in str(error) for each in _REJECTIONS):
                raise self._failed(error) from error
            if self._was_applied(commit_token, sent_s, error):
                return
            raise (self._failed(error) if is_reply else Conflict()) from error
        if outcome == b"conflict":
            raise Conflict
        if outcome == b"large":
            self.commit(scope, self._without_additions(scope, batch))
        elif outcome != b"done":
            raise OutcomeUnknown

    def check(self) -> Health:
        try:
            problem = self._find_problem(self._prober)
        except redis.RedisError as error:
            self._leave_replica(error)
            return Health(False, self._failed(error).advice)
        self._trouble = problem
        return Health(not problem, problem)

    def trouble(self) -> str:
        return self._trouble

    def _without_additions(self, scope: bytes, batch: Batch) -> Batch:
        """Return an equivalent batch that checks and writes the counters instead of adding to them."""
        plain = Batch(dict(batch.checks), dict(batch.writes))
        for key, entry in zip(batch.additions, self.get_many(scope, list(batch.additions)), strict=True):
            plain.checks[key] = entry.token if entry else None
            plain.writes[key] = added(entry.value if entry else None, batch.additions[key])
        return plain

    def _find_problem(self, client: redis.Redis) -> str:
        """Return why the server cannot be used, or an empty string if it can."""
        client.ping()  # unlike INFO, PING fails while the server is loading its data
        info: dict[str, Any] = client.info()
        if info.get("role") == "slave":
            self._disconnect()
            return _IS_REPLICA
        if info.get("maxmemory") and info.get("maxmemory_policy", "noeviction") != "noeviction":
            return "Redis deletes keys when its memory is full. Start it with --maxmemory-policy noeviction."
        return _persistence_problem(client, info) if self._requires_persistence else ""

    def _was_applied(self, commit_token: bytes, sent_s: float, error: Exception) -> bool:
        """Find out whether Redis applied a commit, after the reply to that commit was lost.

        If the result is False, the commit has also been blocked, so that it cannot take effect if it reaches Redis
        late.

        Raises: OutcomeUnknown.
        """

        def give_up() -> object:
            try:
                self._client.set(commit_token, b"never", nx=True, ex=NEVER_S)
                return self._client.get(commit_token)
            except redis.RedisError as failure:
                self._leave_replica(failure)
                raise

        with suppress(redis.RedisError):
            outcome = retry(give_up, redis.RedisError, every(0.1, for_s=UNKNOWN_MAX_S))
            if outcome == b"done":
                return True
            # After COMMIT_TOKEN_TTL_S, "never" proves nothing, because an earlier "done" may have expired.
            if outcome == b"never" and time.monotonic() - sent_s < COMMIT_TOKEN_TTL_S:
                return False
        self._failed(error)
        raise OutcomeUnknown from error

    def _name(self, scope: bytes, suffix: bytes) -> bytes:
        # The braces put a whole scope into one hash slot, so the layout also suits Redis Cluster.
        # The scope is hex-encoded, because a brace in it would end the hash tag early.
        return b"%b{%b}%b" % (self._prefix, scope.hex().encode(), suffix)

    def _read(self, *command: bytes | str | int) -> Any:
        """Run a read command on the primary, and return its reply. Raises: MetadataUnavailable."""

        def send() -> Any:
            # After a failover, the old primary becomes a replica but keeps its connections open, so it may return stale
            # data. To detect this, follow the read with a no-op write in the same round trip. A replica rejects the
            # write, and `_retried` then reconnects.
            both: Any = self._client.pipeline(transaction=False)
            return both.execute_command(*command).hdel(self._absent, "").execute(raise_on_error=False)

        def attempt() -> Any:
            found, written = send()
            # Load the script, because falling back to EVAL would need an additional permission in the user's ACL.
            if isinstance(found, NoScriptError):
                self._client.script_load(_SCAN)
                found, written = send()
            if isinstance(found, redis.RedisError):
                raise found
            if _is_replica_error(written):  # ignore other write errors: a primary still has the newest data
                raise written
            return found

        return self._retried(attempt)

    def _retried[T](self, call: Callable[[], T]) -> T:
        """Run a read, retrying once if the connection was lost or reached a replica. Raises: MetadataUnavailable."""
        try:
            try:
                found = call()
            except BusyLoadingError:
                raise
            except redis.RedisError as error:
                if not (self._leave_replica(error) or isinstance(error, redis.ConnectionError)):
                    raise
                found = call()
        except redis.RedisError as error:
            raise self._failed(error) from error
        self._trouble = ""
        return found

    def _leave_replica(self, error: Exception) -> bool:
        """Return whether the error shows that the server is a replica.

        If so, also close the idle connections, because a new connection may reach the primary.
        """
        if _is_replica_error(error):
            self._disconnect()
        return _is_replica_error(error)

    def _disconnect(self) -> None:
        for client in (self._client, self._prober):
            # Connections that are in use will get their own errors.
            client.connection_pool.disconnect(inuse_connections=False)

    def _failed(self, error: Exception) -> MetadataUnavailable:
        self._trouble = _IS_REPLICA if _is_replica_error(error) else f"Redis: {error}"
        return (MetadataDenied if isinstance(error, redis.AuthenticationError) else MetadataUnavailable)(self._trouble)


def _is_replica_error(reply: object) -> bool:
    return isinstance(reply, redis.ResponseError) and any(each in str(reply) for each in _REPLICA_ERRORS)


def _client(url: str, timeout_s: float) -> redis.Redis:
    """Return a Redis client with this timeout and no retries. Raises: ConfigError."""
    try:
        return redis.Redis.from_url(
            url, socket_timeout=timeout_s, socket_connect_timeout=timeout_s, retry=Retry(NoBackoff(), 0)
        )
    except ValueError, TypeError:  # these errors' messages may quote the password
        raise ConfigError(
            "metadata.redis.url: expected a URL such as redis://host:6379/0, with valid options after the ?. "
            "For a password, put :password@ before the host, and percent-encode special characters: / is %2F"
        ) from None


def _persistence_problem(client: redis.Redis, info: dict[str, Any]) -> str:
    """Return why the server may lose acknowledged writes, or an empty string if it is configured to keep them."""
    if not info.get("aof_enabled"):
        return f"Redis keeps nothing when it stops. {_ADVICE}"
    if info.get("aof_last_write_status", "ok") != "ok":
        return "Redis cannot write its append-only file: aof_last_write_status is not ok."
    if _setting(client, "appendfsync") not in ("always", None):  # see `hides_settings`
        return f"Redis may lose the last second of writes when it stops. {_ADVICE}"
    if _setting(client, _SKIPS_FSYNC) == "yes":
        return f"Redis may lose acknowledged writes while it rewrites its AOF or saves a snapshot. {_ADVICE}"
    return ""


def hides_settings(url: str) -> bool:
    """Return whether the server answers, but does not say when it syncs. Managed services often disable CONFIG."""
    with _client(url, REPLY_MAX_S) as client:
        try:
            client.ping()
            return _setting(client, "appendfsync") is None
        except redis.RedisError:
            return False


def _setting(client: redis.Redis, name: str) -> str | None:
    try:
        value = client.config_get(name).get(name)
    except redis.ResponseError:
        return None
    return value.decode() if isinstance(value, bytes) else value


_SKIPS_FSYNC: Final = "no-appendfsync-on-rewrite"
_IS_REPLICA: Final = "Redis is a replica and accepts no writes. metadata.redis.url must name the primary."
_ADVICE: Final = (
    f"Start it with --appendonly yes --appendfsync always --{_SKIPS_FSYNC} no, or set "
    "metadata.redis.require_persistence to false for a store that may be lost."
)


def _entry(found: bytes) -> Entry:
    return Entry(found[TOKEN_BYTES:], int.from_bytes(found[:TOKEN_BYTES], "big"))


@in_threads(except_for=GROUPED_METHODS)
class RedisStore(GroupingStore, ServerStore):
    backup_advice = "Copy the files of Redis, as its manual describes: first the metadata, then the objects."

    @classmethod
    def from_config(cls, config: Config) -> Self:
        settings = config.metadata.redis
        if not settings.url:
            raise ConfigError(
                "metadata.redis.url: is needed, such as redis://host:6379/0. "
                "For a password, put :password@ before the host"
            )
        return cls(
            RedisKeyspace(settings.url, settings.prefix, requires_persistence=settings.require_persistence),
            inline_max_bytes=INLINE_MAX_BYTES,
        )
