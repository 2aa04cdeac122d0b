"""The metadata engine for Azure Cosmos DB (API for NoSQL). Each key-value pair is a document with these fields:

    s       the partition key, which identifies the group of keys (scope) that one commit can change atomically
    id      a digest of the key, because a key can exceed the maximum length of an id
    k       the key, encoded as a string that sorts like its bytes (invariant I6 in DESIGN.md)
    v       the value
    t       a token that identifies this version of the value: a new random string for each write

A commit is one call of a stored procedure (cosmos.js). The account's default consistency must be Strong. With any other
level, one server may read data that another has already replaced.

A stored procedure reads from a snapshot, and conflicts only with procedures that write the same documents. A commit may
also depend on a key that it does not change. To detect a concurrent change to that key, the commit rewrites the key
with its existing value.
Source: "Stored procedures, triggers, and UDFs" and "Transactions and optimistic concurrency control", Azure Cosmos DB
documentation.

After a conflict, the engine reads the keys again and retries the commit. A throttled request is retried after the delay
that the service specifies. Source: "Designing resilient applications with Azure Cosmos DB SDKs".
"""

from __future__ import annotations

import base64
import hashlib
import secrets
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import cached_property
from importlib import resources
from itertools import islice
from typing import TYPE_CHECKING, Any, Final, Self

from azure.core.exceptions import AzureError
from azure.cosmos import ContainerProxy, CosmosClient, PartitionKey
from azure.cosmos.exceptions import CosmosHttpResponseError, CosmosResourceExistsError, CosmosResourceNotFoundError

from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.domain.errors import MetadataTooLarge, SlowDown
from bleepstore.domain.types import Health
from bleepstore.metadata.base import MetadataUnavailable, OutcomeUnknown
from bleepstore.metadata.kv.key_encoding import from_text, to_text
from bleepstore.metadata.kv.keyspace import Batch, Conflict, Entry, Keyspace
from bleepstore.metadata.kv.store import ServerStore
from bleepstore.metadata.threads import in_threads
from bleepstore.runtime.back_off import every, retry

if TYPE_CHECKING:
    from azure.identity import DefaultAzureCredential

INLINE_MAX_BYTES: Final = 65_536  # documents and requests are both limited to 2 MB
REPLY_MAX_S: Final = 10
CHECK_MAX_S: Final = 0.8
UNKNOWN_MAX_S: Final = 10.0  # time allowed to determine the outcome of a commit whose response was lost
# Increment the number when the procedure changes, because older servers still call the old one.
PROCEDURE: Final = "bleepstore-commit-1"
THROTTLED_MAX: Final = 9  # retries of one throttled call
THROTTLED_MAX_S: Final = 5.0  # total time for those retries, after which the client gets SlowDown
PAUSE_S: Final = 0.1  # the retry delay if the service does not specify one
# Thrown by cosmos.js when the service throttles it.
THROTTLED_MESSAGE: Final = "there was no time for all of the commit"
TOO_LARGE: Final = 413
TOO_MANY: Final = 429
THROWN: Final = 400  # the procedure threw an error and was rolled back; the substatus is that error's status
RETRY_WITH: Final = 449
CONFLICTS: Final = (409, 412, RETRY_WITH)  # another procedure has written the same document
# These statuses prove that the request changed nothing.
REJECTIONS: Final = (THROWN, 401, 403, 404, TOO_LARGE, TOO_MANY, RETRY_WITH)

_SCAN: Final = "SELECT TOP {limit} c.k, c.v, c.t FROM c WHERE c.k >= @start AND c.k < @end ORDER BY c.k"
# Index only the keys, which scans need. Indexing the values too would double the cost.
_INDEXES: Final = {"indexingMode": "consistent", "includedPaths": [{"path": "/k/?"}], "excludedPaths": [{"path": "/*"}]}


class _Attempts:
    """Counts how many of the HTTP requests sent for one SDK call may have taken effect.

    One call can send several requests, because the SDK retries automatically after some errors, such as 503. Every
    request counts unless the service's response shows that it was rejected.
    """

    def __init__(self) -> None:
        self.unrejected = 0  # requests that were sent and not rejected

    def options(self) -> dict[str, Any]:
        # The retries that `retry_connect` allows would bypass the hooks.
        return {"raw_request_hook": self._sent, "raw_response_hook": self._received, "retry_connect": 0}

    def _sent(self, _: object) -> None:
        self.unrejected += 1

    def _received(self, response: Any) -> None:
        self.unrejected -= response.http_response.status_code in REJECTIONS


class CosmosKeyspace(Keyspace):
    name = "cosmos"
    shared = True
    is_remote = True
    value_max_bytes = 1_000_000

    def __init__(self, database: str, container: str, endpoint: str = "", connection_string: str = "") -> None:
        """Authenticate with `connection_string` if given, and otherwise with the machine's or pod's Azure identity."""
        self._database = database
        self._container = container
        self._endpoint = endpoint
        self._connection_string = connection_string
        # Idle clients. Each is used by one thread at a time, because a query reads its continuation token from the
        # client, where another thread's request could overwrite it.
        self._idle: list[CosmosClient] = []

    def prepare(self) -> None:
        """Create the database, the container and the stored procedure if they are missing.

        Raises: MetadataUnavailable if a request to Cosmos DB fails, or if the account's consistency level is too weak.
        """
        try:
            with self._client() as client:
                self._prepare(client)
        except AzureError as error:
            raise _unavailable(error) from error

    def close(self) -> None:
        while self._idle:
            self._idle.pop().__exit__()  # type: ignore[no-untyped-call]  # it has no `close`

    def get(self, scope: bytes, key: bytes) -> Entry | None:
        def read(items: ContainerProxy) -> Entry | None:
            try:
                return _entry(items.read_item(_id(key), scope.hex()))
            except CosmosResourceNotFoundError as error:
                # A 404 can also mean that the whole container is missing. Such a 404 either has a substatus, or is the
                # response to the client's initial request for the container rather than for the document.
                response: Any = error.response
                if error.sub_status or _id(key) not in response.request.url:
                    raise
                return None

        return self._read(read)

    def scan(self, scope: bytes, start: bytes, end: bytes, limit: int) -> Sequence[tuple[bytes, Entry]]:
        if limit < 1 or end <= start:
            return []

        def read(items: ContainerProxy) -> list[dict[str, Any]]:
            bounds: list[dict[str, object]] = [
                {"name": "@start", "value": to_text(start)},
                {"name": "@end", "value": to_text(end)},
            ]
            pages = items.query_items(
                _SCAN.format(limit=limit), parameters=bounds, partition_key=scope.hex(), max_item_count=limit
            )
            return list(islice(pages, limit))

        return [(from_text(each["k"]), _entry(each)) for each in self._read(read)]

    def commit(self, scope: bytes, batch: Batch) -> None:
        commit_token, attempts = _new_commit_token(), _Attempts()
        checks = [[_id(key), token] for key, token in batch.checks.items()]
        writes = [_document(scope, key, value) for key, value in batch.writes.items()]
        writes += self._rewrites(scope, batch)
        try:
            outcome = self._call(scope, commit_token, False, checks, writes, **attempts.options())
        except AzureError as error:
            if (
                isinstance(error, CosmosHttpResponseError)
                and error.status_code in REJECTIONS
                and not attempts.unrejected
            ):
                raise _rejection(error) from error
            outcome = self._outcome(scope, commit_token, error)
        else:
            if outcome != "done" and attempts.unrejected > 1:  # an earlier attempt may still be in flight
                outcome = self._outcome(scope, commit_token, None)
        if outcome != "done":
            raise Conflict

    def check(self) -> Health:
        try:
            with self._client() as client:
                self._items(client).read(timeout=CHECK_MAX_S, connection_timeout=CHECK_MAX_S, read_timeout=CHECK_MAX_S)
        except (AzureError, MetadataUnavailable) as error:
            return Health(False, _unavailable(error).advice)
        return Health(ok=True)

    # -- helpers -------------------------------------------------------------------------------------------------

    def _prepare(self, client: CosmosClient) -> None:
        consistency = client.get_database_account().ConsistencyPolicy
        level = consistency.get("defaultConsistencyLevel") if consistency else None
        if level != "Strong":
            raise MetadataUnavailable(
                f"Cosmos DB: the account's default consistency is {level}. Set it to Strong: otherwise a server "
                "may read data that another server has already replaced."
            )
        database = client.create_database_if_not_exists(self._database)
        container = database.create_container_if_not_exists(
            self._container, PartitionKey("/s"), indexing_policy=_INDEXES, default_ttl=-1
        )
        # An Azure identity may call stored procedures but not read or create them, so call it to see if it exists.
        try:
            self._call(b"any", _new_commit_token(), True, [], [])
        except CosmosResourceNotFoundError:
            code = resources.files("bleepstore.metadata.engines").joinpath("cosmos.js").read_text(encoding="utf-8")
            with suppress(CosmosResourceExistsError):
                container.scripts.create_stored_procedure({"id": PROCEDURE, "body": code})

    def _rewrites(self, scope: bytes, batch: Batch) -> Iterator[dict[str, Any]]:
        """Yield a no-op write for each key that the batch requires to be unchanged but does not write.

        Cosmos DB detects conflicts only between writes. Without the no-op write, a concurrent change to the key would
        go unnoticed.

        Raises: Conflict if one of these keys has already changed.
        """
        # Generating these writes in cosmos.js would require installing a new version of that stored procedure. A server
        # that authenticates with an Azure identity is not permitted to do that, so they are generated here.
        for key, token in batch.checks.items():
            if token is None and batch.writes.get(key) is None:
                yield {"id": _id(key), "s": scope.hex()}
                yield _document(scope, key, None)
            elif key not in batch.writes:
                entry = self.get(scope, key)
                if entry is None or entry.token != token:
                    raise Conflict
                yield _document(scope, key, entry.value) | {"t": token}

    def _call(self, scope: bytes, *values: Any, **options: Any) -> str:
        given: list[Any] = [scope.hex(), *values]
        outcome: str = self._retry_throttled(
            lambda items: items.scripts.execute_stored_procedure(
                PROCEDURE, partition_key=scope.hex(), params=given, **options
            )
        )
        return outcome

    def _outcome(self, scope: bytes, commit_token: str, error: Exception | None) -> str:
        """Determine the outcome of a commit whose response was lost.

        If the commit has been applied, return "done". Otherwise cancel it, so that a delayed request cannot apply it
        later, and return "never".

        Raises: OutcomeUnknown if the service gives no result within UNKNOWN_MAX_S seconds.
        """
        with suppress(AzureError):
            pauses_s = every(0.2, for_s=UNKNOWN_MAX_S)
            return retry(lambda: self._call(scope, commit_token, True, [], []), AzureError, pauses_s)
        raise OutcomeUnknown from error

    def _read[T](self, call: Callable[[ContainerProxy], T]) -> T:
        """Run a read, retrying while it is throttled. Raises: SlowDown, MetadataUnavailable."""
        try:
            return self._retry_throttled(call)
        except AzureError as error:
            raise (SlowDown() if _is_throttled(error) else _unavailable(error)) from error

    def _retry_throttled[T](self, call: Callable[[ContainerProxy], T]) -> T:
        """Run `call`, retrying while the service throttles it. Raises: AzureError.

        The SDK's own retries are not enough: it retries only twice, and does not recognise throttling inside a stored
        procedure.
        """
        until_s = time.monotonic() + THROTTLED_MAX_S
        with self._client() as client:
            for _ in range(THROTTLED_MAX):
                try:
                    return call(self._items(client))
                except CosmosHttpResponseError as error:
                    pause_s = float(error.headers.get("x-ms-retry-after-ms", 0)) / 1_000 or PAUSE_S
                    if not _is_throttled(error) or time.monotonic() + pause_s > until_s:
                        raise
                time.sleep(pause_s)
            return call(self._items(client))

    def _items(self, client: CosmosClient) -> ContainerProxy:
        return client.get_database_client(self._database).get_container_client(self._container)

    @contextmanager
    def _client(self) -> Iterator[CosmosClient]:
        """Borrow a client from the pool, creating one if none is idle. Raises: AzureError."""
        try:
            client = self._idle.pop()
        except IndexError:
            client = self._new_client()
        try:
            yield client
        finally:
            self._idle.append(client)

    def _new_client(self) -> CosmosClient:
        """Return a new client. Creating it fetches the account's endpoints from the service. Raises: AzureError."""
        limits: dict[str, Any] = {"connection_timeout": REPLY_MAX_S, "read_timeout": REPLY_MAX_S, "retry_total": 2}
        if self._connection_string:
            return CosmosClient.from_connection_string(self._connection_string, **limits)
        return CosmosClient(self._endpoint, self._identity, **limits)

    @cached_property
    def _identity(self) -> DefaultAzureCredential:
        """The Azure credential of the machine or pod. All clients share it, so that they share its token cache."""
        from azure.identity import DefaultAzureCredential

        return DefaultAzureCredential()


def _new_commit_token() -> str:
    return f"mark-{secrets.token_hex(16)}"


def _id(key: bytes) -> str:
    return hashlib.sha256(key).hexdigest()


def _document(scope: bytes, key: bytes, value: bytes | None) -> dict[str, Any]:
    if value is None:
        return {"id": _id(key), "isGone": True}
    text = base64.b64encode(value).decode()
    return {"id": _id(key), "s": scope.hex(), "k": to_text(key), "v": text, "t": secrets.token_hex(8)}


def _entry(document: dict[str, Any]) -> Entry:
    return Entry(base64.b64decode(document["v"]), document["t"])


def _status(error: CosmosHttpResponseError) -> int | None:
    """Return the HTTP status of a failed request.

    If the stored procedure threw an error, return the status of the operation that failed inside the procedure.
    """
    return error.sub_status if error.status_code == THROWN else error.status_code


def _is_throttled(error: AzureError) -> bool:
    if not isinstance(error, CosmosHttpResponseError):
        return False
    return _status(error) == TOO_MANY or (error.status_code == THROWN and THROTTLED_MESSAGE in str(error))


def _rejection(error: CosmosHttpResponseError) -> Exception:
    if _status(error) in CONFLICTS:
        return Conflict()
    if _status(error) == TOO_LARGE:
        return MetadataTooLarge(
            "With the metadata engine cosmos, a change and all settings of its bucket are limited to 1.5 MB in total. "
            "Make them smaller."
        )
    return SlowDown() if _is_throttled(error) else _unavailable(error)


def _unavailable(error: AzureError | MetadataUnavailable) -> MetadataUnavailable:
    message = error.message or str(error)
    return MetadataUnavailable(f"Cosmos DB: {message.strip().partition(chr(10))[0]}")


@in_threads()
class CosmosStore(ServerStore):
    backup_advice = "Use the continuous backups of Cosmos DB."

    @classmethod
    def from_config(cls, config: Config) -> Self:
        settings = config.metadata.cosmos
        if not settings.endpoint and not settings.connection_string:
            raise ConfigError("metadata.cosmos: endpoint or connection_string is needed")
        keyspace = CosmosKeyspace(settings.database, settings.container, settings.endpoint, settings.connection_string)
        return cls(keyspace, inline_max_bytes=INLINE_MAX_BYTES)
