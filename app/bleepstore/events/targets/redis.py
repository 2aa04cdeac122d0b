"""Delivers messages to a Redis stream, or to a hash or list in the formats that MinIO's consumers expect."""

from __future__ import annotations

import json
import socket
from collections.abc import Sequence
from typing import Any, Final
from urllib.parse import unquote_plus

import redis
from redis.backoff import NoBackoff
from redis.connection import parse_url
from redis.retry import Retry

from bleepstore.events.targets.base import Message, Unreachable
from bleepstore.events.targets.driver import DENIED, FAILED, TIMEOUT_S, Driver
from bleepstore.metadata.system_property import compact_json
from bleepstore.util.tls_client import tls_context

_KEY_TYPES: Final = {"stream": b"stream", "namespace": b"hash", "access": b"list"}
_DELETIONS: Final = ("ObjectRemoved:Delete", "LifecycleExpiration:Delete")


class _PrivateTlsConnection(redis.SSLConnection):
    """Trusts only the given authorities. redis-py would trust the system's as well."""

    def _wrap_socket_with_ssl(self, sock: socket.socket) -> socket.socket:
        context = tls_context(self.ca_certs, self.certfile, self.keyfile)
        context.check_hostname, context.verify_mode = self.check_hostname, self.cert_reqs  # options of the URL
        return context.wrap_socket(sock, server_hostname=self.host)


class RedisTarget(Driver[redis.Redis]):
    """Each batch is one transaction. If the user may not begin transactions, messages are sent one at a time.

    A stream entry has the fields `id`, `body` and, if there is a topic, `type`.

    `maxlen` trims the stream to about that many entries, read or not. `consumer_group` is created if it is missing, and
    starts at the beginning of the stream.
    """

    def __init__(
        self,
        *,
        url: str,
        key: str,
        format: str = "stream",
        maxlen: int = 0,
        consumer_group: str = "",
        username: str = "",
        password: str = "",
        ca_file: str = "",
        cert_file: str = "",
        key_file: str = "",
        timeout_s: float = TIMEOUT_S,
        batch_max: int = 500,
    ) -> None:
        super().__init__(timeout_s, batch_max)
        self._url, self._key, self._format, self._maxlen, self._group = url, key, format, maxlen, consumer_group
        self._has_transactions = False
        options: dict[str, object] = {"username": username, "password": password}
        if url.startswith("rediss:"):
            options |= {"ssl_ca_certs": ca_file, "ssl_certfile": cert_file, "ssl_keyfile": key_file}
            options["connection_class"] = _PrivateTlsConnection if ca_file else None
        self._options = {name: value for name, value in options.items() if value}

    def _connect(self) -> redis.Redis:
        options: dict[str, Any] = {"protocol": 2, **parse_url(self._url), **self._options}  # type: ignore[no-untyped-call]
        options |= {"socket_timeout": self._timeout_s, "socket_connect_timeout": self._timeout_s}
        client = redis.Redis.from_pool(redis.ConnectionPool(retry=Retry(NoBackoff(), 0), **options))
        try:
            self._has_transactions = _allows_transactions(client)
            if self._group:
                client.xgroup_create(self._key, self._group, id="0", mkstream=True)
        except redis.RedisError as error:
            if "BUSYGROUP" not in str(error):
                client.close()
                raise
        return client

    def _publish(self, connection: redis.Redis, batch: Sequence[Message]) -> int:
        pipeline = connection.pipeline(transaction=self._has_transactions)
        batch = batch if self._has_transactions else batch[:1]
        for message in batch:
            if self._format == "stream":
                fields: dict[Any, Any] = {"id": message.id, "body": message.body}
                fields |= {"type": message.topic} if message.topic else {}
                pipeline.xadd(self._key, fields, maxlen=self._maxlen or None)
            else:
                # A test event has no records, so it leaves no trace in these formats.
                for record in json.loads(message.body).get("Records", ()):
                    self._add_record(pipeline, record)
        if not len(pipeline):
            self._probe(connection)
        pipeline.execute()
        return len(batch)

    def _add_record(self, pipeline: redis.Redis, record: dict[str, Any]) -> None:
        name = f"{record['s3']['bucket']['name']}/{unquote_plus(record['s3']['object']['key'])}"
        if self._format == "access":
            pipeline.rpush(self._key, compact_json([{"Event": [record], "EventTime": record["eventTime"]}]))
        elif record["eventName"].endswith(_DELETIONS):
            pipeline.hdel(self._key, name)
        else:
            pipeline.hset(self._key, name, compact_json({"Records": [record]}))

    def _probe(self, connection: redis.Redis) -> None:
        if connection.type(self._key) not in (b"none", _KEY_TYPES[self._format]):
            raise Unreachable(FAILED, f"the key {self._key} is not a {_KEY_TYPES[self._format].decode()}")

    def _translate(self, error: Exception) -> Exception:
        # The error of a pipeline starts by quoting the command, and therefore the message.
        detail = str(error).rpartition("of pipeline caused error: ")[2]
        match error:
            case redis.AuthenticationError() | redis.exceptions.NoPermissionError():
                return Unreachable(DENIED, detail)
            case redis.TimeoutError():
                return TimeoutError()
            case redis.ConnectionError():
                return ConnectionError(detail)
            case redis.RedisError():
                return Unreachable(FAILED, detail)
        return error


def _allows_transactions(client: redis.Redis) -> bool:
    """Try an empty transaction. After a refused MULTI, Redis runs a batch's commands although it reports an error."""
    pipeline: Any = client.pipeline(transaction=False)
    try:
        pipeline.execute_command("MULTI").execute_command("EXEC").execute()
    except redis.ResponseError:
        client.connection_pool.disconnect()  # the transaction may still be open
        return False
    return True
