"""Tests OpenTofu's resource aws_s3_bucket_notification."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from tests.api.s3.notified import messages, summary, webhooks
from tests.clients.tools.tofu_project import PROVIDER, TIMEOUT_S, Tofu, at, dead_end, tofu
from tests.conftest import StartServer
from tests.support.components import require_opentofu
from tests.support.servers import RunningServer
from tests.support.webhooks import Receiver

__all__ = ["dead_end", "tofu"]  # fixtures

RESOURCES = """
resource "aws_s3_bucket" "photos" {
  bucket        = "photos"
  force_destroy = true
}

resource "aws_s3_bucket_notification" "photos" {
  bucket = aws_s3_bucket.photos.id
  queue {
    queue_arn     = "arn:aws:sqs:us-east-1:000000000000:primary"
    events        = ["s3:ObjectCreated:*"]
    filter_prefix = "new+photos/"
    filter_suffix = ".jpg"
  }
  queue {
    id        = "minio"
    queue_arn = "arn:minio:sqs::primary:webhook"
    events    = ["s3:ObjectRemoved:*"]
  }
  topic {
    topic_arn = "arn:aws:sns:us-east-1:000000000000:primary"
    events    = ["s3:ObjectRemoved:Delete", "s3:LifecycleExpiration:*"]
  }
  lambda_function {
    lambda_function_arn = "arn:aws:lambda:us-east-1:000000000000:function:primary"
    events              = ["s3:ObjectTagging:Put"]
  }
}
"""


@pytest.fixture
def receiver() -> Iterator[Receiver]:
    with Receiver() as running:
        yield running


@pytest.fixture
def server(start_server: StartServer, receiver: Receiver) -> RunningServer:
    running = start_server(access_key="admin", secret_key="a-long-random-text", environ=webhooks(primary=receiver))
    running.client().create_bucket(Bucket="state")
    return running


@pytest.mark.timeout(TIMEOUT_S)
def test_the_second_plan_is_empty(server: RunningServer, receiver: Receiver, tofu: Tofu) -> None:
    mirror = require_opentofu()[1]
    (provider,) = mirror.glob("*/*/aws")
    required = {"terraform": {"required_providers": {"aws": {"source": str(provider.relative_to(mirror))}}}}
    (tofu.home / "required.tf.json").write_text(json.dumps(required))
    (tofu.home / "main.tf").write_text(at(server, PROVIDER) + RESOURCES)
    tofu("init")
    tofu("apply", "-auto-approve")
    tofu("plan", "-detailed-exitcode")
    server.client().put_object(Bucket="photos", Key="new photos/a.jpg")
    assert summary(messages(receiver, "photos", 1)) == [("ObjectCreated:Put", "new+photos/a.jpg")]
