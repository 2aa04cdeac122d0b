"""Helpers for the tests of bucket notifications and of listeners."""

from __future__ import annotations

import http.client
import json
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any
from urllib.parse import quote, urlencode

from bleepstore.auth.payload_mode import EMPTY_SHA256
from tests.api.s3 import raw
from tests.support.waiting import wait_until
from tests.support.webhooks import Receiver

QUEUE_ARN = "arn:aws:sqs:us-east-1:000000000000:primary"
MINIO_ARN = "arn:minio:sqs::primary:webhook"
CREATED, REMOVED = "s3:ObjectCreated:*", "s3:ObjectRemoved:*"


def webhooks(**receivers: Receiver) -> dict[str, str]:
    """Return the environment of a server that has these receivers as its targets."""
    targets = [
        {"name": name, "type": "webhook", "url": each.url, "timeout_s": 3_600} for name, each in receivers.items()
    ]
    return {"BLEEPSTORE_NOTIFICATIONS_TARGETS": json.dumps(targets)}


def rule(*events: str, arn: str = QUEUE_ARN, rule_id: str = "", **filters: str) -> dict[str, Any]:
    """Return a QueueConfiguration. `filters` may have a prefix and a suffix."""
    made: dict[str, Any] = {"QueueArn": arn, "Events": list(events or [CREATED])}
    if rule_id:
        made["Id"] = rule_id
    if filters:
        made["Filter"] = {"Key": {"FilterRules": [{"Name": name, "Value": text} for name, text in filters.items()]}}
    return made


def configure(s3: Any, bucket: str, *rules: dict[str, Any], **options: Any) -> None:
    configuration = {"QueueConfigurations": list(rules)}
    s3.put_bucket_notification_configuration(Bucket=bucket, NotificationConfiguration=configuration, **options)


def messages(receiver: Receiver, bucket: str, count: int = 0) -> list[Any]:
    """Wait for `count` events of a bucket, and return all its messages in order, without repetitions."""

    def arrived() -> list[Any]:
        bodies = {each.headers["webhook-id"]: each.json() for each in list(receiver.accepted)}.values()
        return [body for body in bodies if "Records" in body and body["Records"][0]["s3"]["bucket"]["name"] == bucket]

    wait_until(lambda: len(arrived()) >= count, f"{count} events of {bucket}")
    return arrived()


def summary(bodies: list[Any]) -> list[tuple[str, str]]:
    """Return the event name and the object key in each message."""
    return [(record["eventName"], record["s3"]["object"]["key"]) for body in bodies for record in body["Records"]]


@contextmanager
def listening(
    place: raw.Place,
    bucket: str,
    *events: str,
    keys: tuple[str, str] | None = None,
    headers: dict[str, str] | None = None,
    **parameters: str,
) -> Iterator[http.client.HTTPResponse]:
    """Listen to a bucket or, if its name is empty, to all buckets. Yield the response, whatever its status."""
    query = urlencode([*(("events", each) for each in events or [CREATED]), *parameters.items()], quote_via=quote)
    target = f"/{bucket}?{query}"
    sent = raw.signed(place, "GET", target, {"x-amz-content-sha256": EMPTY_SHA256, **(headers or {})}, keys=keys)
    with closing(raw.connect(place)) as connection:
        connection.request("GET", target, headers=sent)
        with connection.getresponse() as response:
            yield response


def heard(response: http.client.HTTPResponse) -> Iterator[Any]:
    """Yield the messages of a listener until its response ends."""
    assert response.status == 200, response.read()
    return (body for body in map(json.loads, response) if body["Records"])
