"""Builds a target from its settings. A driver and its client library are imported only when they are needed."""

from __future__ import annotations

from importlib import import_module
from typing import Final

from bleepstore.config.values.targets import TargetSettings
from bleepstore.events.targets.base import Target

DRIVERS: Final = {
    "webhook": ("webhook", "WebhookTarget"),
    "redis": ("redis", "RedisTarget"),
    "rabbitmq": ("rabbitmq", "RabbitMqTarget"),
    "kafka": ("kafka", "KafkaTarget"),
    "nats": ("nats", "NatsTarget"),
    "sqs": ("aws", "SqsTarget"),
    "sns": ("aws", "SnsTarget"),
}


def build_target(settings: TargetSettings) -> Target:
    """Return a new target that is not yet connected. Call this in a thread, because the import may take a second."""
    module, name = DRIVERS[settings.type]
    target: Target = getattr(import_module(f"bleepstore.events.targets.{module}"), name)(**dict(settings.options))
    return target
