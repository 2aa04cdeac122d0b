"""Delivers messages to a Kafka topic."""

from __future__ import annotations

import logging
import time
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final

from confluent_kafka import KafkaError, KafkaException, Producer

from bleepstore.events.targets.base import Message, Refused, TargetError, Unreachable
from bleepstore.events.targets.driver import DENIED, FAILED, REFUSED, TIMEOUT_S, UNREACHABLE, Driver

RECORD_BATCH_MAX_BYTES: Final = 65_536  # a topic's max.message.bytes applies to a whole batch, and may be small

_FIRST_WAIT_S: Final = 0.25
_SILENT: Final = logging.Logger(__name__, logging.CRITICAL + 1)  # noqa: LOG001  # `error_cb` gets the same information
_DENIALS: Final = frozenset({
    KafkaError._AUTHENTICATION, KafkaError.TOPIC_AUTHORIZATION_FAILED, KafkaError.CLUSTER_AUTHORIZATION_FAILED,
})  # fmt: skip
_REFUSALS: Final = frozenset({
    KafkaError.MSG_SIZE_TOO_LARGE, KafkaError.RECORD_LIST_TOO_LARGE, KafkaError.INVALID_RECORD,
})  # fmt: skip


class KafkaTarget(Driver[Producer]):
    """A record's key is the bucket, so a bucket's messages share a partition. Its headers are `id` and `type`.

    With `message_key="object"` the key is BUCKET/KEY, and only the messages about one object stay in order. With `acks`
    other than "all", a confirmed message is lost if its broker fails.
    """

    def __init__(
        self,
        *,
        brokers: Sequence[str],
        topic: str,
        acks: str = "all",
        message_key: str = "bucket",
        compression: str = "none",
        tls: bool = False,
        sasl_mechanism: str = "plain",
        username: str = "",
        password: str = "",
        ca_file: str = "",
        cert_file: str = "",
        key_file: str = "",
        timeout_s: float = TIMEOUT_S,
        batch_max: int = 500,
    ) -> None:
        super().__init__(timeout_s, batch_max)
        self._topic, self._is_keyed_by_object = topic, message_key == "object"
        self._errors: dict[int, KafkaError] = {}  # the client's latest error of each kind, during the current call
        # The current producer's partitions without a confirmed record and, while there are any, its keys with one.
        self._new_partitions: set[int] = set()
        self._confirmed_keys: set[str] = set()
        self._settings: dict[str, Any] = {
            "bootstrap.servers": ",".join(brokers),
            "client.id": "bleepstore",
            "acks": acks,
            "batch.size": RECORD_BATCH_MAX_BYTES,
            "compression.type": compression,
            # These match the partitions that Go's Sarama library (and therefore MinIO) and Java's client choose.
            "partitioner": "fnv1a" if self._is_keyed_by_object else "murmur2",
            "security.protocol": ("sasl_" if username else "") + ("ssl" if tls else "plaintext"),
            "socket.keepalive.enable": True,
            "enable.metrics.push": False,
            "logger": _SILENT,
            "error_cb": self._on_error,
        }
        if acks == "all":
            # The producer stops at a message that has failed, instead of continuing with the next one.
            self._settings |= {"enable.idempotence": True, "enable.gapless.guarantee": True}
        else:
            self._settings["max.in.flight"] = 1
        if username:
            self._settings |= {"sasl.mechanism": sasl_mechanism.upper()}
            self._settings |= {"sasl.username": username, "sasl.password": password}
        files = {"ca": ca_file, "certificate": cert_file, "key": key_file or cert_file}
        self._settings |= {f"ssl.{name}.location": path for name, path in files.items() if path}

    def _connect(self) -> Producer:
        producer = Producer(self._settings)
        try:
            self._new_partitions, self._confirmed_keys = self._partitions(producer), set()
        except BaseException:
            self._disconnect(producer)
            raise
        return producer

    def _publish(self, connection: Producer, batch: Sequence[Message]) -> int:
        self._errors.clear()
        outcomes: dict[int, KafkaError | None] = {}
        keys = [f"{m.ordering_key}/{m.object_key}" if self._is_keyed_by_object else m.ordering_key for m in batch]
        batch = batch[: self._count_in_order(keys)]

        def note(index: int, error: KafkaError | None, record: Any) -> None:
            outcomes[index] = error
            if error is None and self._new_partitions:
                self._new_partitions.discard(record.partition())
                self._confirmed_keys.add(keys[index])

        for index, (message, key) in enumerate(zip(batch, keys, strict=False)):
            headers: Any = {"id": message.id, "type": message.topic} if message.topic else {"id": message.id}
            try:
                connection.produce(self._topic, message.body, key, headers=headers, on_delivery=partial(note, index))
            except KafkaException as error:
                outcomes[index] = error.args[0]
                break
        # After a failure the later messages may get no report, so a single flush would wait until the timeout.
        count, until_s = 0, time.monotonic() + self._timeout_s
        while count < len(batch) and outcomes.get(count) is None and time.monotonic() < until_s:
            # The library raises when the producer stops at a failed message, whose report has the cause. If it calls
            # `note` while that exception is pending, the exception becomes a SystemError.
            with suppress(KafkaException, SystemError):
                connection.flush(_FIRST_WAIT_S)
            while count in outcomes and outcomes[count] is None:
                count += 1
        if not count:
            refusal = next((each for each in outcomes.values() if each is not None and each.code() in _REFUSALS), None)
            raise self._failure(refusal or outcomes.get(0))
        if count < len(batch):
            self.close()  # so that the producer does not send the rest later
        return count

    def _count_in_order(self, keys: Sequence[str]) -> int:
        """Return how many leading messages can be sent together, so that none passes a refused one with its key.

        A broker accepts any sequence number from a producer that has not yet written to the partition.
        """
        unconfirmed: set[str] = set()
        for index, key in enumerate(keys if self._new_partitions else ()):
            if key in unconfirmed:
                return index
            if key not in self._confirmed_keys:
                unconfirmed.add(key)
        return len(keys)

    def _probe(self, connection: Producer) -> None:
        self._partitions(connection)

    def _partitions(self, connection: Producer) -> set[int]:
        """Ask for the topic's partitions. The waits are short at first, so that a definite failure is seen early.

        The request makes the broker create a missing topic, if allowed. Until then, it reports the topic as unknown.
        """
        self._errors.clear()
        until_s, wait_s, error = time.monotonic() + self._timeout_s, _FIRST_WAIT_S, None
        while (left_s := until_s - time.monotonic()) > 0:
            try:
                topic = connection.list_topics(self._topic, min(wait_s, left_s)).topics[self._topic]
            except KafkaException:
                connection.poll(0)
                if self._errors.keys() & {*_DENIALS, KafkaError._ALL_BROKERS_DOWN}:
                    break
                wait_s *= 2
                continue
            error = topic.error
            if error is None or error.code() == KafkaError.LEADER_NOT_AVAILABLE:  # the producer waits for a leader
                return set(topic.partitions) or {0}
            if error.code() != KafkaError.UNKNOWN_TOPIC_OR_PART:
                break
            connection.poll(min(_FIRST_WAIT_S, left_s))
        raise self._failure(error)

    def _disconnect(self, connection: Producer) -> None:
        connection.purge()  # `close` would wait for unsent messages without a time limit
        connection.close()

    def _translate(self, error: Exception) -> Exception:
        return self._failure(error.args[0]) if isinstance(error, KafkaException) else error

    def _on_error(self, error: KafkaError) -> None:
        self._errors[error.code()] = error

    def _failure(self, error: KafkaError | None) -> TargetError | TimeoutError:
        """Explain why a call has failed. `error` is None if no reply has arrived."""
        if error is not None and error.code() in _REFUSALS:
            return Refused(REFUSED, error.str())
        causes = [each for each in (error, *self._errors.values()) if each is not None]
        if denial := next((each for each in causes if each.code() in _DENIALS), None):
            return Unreachable(DENIED, denial.str())
        if causes:
            return Unreachable(UNREACHABLE if error is None else FAILED, causes[0].str())
        return TimeoutError()
