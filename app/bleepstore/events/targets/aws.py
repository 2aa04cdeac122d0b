"""Delivers messages to an SQS queue or an SNS topic, at AWS or at a compatible service."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any, Final
from urllib.parse import urlsplit

import boto3
from botocore import exceptions
from botocore.config import Config

from bleepstore.events.targets.base import Message, Refused, TargetError, Unreachable
from bleepstore.events.targets.driver import DENIED, FAILED, REFUSED, TIMEOUT_S, Driver

BATCH_MAX: Final = 10  # AWS's limit

_REGION_IN_HOST = re.compile(r"(?:^|\.)sqs(?:-fips)?\.([a-z]{2}(?:-[a-z]+)+-\d+)\.")
_DENIALS: Final = (
    "AccessDenied",
    "AuthorizationError",
    "ExpiredToken",
    "InvalidClientTokenId",
    "SignatureDoesNotMatch",
)
_REFUSALS: Final = ("BatchRequestTooLong", "InvalidMessageContents", "InvalidParameter", "InvalidParameterValue")


class _AwsTarget(Driver[Any]):
    """In a FIFO queue or topic, the message group is the bucket, and the message's id removes duplicates.

    Each entry of a batch may fail by itself, so FIFO messages are sent one at a time unless `batch_max` says otherwise.
    Without an access key, boto3's credential chain applies.
    """

    _service: str
    _body_name: str

    def __init__(
        self,
        address: str,
        endpoint_url: str,
        region: str,
        *,
        access_key_id: str = "",
        secret_access_key: str = "",
        ca_file: str = "",
        timeout_s: float = TIMEOUT_S,
        batch_max: int = 0,
    ) -> None:
        self._address, self._is_fifo = address, address.endswith(".fifo")
        super().__init__(timeout_s, batch_max or (1 if self._is_fifo else BATCH_MAX))
        self._session = boto3.Session(access_key_id or None, secret_access_key or None, region_name=region or None)
        self._options = {"endpoint_url": endpoint_url or None, "verify": ca_file or None}

    def _connect(self) -> Any:
        timeout_s = self._timeout_s
        config = Config(connect_timeout=timeout_s, read_timeout=timeout_s, retries={"total_max_attempts": 1})
        return self._session.client(
            self._service, self._session.region_name or "us-east-1", config=config, **self._options
        )

    def _translate(self, error: Exception) -> Exception:
        match error:
            case exceptions.ClientError():
                return _failure(error.response.get("Error", {}))
            case exceptions.ConnectTimeoutError() | exceptions.ReadTimeoutError():
                return TimeoutError()
            case exceptions.ConnectionError() | exceptions.HTTPClientError():
                return ConnectionError(str(error))
            case exceptions.BotoCoreError():
                return Unreachable(FAILED, error)
        return error

    def _entries(self, batch: Sequence[Message]) -> list[dict[str, str]]:
        return [
            {"Id": str(index), self._body_name: message.body.decode()}
            | ({"MessageGroupId": message.ordering_key, "MessageDeduplicationId": message.id} if self._is_fifo else {})
            for index, message in enumerate(batch)
        ]


class SqsTarget(_AwsTarget):
    _service, _body_name = "sqs", "MessageBody"

    def __init__(self, *, queue_url: str, region: str = "", **options: Any) -> None:
        parts = urlsplit(queue_url)
        in_host = _REGION_IN_HOST.search(parts.netloc)
        endpoint_url = f"{parts.scheme}://{parts.netloc}"
        super().__init__(queue_url, endpoint_url, region or (in_host[1] if in_host else ""), **options)

    def _publish(self, connection: Any, batch: Sequence[Message]) -> int:
        return _confirmed(connection.send_message_batch(QueueUrl=self._address, Entries=self._entries(batch)))

    def _probe(self, connection: Any) -> None:
        connection.get_queue_attributes(QueueUrl=self._address, AttributeNames=["QueueArn"])


class SnsTarget(_AwsTarget):
    _service, _body_name = "sns", "Message"

    def __init__(self, *, topic_arn: str, endpoint_url: str = "", region: str = "", **options: Any) -> None:
        super().__init__(topic_arn, endpoint_url, region or topic_arn.split(":")[3], **options)

    def _publish(self, connection: Any, batch: Sequence[Message]) -> int:
        entries = self._entries(batch)
        return _confirmed(connection.publish_batch(TopicArn=self._address, PublishBatchRequestEntries=entries))

    def _probe(self, connection: Any) -> None:
        connection.get_topic_attributes(TopicArn=self._address)


def _confirmed(response: dict[str, Any]) -> int:
    """Return the number of leading entries that have succeeded. Raises: TargetError if there are none."""
    successful = {entry["Id"] for entry in response.get("Successful", ())}
    count = next(index for index in range(BATCH_MAX + 1) if str(index) not in successful)
    if not count:
        raise _failure(next((entry for entry in response.get("Failed", ()) if entry["Id"] == "0"), {}))
    return count


def _failure(error: dict[str, str]) -> TargetError:
    code = error.get("Code", "no confirmation").rpartition(".")[2]
    if code.startswith(_DENIALS):
        return Unreachable(DENIED, code)  # the message may quote the signed request, with its session token
    detail = f"{code}: {error.get('Message', '')}"
    return Refused(REFUSED, detail) if code in _REFUSALS else Unreachable(FAILED, detail)
