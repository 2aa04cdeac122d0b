"""The settings of the server's event queue. `values/queue_target.py` checks them if the queue is enabled."""

from __future__ import annotations

from bleepstore.config.kinds import Choice, Flag, Integer, Text, TextList, secret_setting, setting
from bleepstore.config.paths.relative import FilePath
from bleepstore.util.frozen import frozen_dataclass


@frozen_dataclass
class QueueRedis:
    url: str = secret_setting("URL such as redis://:password@host:6379/0; rediss:// for TLS")
    stream_prefix: str = setting("bleepstore", Text(), "events are added to the stream PREFIX:events")
    consumer_group: str = setting("bleepstore", Text(), "consumer group to create on the stream; empty: none")


@frozen_dataclass
class QueueRabbitMq:
    url: str = secret_setting("URL such as amqp://user:password@host:5672/%2F; amqps:// for TLS")
    exchange: str = setting("bleepstore", Text(), "exchange to publish to; the routing key is the event's type")
    exchange_type: str = setting(
        "topic", Choice(("topic", "direct", "fanout")), "type of the exchange: topic, direct or fanout"
    )
    queue_prefix: str = setting("bleepstore", Text(), "the queue PREFIX.events is bound to all events; empty: no queue")
    durable: bool = setting(True, Flag(), "the exchange, the queue and the messages survive a restart of RabbitMQ")


@frozen_dataclass
class QueueKafka:
    brokers: tuple[str, ...] = setting((), TextList(), "comma-separated HOST:PORT addresses of brokers")
    topic_prefix: str = setting("bleepstore", Text(), "events go to the topic PREFIX.events, keyed by bucket")
    acks: str = setting(
        "all", Text(), "who must have an event before it is confirmed: all (the replicas), 1 (the leader) or 0 (nobody)"
    )
    tls: bool = setting(False, Flag(), "connect to the brokers with TLS")
    sasl_mechanism: str = setting(
        "", Text(), "SASL mechanism: plain, scram-sha-256 or scram-sha-512; empty: plain, if there is a user"
    )
    username: str = setting("", Text(), "SASL user; empty: no authentication")
    password: str = secret_setting("password of the SASL user")


@frozen_dataclass
class Queue:
    enabled: bool = setting(False, Flag(), "publish an event to a broker for every change to a bucket or object")
    backend: str = setting("redis", Choice(("redis", "rabbitmq", "kafka")), "the broker: redis, rabbitmq or kafka")
    consistency: str = setting(
        "write-through",
        Choice(("write-through", "async", "sync")),
        "when to publish; write-through: at once; async: in batches; sync: at once, and hold each response until the "
        "broker confirms",
    )
    sync_timeout_ms: int = setting(
        5_000, Integer(1, 3_600_000), "with consistency: sync, milliseconds after which a held request gets 504"
    )
    max_retries: int = setting(
        3, Integer(0, 1_000), "retries of an event that the broker refuses, before it becomes a dead letter"
    )
    retry_delay_ms: int = setting(1_000, Integer(1, 60_000), "milliseconds between attempts to publish an event")
    ca_file: str = setting("", FilePath(), "PEM file of CA certificates for verifying the broker; empty: the system's")
    redis: QueueRedis = QueueRedis()
    rabbitmq: QueueRabbitMq = QueueRabbitMq()
    kafka: QueueKafka = QueueKafka()
