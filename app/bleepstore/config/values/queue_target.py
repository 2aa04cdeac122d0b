"""Translates the `queue` section into the settings of a target, which checks them."""

from __future__ import annotations

from typing import Final

from bleepstore.config.kinds import ConfigError
from bleepstore.config.sections.queue import Queue
from bleepstore.config.values.targets import TargetSettings, parse_target

EVENT_TYPES: Final = (
    "bucket.created", "bucket.deleted", "bucket.acl.updated",
    "object.created", "object.deleted", "objects.deleted", "object.acl.updated",
    "multipart.created", "multipart.completed", "multipart.aborted", "part.uploaded",
)  # fmt: skip


def target_of(queue: Queue) -> TargetSettings:
    """Return the target that the queue publishes to. Raises: ConfigError.

    All types of event go to one stream, queue or topic, because a broker keeps no order between several.
    """
    if (queue.backend, queue.kafka.acks, queue.consistency) == ("kafka", "0", "sync"):
        raise ConfigError("queue.kafka.acks: with 0, Kafka confirms nothing, so queue.consistency cannot be sync")
    options = {name: value for name, value in _options(queue).items() if value not in ("", ())}
    try:
        return parse_target({"name": f"queue.{queue.backend}", "type": queue.backend, **options})
    except ValueError as error:
        message = str(error).replace(f"{queue.backend}.ca_file:", "ca_file:")
        for option, name in _SETTINGS.items():
            message = message.replace(f"{queue.backend}.{option}:", f"{queue.backend}.{name}:")
        raise ConfigError(message) from None


_SETTINGS: Final = {"key": "stream_prefix", "queue": "queue_prefix", "topic": "topic_prefix"}  # by the target's option


def _options(queue: Queue) -> dict[str, object]:
    redis, rabbitmq, kafka = queue.redis, queue.rabbitmq, queue.kafka
    options: dict[str, object] = {"ca_file": queue.ca_file}
    if queue.backend == "redis":
        options |= {"url": redis.url, "key": f"{redis.stream_prefix}:events", "consumer_group": redis.consumer_group}
    elif queue.backend == "kafka":
        options |= {"brokers": kafka.brokers, "topic": f"{kafka.topic_prefix}.events", "acks": kafka.acks}
        options |= {name: getattr(kafka, name) for name in ("tls", "sasl_mechanism", "username", "password")}
    else:
        options |= {name: getattr(rabbitmq, name) for name in ("url", "exchange", "exchange_type", "durable")}
        if rabbitmq.queue_prefix:
            keys = EVENT_TYPES if rabbitmq.exchange_type == "direct" else ("#",)
            options |= {"queue": f"{rabbitmq.queue_prefix}.events", "binding_keys": keys}
    return options
