"""Targets in a real server: startup, MinIO's variables, and each driver inside a worker."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any

import pytest

from tests import ROOT
from tests.conftest import StartServer
from tests.support.brokers import PASSWORD, Broker, Kafka, Nats, RabbitMq, RedisStreams, Sqs
from tests.support.waiting import eventually, wait_until
from tests.support.webhooks import Receiver

pytestmark = pytest.mark.full

VARIABLE = "BLEEPSTORE_NOTIFICATIONS_TARGETS"


def subscribe(s3: Any, arn: str) -> None:
    rule = {"QueueArn": arn, "Events": ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"]}
    s3.create_bucket(Bucket="photos")
    s3.put_bucket_notification_configuration(Bucket="photos", NotificationConfiguration={"QueueConfigurations": [rule]})


@pytest.mark.parametrize("broker_type", [RedisStreams, Nats, Sqs, RabbitMq, Kafka])
def test_a_server_starts_without_its_broker_and_delivers_later(
    broker_type: type[Broker], start_server: StartServer, tmp_path: Path
) -> None:
    keys = [f"key-{number}" for number in range(10)]
    with broker_type.running(tmp_path) as broker:
        server = start_server(environ={VARIABLE: json.dumps([broker.target("events")])})
        subscribe(server.client(), wait_until(lambda: re.search(r"arn:minio:[\w:-]+", server.log()), "the ARN")[0])
        broker.kill9()
        s3 = server.restart().client()
        for key in keys:
            s3.put_object(Bucket="photos", Key=key, Body=b"")
        wait_until(lambda: "cannot be reached" in server.log(), "a failed delivery")
        broker.start()
        wait_until(lambda: any(keys[-1].encode() in body for body in broker.received("events")), "the last event")
        assert list(dict.fromkeys(json.loads(body)["Key"] for body in broker.received("events"))) == [
            f"photos/{key}" for key in keys
        ]
    assert PASSWORD not in server.log()
    assert "Traceback" not in server.log()


def test_minios_variables_mirror_a_bucket_in_redis(start_server: StartServer, tmp_path: Path) -> None:
    with RedisStreams.running(tmp_path) as broker, broker.client() as redis:
        options = {"ENABLE": "on", "ADDRESS": f"127.0.0.1:{broker.port}", "KEY": "objects", "PASSWORD": PASSWORD}
        environ = {f"MINIO_NOTIFY_REDIS_{name}_PRIMARY": value for name, value in options.items()}
        server = start_server(environ=environ | {"MINIO_NOTIFY_WEBHOOK_ENABLE": "on"})
        s3 = server.client()
        subscribe(s3, "arn:minio:sqs::PRIMARY:redis")
        s3.put_object(Bucket="photos", Key="gone", Body=b"")
        s3.delete_object(Bucket="photos", Key="gone")
        s3.put_object(Bucket="photos", Key="a/b c+", Body=b"")
        assert eventually(lambda: redis.hkeys("objects") == [b"photos/a/b c+"])
    assert "config.target_ignored" in server.log()


def test_the_manuals_function_verifies_a_signature(start_server: StartServer) -> None:
    found: dict[str, Any] = {}
    exec((ROOT / "docs/tasks/targets.md").read_text().split("```python")[1].split("```")[0], found)
    secret, other = f"whsec_{'A' * 32}", f"whsec_{'B' * 32}"
    with Receiver() as receiver:
        entry = {"name": "primary", "type": "webhook", "url": receiver.url, "signing_secret": secret}
        s3 = start_server(environ={VARIABLE: json.dumps([entry])}).client()
        subscribe(s3, "arn:minio:sqs::primary:webhook")
        s3.put_object(Bucket="photos", Key="é", Body=b"")
        receiver.wait_for(1)
    _, headers, body, _ = receiver.accepted[0]
    assert found["is_authentic"](secret, headers, body)
    assert not found["is_authentic"](other, headers, body)
    assert not found["is_authentic"](secret, headers, body + b" ")
