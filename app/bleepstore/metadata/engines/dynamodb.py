"""The metadata engine for Amazon DynamoDB. Each key-value entry is an item with these attributes:

    s    the scope (partition key): a group of entries, such as one bucket's, that a commit can change together
    k    the entry's key (sort key), as binary, which DynamoDB orders by unsigned bytes (I6 in app/DESIGN.md)
    v    the value
    t    the version stamp (`token` in the code): a random string that changes with each write, to detect conflicts

All reads are strongly consistent, and scans are queries by sort key. A commit is one TransactWriteItems call, which is
safe to resend because DynamoDB recognises its ClientRequestToken. dynamodb_guards.py stops concurrent commits in a
bucket from cancelling each other.

Source: "TransactWriteItems" and "Query", Amazon DynamoDB API reference.
"""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final, Self

import boto3
from botocore.config import Config as ClientConfig
from botocore.exceptions import (
    BotoCoreError,
    ClientError,
    ConnectTimeoutError,
    EndpointConnectionError,
    NoCredentialsError,
)

from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.domain.errors import KeyTooLongError, MetadataTooLarge, S3Error, SlowDown
from bleepstore.domain.types import Health
from bleepstore.metadata.base import MetadataUnavailable, OutcomeUnknown
from bleepstore.metadata.engines import dynamodb_guards as guards
from bleepstore.metadata.kv.keyspace import BATCH_MAX, Batch, Conflict, Entry, Keyspace
from bleepstore.metadata.kv.layout import BUCKET
from bleepstore.metadata.kv.store import ServerStore
from bleepstore.metadata.threads import THREADS_MAX, in_threads

INLINE_MAX_BYTES: Final = 65_536
ITEM_MAX_BYTES: Final = 400 << 10
TRANSACTION_MAX_BYTES: Final = 4 << 20
SORT_KEY_MAX_BYTES: Final = 1_024
REPLY_MAX_S: Final = 5
CHECK_MAX_S: Final = 0.8
UNKNOWN_MAX_S: Final = 20.0  # time allowed for resending a commit whose response was lost
CREATION_MAX_S: Final = 30.0  # time allowed for a new table to become usable
# These errors and those in _BUSY prove that a transaction was not applied. TransactionInProgressException does not.
_REJECTIONS: Final = {
    "TransactionCanceledException",
    "ValidationException",
    "ResourceNotFoundException",
    "AccessDeniedException",
    "ExpiredTokenException",
    "IncompleteSignatureException",
    "InvalidSignatureException",
    "MissingAuthenticationTokenException",
    "UnrecognizedClientException",
}
_CONFLICTS: Final = {"ConditionalCheckFailed", "TransactionConflict"}
_BUSY: Final = {
    "ProvisionedThroughputExceededException",
    "ThrottlingException",
    "RequestLimitExceeded",
    "ProvisionedThroughputExceeded",
    "ThrottlingError",
}
_USABLE: Final = ("ACTIVE", "UPDATING")  # table statuses
_NOT_SENT: Final = (ConnectTimeoutError, EndpointConnectionError, NoCredentialsError)


class _Cancelled(Conflict):
    """DynamoDB cancelled a transaction.

    The attribute `busy` contains the keys that another transaction was using. The attribute `changed` contains the keys
    whose condition failed.
    """

    def __init__(self, keys: Sequence[bytes], error: ClientError) -> None:
        reasons = list(zip(keys, error.response.get("CancellationReasons", ()), strict=False))
        self.busy = {key for key, reason in reasons if reason.get("Code") == "TransactionConflict"}
        self.changed = {key for key, reason in reasons if reason.get("Code") == "ConditionalCheckFailed"}


class DynamoKeyspace(Keyspace):
    name = "dynamodb"
    shared = True
    is_remote = True
    value_max_bytes = 380_000

    def __init__(self, table: str, region: str = "", endpoint_url: str = "") -> None:
        self._table = table

        def client(timeout_s: float, attempts_max: int) -> Any:
            settings = ClientConfig(
                connect_timeout=timeout_s,
                read_timeout=timeout_s,
                max_pool_connections=THREADS_MAX + 2,
                retries={"total_max_attempts": attempts_max, "mode": "standard"},
            )
            return session.client("dynamodb", endpoint_url=endpoint_url or None, config=settings)

        try:
            session = boto3.session.Session(region_name=region or None)
            self._client = client(REPLY_MAX_S, 3)
            self._committer = client(REPLY_MAX_S, 1)  # botocore's retries would hide a lost response
            self._prober = client(CHECK_MAX_S, 1)
        except (BotoCoreError, ValueError) as error:
            raise ConfigError(f"metadata.dynamodb: {error}") from None

    def prepare(self) -> None:
        """Create the table if there is none, and wait until it is usable. Raises: MetadataUnavailable."""
        if self._status() is None:
            self._create()
        until_s = time.monotonic() + CREATION_MAX_S
        while (status := self._status()) in (None, "CREATING") and time.monotonic() < until_s:
            time.sleep(1)
        if status not in _USABLE:
            raise MetadataUnavailable(
                f"DynamoDB: the table {self._table} is {status or 'missing, and could not be created'}."
            )

    def close(self) -> None:
        for client in (self._client, self._committer, self._prober):
            client.close()

    def get(self, scope: bytes, key: bytes) -> Entry | None:
        if len(key) > SORT_KEY_MAX_BYTES:
            return None
        found = _read(
            lambda: self._client.get_item(TableName=self._table, Key=_item_key(scope, key), ConsistentRead=True)
        )
        item = found.get("Item")
        return None if item is None else _entry(item)

    def scan(self, scope: bytes, start: bytes, end: bytes, limit: int) -> Sequence[tuple[bytes, Entry]]:
        found: list[tuple[bytes, Entry]] = []
        if limit < 1 or end <= start:
            return found
        # BETWEEN includes its upper bound, and both bounds are truncated to SORT_KEY_MAX_BYTES. The query may therefore
        # return extra items, which are filtered out below.
        query: dict[str, Any] = {
            "TableName": self._table,
            "KeyConditionExpression": "s = :s AND k BETWEEN :start AND :end",
            "ExpressionAttributeValues": {
                ":s": {"B": scope},
                ":start": {"B": start[:SORT_KEY_MAX_BYTES] or b"\0"},
                ":end": {"B": end[:SORT_KEY_MAX_BYTES]},
            },
            "ConsistentRead": True,
        }
        while len(found) < limit:
            page = _read(lambda: self._client.query(**query, Limit=limit - len(found)))  # noqa: B023 - called at once
            found += [(_bytes(item["k"]), _entry(item)) for item in page["Items"] if start <= _bytes(item["k"]) < end]
            if "LastEvaluatedKey" not in page:
                break
            query["ExclusiveStartKey"] = page["LastEvaluatedKey"]
        return found

    def commit(self, scope: bytes, batch: Batch) -> None:
        if any(len(key) > SORT_KEY_MAX_BYTES for key in batch.writes):
            raise KeyTooLongError("With the metadata engine dynamodb, keys are limited to 970 bytes.")
        try:
            self._transact(scope, guards.with_guards(batch), guards.guarded_token())
        except _Cancelled as cancelled:
            token = guards.next_token(batch, cancelled.busy, cancelled.changed)
            if token is not None:
                self._rewrite_bucket(scope, batch.checks.get(BUCKET), token)
            raise

    def check(self) -> Health:
        try:
            self._prober.describe_table(TableName=self._table)
        except (ClientError, BotoCoreError) as error:
            return Health(False, _unavailable(error).advice)
        return Health(ok=True)

    # -- helpers -------------------------------------------------------------------------------------------------

    def _status(self) -> str | None:
        """Return the table's status, or None if it is not found. A new table may briefly be reported as not found."""
        try:
            status: str = self._client.describe_table(TableName=self._table)["Table"]["TableStatus"]
        except (ClientError, BotoCoreError) as error:
            if isinstance(error, ClientError) and "ResourceNotFoundException" in _codes(error):
                return None
            raise _unavailable(error) from error
        return status

    def _create(self) -> None:
        try:
            self._client.create_table(
                TableName=self._table,
                KeySchema=[{"AttributeName": "s", "KeyType": "HASH"}, {"AttributeName": "k", "KeyType": "RANGE"}],
                AttributeDefinitions=[{"AttributeName": name, "AttributeType": "B"} for name in ("s", "k")],
                BillingMode="PAY_PER_REQUEST",
            )
        except ClientError as error:
            # Another server, or the operator, may be creating it.
            if not _codes(error) & {"ResourceInUseException", "AccessDeniedException"}:
                raise _unavailable(error) from error
        except BotoCoreError as error:
            raise _unavailable(error) from error

    def _rewrite_bucket(self, scope: bytes, seen: int | str | None, token: str) -> None:
        """Enable or pause the use of a bucket's guard items, by giving the bucket's record the version stamp `token`.

        A guard item is a stand-in for the bucket's record. Concurrent commits check the guards so that they do not all
        contend for the record (see dynamodb_guards.py).

        A stamp from `guards.guarded_token()` enables the guards, and one from `guards.paused_token()` pauses them. Do
        nothing if the record's current stamp is not `seen`. Errors are ignored, because guards only improve throughput.
        """
        with suppress(Conflict, S3Error):
            record = self.get(scope, BUCKET)
            if record is not None and record.token == seen:
                # Only the stamp changes. Its format tells other commits whether to use the guards.
                batch = Batch({BUCKET: seen}, {BUCKET: record.value})
                self._transact(scope, guards.with_guards(batch) if guards.is_guarded(token) else batch, token)

    def _transact(self, scope: bytes, batch: Batch, token: str) -> None:
        """Send a batch as one DynamoDB transaction.

        Every written item stores `token` as its version stamp, which later transactions check to detect changes.

        Raises: Conflict, MetadataTooLarge, MetadataUnavailable, OutcomeUnknown, SlowDown.
        """
        keys = list(batch.checks.keys() | batch.writes.keys())
        _check_size(scope, batch, token)
        items = [self._item(scope, key, batch, token) for key in keys]
        expected = [batch.checks.get(key) for key in keys]
        send = partial(
            self._committer.transact_write_items, TransactItems=items, ClientRequestToken=secrets.token_hex(16)
        )
        try:
            send()
        except _NOT_SENT as error:
            raise _unavailable(error) from error
        except ClientError as error:
            if _codes(error) & (_REJECTIONS | _BUSY):
                raise (_Cancelled(keys, error) if _codes(error) & _CONFLICTS else _rejection(error)) from error
            _resend(send, expected, error)
        except BotoCoreError as error:
            _resend(send, expected, error)

    def _item(self, scope: bytes, key: bytes, batch: Batch, token: str) -> dict[str, Any]:
        """Return the TransactWriteItems action for one key: a condition check, a put or a delete.

        If the batch both checks and writes the key, the check becomes the write's condition, because DynamoDB allows
        only one action per item in a transaction.
        """
        action: dict[str, Any] = {"TableName": self._table}
        if key in batch.checks:
            expected = batch.checks[key]
            if expected is None:
                action["ConditionExpression"] = "attribute_not_exists(s)"
            else:
                action["ConditionExpression"] = "t = :expected"
                action["ExpressionAttributeValues"] = {":expected": {"S": str(expected)}}
        if key not in batch.writes:
            return {"ConditionCheck": {**action, "Key": _item_key(scope, key)}}
        value = batch.writes[key]
        if value is None:
            return {"Delete": {**action, "Key": _item_key(scope, key)}}
        return {"Put": {**action, "Item": {**_item_key(scope, key), "v": {"B": value}, "t": {"S": token}}}}


def _check_size(scope: bytes, batch: Batch, token: str) -> None:
    """Raise MetadataTooLarge if the batch exceeds DynamoDB's limits.

    Without this check, DynamoDB's rejection would reach the S3 client as a server error, which the client would retry.
    """
    shared_bytes = len("skvt") + len(scope) + len(token)  # attribute names count towards the size
    sizes = [shared_bytes + len(key) + len(value) for key, value in batch.writes.items() if value is not None]
    if max(sizes, default=0) > ITEM_MAX_BYTES:
        raise MetadataTooLarge(
            "With the metadata engine dynamodb, a record is limited to 400 KB. All settings of a bucket are one "
            "record, and so is a user, a role, or a policy with its versions. Make them smaller."
        )
    if sum(sizes) > TRANSACTION_MAX_BYTES or len(batch.checks.keys() | batch.writes.keys()) > BATCH_MAX:
        raise MetadataTooLarge(
            f"With the metadata engine dynamodb, a change is limited to 4 MB in {BATCH_MAX} records."
        )


def _resend(send: Callable[[], object], expected: Sequence[int | str | None], lost: Exception) -> None:
    """Resend a commit whose response was lost, until its outcome is known. Return normally if it was applied.

    Resending is safe, because DynamoDB applies a transaction with the same ClientRequestToken at most once.

    The list `expected` has the commit's condition for each item: the version stamp that the item must have, or None if
    the item must not exist.

    Raises: Conflict if the commit was not applied and never will be; OutcomeUnknown if the outcome cannot be
    determined within UNKNOWN_MAX_S seconds.
    """
    until_s = time.monotonic() + UNKNOWN_MAX_S
    while time.monotonic() < until_s:
        try:
            send()
            return
        except ClientError as error:
            # The first attempt may still be in flight, even though this resend has failed a condition.
            reasons = zip(expected, error.response.get("CancellationReasons", ()), strict=False)
            failed = [token for token, reason in reasons if reason.get("Code") == "ConditionalCheckFailed"]
            if any(token is not None for token in failed):
                # The expected stamp is gone, and stamps are never reused. The first attempt will fail the same check.
                raise Conflict from None
            if failed:
                # An item was expected to be absent, but exists. If someone deletes it, the first attempt can succeed.
                break
        except BotoCoreError:
            pass
        time.sleep(0.2)
    raise OutcomeUnknown from lost


def _item_key(scope: bytes, key: bytes) -> dict[str, Any]:
    return {"s": {"B": scope}, "k": {"B": key}}


def _entry(item: dict[str, Any]) -> Entry:
    return Entry(_bytes(item["v"]), item["t"]["S"])


def _bytes(attribute: dict[str, Any]) -> bytes:
    return bytes(attribute["B"])


def _codes(error: ClientError) -> set[str]:
    """Return the error's code and, for a cancelled transaction, the codes of its items."""
    return {each.get("Code", "") for each in (error.response["Error"], *error.response.get("CancellationReasons", ()))}


def _rejection(error: ClientError) -> Exception:
    return SlowDown() if _codes(error) & _BUSY else _unavailable(error)


def _read[T](call: Callable[[], T]) -> T:
    """Run a read and translate its errors. Raises: SlowDown, MetadataUnavailable."""
    try:
        return call()
    except ClientError as error:
        raise _rejection(error) from error
    except BotoCoreError as error:
        raise _unavailable(error) from error


def _unavailable(error: Exception) -> MetadataUnavailable:
    return MetadataUnavailable(f"DynamoDB: {error}")


@in_threads()
class DynamoStore(ServerStore):
    backup_advice = (
        "Use `bleepstore export`. DynamoDB's own backups may contain partial commits: "
        "see docs/operate/cloud-databases.md before you rely on them."
    )

    @classmethod
    def from_config(cls, config: Config) -> Self:
        settings = config.metadata.dynamodb
        if not settings.table:
            raise ConfigError("metadata.dynamodb.table: is needed")
        return cls(
            DynamoKeyspace(settings.table, settings.region, settings.endpoint_url), inline_max_bytes=INLINE_MAX_BYTES
        )
