"""The Cosmos DB engine, for its API for NoSQL.

    s       the partition key: the scope
    id      a digest of the key, because ids are too short for long keys
    k       the key as a text in the order of its bytes (I6)
    v, t    the value, and the token: a random text for each write

A commit is one call of a stored procedure (cosmos.js). The account's default consistency has to be Strong: with any other,
a server may read what another one has already replaced.

A procedure reads a snapshot, and conflicts only with those that write the same documents. So a commit writes every key that
it checks, unchanged if need be. Source: "Stored procedures, triggers, and UDFs" and "Transactions and optimistic concurrency
control", Azure Cosmos DB documentation.

After a conflict the store reads again and retries. A throttled request is repeated after the pause that the service asks for.
Source: "Designing resilient applications with Azure Cosmos DB SDKs".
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
from typing import TYPE_CHECKING, Any, Final, Self, TypeVar

from azure.core.exceptions import AzureError
from azure.cosmos import ContainerProxy, CosmosClient, PartitionKey
from azure.cosmos.exceptions import CosmosHttpResponseError, CosmosResourceExistsError, CosmosResourceNotFoundError

from bleepstore.config.kinds import ConfigError
from bleepstore.domain.errors import MetadataTooLarge, SlowDown
from bleepstore.domain.types import Health
from bleepstore.metadata.base import MetadataUnavailable, OutcomeUnknown
from bleepstore.metadata.kv.key_encoding import from_text, to_text
from bleepstore.metadata.kv.keyspace import Batch, Conflict, Entry, Keyspace
from bleepstore.metadata.kv.store import ServerStore
from bleepstore.metadata.threads import in_threads

if TYPE_CHECKING:
    from azure.identity import DefaultAzureCredential

    from bleepstore.config import Config

INLINE_MAX_BYTES: Final = 65_536  # a document has at most 2 MB, and a call as well
ANSWER_MAX_S: Final = 10
CHECK_MAX_S: Final = 0.8
UNKNOWN_MAX_S: Final = 10.0  # for finding out what became of a commit whose answer was lost
PROCEDURE: Final = "bleepstore-commit-1"  # a changed one gets another number, for older servers still call theirs
THROTTLED_MAX: Final = 9  # pauses of one call
THROTTLED_MAX_S: Final = 5.0  # for all of them. Then the client is told to slow down
PAUSE_S: Final = 0.1  # where the service does not say how long to wait
NO_TIME: Final = "there was no time for all of the commit"  # cosmos.js throws it when the service throttles it
TOO_LARGE: Final = 413
TOO_MANY: Final = 429
THROWN: Final = 400  # the procedure threw an error and was rolled back; the substatus is that error's status
RETRY_WITH: Final = 449
CONFLICTS: Final = (409, 412, RETRY_WITH)  # another procedure has written the same document
REFUSALS: Final = (THROWN, 401, 403, 404, TOO_LARGE, TOO_MANY, RETRY_WITH)  # the attempt has changed nothing

_SCAN: Final = "SELECT TOP {limit} c.k, c.v, c.t FROM c WHERE c.k >= @start AND c.k < @end ORDER BY c.k"
# Only keys are looked up in order. An index of the values would cost as much as the rest.
_INDEXES: Final = {"indexingMode": "consistent", "includedPaths": [{"path": "/k/?"}], "excludedPaths": [{"path": "/*"}]}

T = TypeVar("T")


class _Attempts:
    """Counts the requests of one call, which the SDK repeats on its own after some errors, such as 503."""

    def __init__(self) -> None:
        self.unrefused = 0  # requests that were sent and not refused

    def options(self) -> dict[str, Any]:
        # The retries that `retry_connect` allows would bypass the hooks.
        return {"raw_request_hook": self._sent, "raw_response_hook": self._answered, "retry_connect": 0}

    def _sent(self, _: object) -> None:
        self.unrefused += 1

    def _answered(self, response: Any) -> None:
        self.unrefused -= response.http_response.status_code in REFUSALS


class CosmosKeyspace(Keyspace):
    name = "cosmos"
    shared = True
    is_remote = True
    value_max_bytes = 1_000_000

    def __init__(self, database: str, container: str, endpoint: str = "", connection_string: str = "") -> None:
        """Without a connection string the machine's identity is used."""
        self._database = database
        self._container = container
        self._endpoint = endpoint
        self._connection_string = connection_string
        # Clients that no thread uses. A query asks the client for the mark of its next page, which another thread's
        # request may have replaced: so each client has one user at a time.
        self._free: list[CosmosClient] = []

    def prepare(self) -> None:
        """Create what is missing. Raises: MetadataUnavailable, also if the consistency is too weak."""
        try:
            with self._client() as client:
                self._prepare(client)
        except AzureError as error:
            raise _unavailable(error) from error

    def open(self) -> None:
        """Do nothing: connections are made when they are needed."""

    def close(self) -> None:
        while self._free:
            self._free.pop().__exit__()  # type: ignore[no-untyped-call]  # it has no `close`

    def get(self, scope: bytes, key: bytes) -> Entry | None:
        def read(items: ContainerProxy) -> Entry | None:
            try:
                return _entry(items.read_item(_id(key), scope.hex()))
            except CosmosResourceNotFoundError as error:
                # A missing container shows in a substatus, or in the request with which the client first asks for it.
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
        mark, attempts = _new_mark(), _Attempts()
        checks = [[_id(key), token] for key, token in batch.checks.items()]
        writes = [_document(scope, key, value) for key, value in batch.writes.items()]
        writes += self._rewrites(scope, batch)
        try:
            outcome = self._call(scope, mark, False, checks, writes, **attempts.options())
        except AzureError as error:
            if isinstance(error, CosmosHttpResponseError) and error.status_code in REFUSALS and not attempts.unrefused:
                raise _refusal(error) from error
            outcome = self._outcome(scope, mark, error)
        else:
            if outcome != "done" and attempts.unrefused > 1:  # an earlier attempt may still be on its way
                outcome = self._outcome(scope, mark, None)
        if outcome != "done":
            raise Conflict

    def check(self) -> Health:
        try:
            with self._client() as client:
                self._items(client).read(timeout=CHECK_MAX_S, connection_timeout=CHECK_MAX_S, read_timeout=CHECK_MAX_S)
        except (AzureError, MetadataUnavailable) as error:
            return Health(False, _unavailable(error).advice)
        return Health(ok=True)

    # -- parts ---------------------------------------------------------------------------------------------------

    def _prepare(self, client: CosmosClient) -> None:
        consistency = client.get_database_account().ConsistencyPolicy
        level = consistency.get("defaultConsistencyLevel") if consistency else None
        if level != "Strong":
            raise MetadataUnavailable(
                f"Cosmos DB: the account's default consistency is {level}. Set it to Strong: otherwise a server may read what "
                "another one has already replaced."
            )
        database = client.create_database_if_not_exists(self._database)
        container = database.create_container_if_not_exists(
            self._container, PartitionKey("/s"), indexing_policy=_INDEXES, default_ttl=-1
        )
        # An identity may call stored procedures, but neither read nor create them. So a call shows whether it is there.
        try:
            self._call(b"any", _new_mark(), True, [], [])
        except CosmosResourceNotFoundError:
            code = resources.files("bleepstore.metadata.kv").joinpath("cosmos.js").read_text(encoding="utf-8")
            with suppress(CosmosResourceExistsError):
                container.scripts.create_stored_procedure({"id": PROCEDURE, "body": code})

    def _rewrites(self, scope: bytes, batch: Batch) -> Iterator[dict[str, Any]]:
        """Yield writes that change nothing, for the checked keys that the batch itself does not change.

        They are made here and not in the procedure, because a machine's identity cannot install a new one.
        Raises: Conflict.
        """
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
        outcome: str = self._patiently(
            lambda items: items.scripts.execute_stored_procedure(
                PROCEDURE, partition_key=scope.hex(), params=given, **options
            )
        )
        return outcome

    def _outcome(self, scope: bytes, mark: str, error: Exception | None) -> str:
        """Find out whether a commit has happened whose answer was lost. If not, it cannot happen any more.

        Raises: OutcomeUnknown.
        """
        until_s = time.monotonic() + UNKNOWN_MAX_S
        while time.monotonic() < until_s:
            try:
                return self._call(scope, mark, True, [], [])
            except AzureError:
                time.sleep(0.2)
        raise OutcomeUnknown from error

    def _read(self, call: Callable[[ContainerProxy], T]) -> T:
        """Raises: SlowDown, MetadataUnavailable."""
        try:
            return self._patiently(call)
        except AzureError as error:
            raise (SlowDown() if _is_throttled(error) else _unavailable(error)) from error

    def _patiently(self, call: Callable[[ContainerProxy], T]) -> T:
        """Make a call, and repeat it while it is throttled. Raises: AzureError.

        The SDK repeats a request only twice, and does not know of throttling inside a procedure.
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
        """Lend a client. Raises: AzureError."""
        try:
            client = self._free.pop()
        except IndexError:
            client = self._made()
        try:
            yield client
        finally:
            self._free.append(client)

    def _made(self) -> CosmosClient:
        """Return a new client, which has asked the account where it is. Raises: AzureError."""
        limits: dict[str, Any] = {"connection_timeout": ANSWER_MAX_S, "read_timeout": ANSWER_MAX_S, "retry_total": 2}
        if self._connection_string:
            return CosmosClient.from_connection_string(self._connection_string, **limits)
        return CosmosClient(self._endpoint, self._identity, **limits)

    @cached_property
    def _identity(self) -> DefaultAzureCredential:
        """The machine's or pod's, which keeps its tokens for all clients."""
        from azure.identity import DefaultAzureCredential

        return DefaultAzureCredential()


def _new_mark() -> str:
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
    """Return the status of a request, or that of the operation at which its procedure has failed."""
    return error.sub_status if error.status_code == THROWN else error.status_code


def _is_throttled(error: AzureError) -> bool:
    if not isinstance(error, CosmosHttpResponseError):
        return False
    return _status(error) == TOO_MANY or (error.status_code == THROWN and NO_TIME in str(error))


def _refusal(error: CosmosHttpResponseError) -> Exception:
    if _status(error) in CONFLICTS:
        return Conflict()
    if _status(error) == TOO_LARGE:
        return MetadataTooLarge(
            "With the metadata engine cosmos, a change may have 1.5 MB together with all settings of its bucket. Make them "
            "shorter."
        )
    return SlowDown() if _is_throttled(error) else _unavailable(error)


def _unavailable(error: Exception) -> MetadataUnavailable:
    said = getattr(error, "message", None) or str(error)
    return MetadataUnavailable(f"Cosmos DB: {said.strip().partition(chr(10))[0]}")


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


__all__ = ["CosmosKeyspace", "CosmosStore"]
