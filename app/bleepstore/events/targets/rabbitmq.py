"""Delivers messages to RabbitMQ, with publisher confirms."""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from typing import Any, Final
from urllib.parse import urlsplit

import pika
import pika.exceptions

from bleepstore.events.targets.base import Message, Refused, Unreachable
from bleepstore.events.targets.driver import DENIED, FAILED, REFUSED, TIMEOUT_S, Driver
from bleepstore.util.tls_client import tls_context

CLOSE_MAX_S: Final = 1

_ACCESS_REFUSED, _NOT_FOUND, _PRECONDITION_FAILED = 403, 404, 406
_PERSISTENT: Final = 2

# pika logs several tracebacks for each failure, which the caller reports anyway.
logging.getLogger("pika").propagate = False


class _Link:
    """A connection and its channel. pika's blocking adapter is not used, because it waits without a time limit."""

    def __init__(self, parameters: pika.URLParameters, timeout_s: float) -> None:
        self._timeout_s = timeout_s
        self._error: BaseException | None = None
        self._blocked_by = ""
        self.channel: Any = None
        self.unconfirmed: dict[int, str] = {}  # message ids by delivery tag
        self.rejected: dict[str, Exception] = {}  # by message id
        self.last_tag = 0
        self.bound_topics: set[str] = set()
        self.connection: Any = pika.SelectConnection(parameters, None, self._on_closed, self._on_closed)
        self.connection.ioloop.activate_poller()
        self.connection.add_on_connection_blocked_callback(self._on_blocked)
        self.connection.add_on_connection_unblocked_callback(self._on_blocked)

    def open_channel(self) -> None:
        self._error = None
        self.channel = self.connection.channel()
        self.channel.add_on_close_callback(self._on_closed)
        self.channel.add_on_return_callback(self._on_returned)
        self.wait(lambda: self.channel.is_open)

    def call(self, method: str, *args: object, **options: object) -> None:
        """Call a method of the channel, and wait for the broker's reply."""
        replies: list[object] = []
        getattr(self.channel, method)(*args, callback=replies.append, **options)
        self.wait(lambda: replies)

    def wait(self, is_done: Callable[[], object], timeout_s: float = 0) -> None:
        """Run pika's event loop until `is_done`. Raises: TimeoutError, or the reason why the broker disconnected."""
        loop, expired = self.connection.ioloop, []
        timer = loop.call_later(timeout_s or self._timeout_s, lambda: expired.append(True))
        try:
            while not is_done():
                if self._error is not None:
                    raise self._error
                if expired:
                    raise (
                        Unreachable("the target blocks publishers", self._blocked_by)
                        if self._blocked_by
                        else TimeoutError
                    )
                loop.poll()
                loop.process_timeouts()
        finally:
            loop.remove_timeout(timer)

    def close(self) -> None:
        connection, loop = self.connection, self.connection.ioloop
        if not (connection.is_closed or connection.is_closing):
            connection.close()
        # pika has no public way to drop a connection whose broker does not answer.
        loop.call_later(CLOSE_MAX_S, connection._adapter_disconnect_stream)
        try:
            while not connection.is_closed:
                loop.poll()
                loop.process_timeouts()
        finally:
            loop.close()

    def on_confirmed(self, frame: Any) -> None:
        last = frame.method.delivery_tag
        for tag in [tag for tag in self.unconfirmed if tag <= last] if frame.method.multiple else [last]:
            message_id = self.unconfirmed.pop(tag)
            if isinstance(frame.method, pika.spec.Basic.Nack):
                self.rejected[message_id] = Unreachable(FAILED, "a queue is full or has failed")

    def _on_returned(self, _: object, method: Any, properties: Any, __: bytes) -> None:
        detail = f"no queue is bound to the exchange {method.exchange!r} for the routing key {method.routing_key!r}"
        self.rejected[properties.message_id] = Refused(REFUSED, detail)

    def _on_blocked(self, _: object, frame: Any) -> None:
        self._blocked_by = getattr(frame.method, "reason", "")

    def _on_closed(self, _: object, error: BaseException) -> None:
        self._error = self._error or error


class RabbitMqTarget(Driver[_Link]):
    """Messages are persistent, and a message that reaches no queue is refused.

    A missing `exchange` is created if `exchange_type` is given. A missing `queue` is created, and `queue` is bound with
    `binding_keys`. Existing ones are used as they are. Without `routing_key`, each message's topic is its routing key.

    With a `batch_max` above 1, the broker may accept a message after it has rejected an earlier one.
    """

    def __init__(
        self,
        *,
        url: str,
        exchange: str = "",
        exchange_type: str = "",
        routing_key: str | None = None,
        queue: str = "",
        binding_keys: Sequence[str] = (),
        durable: bool = True,
        ca_file: str = "",
        cert_file: str = "",
        key_file: str = "",
        timeout_s: float = TIMEOUT_S,
        batch_max: int = 1,
    ) -> None:
        super().__init__(timeout_s, batch_max)
        self._url, self._tls_files = url, (ca_file, cert_file, key_file)
        self._exchange, self._exchange_type, self._queue, self._durable = exchange, exchange_type, queue, durable
        self._routing_key = routing_key if exchange else routing_key or queue
        # A direct exchange has no wildcards, and AMQP cannot ask for the type of an existing exchange.
        wants_all = bool(exchange and queue) and routing_key is None and not binding_keys
        self._binds_each_topic = wants_all and exchange_type in ("", "direct")
        wildcards = () if exchange_type == "direct" else ("#",)
        self._binding_keys = binding_keys or (wildcards if routing_key is None else (routing_key,))

    def _connect(self) -> _Link:
        link = _Link(self._parameters(), self._timeout_s)
        try:
            link.wait(lambda: link.connection.is_open)
            link.open_channel()
            if self._exchange_type:
                self._declare(link, "exchange_declare", self._exchange, exchange_type=self._exchange_type)
            if self._queue:
                self._declare(link, "queue_declare", self._queue)
                for key in self._binding_keys if self._exchange else ():
                    link.call("queue_bind", self._queue, self._exchange, key)
            link.call("confirm_delivery", link.on_confirmed)
        except BaseException:
            link.close()
            raise
        return link

    def _publish(self, connection: _Link, batch: Sequence[Message]) -> int:
        connection.rejected.clear()
        if self._binds_each_topic:
            for topic in {message.topic for message in batch} - connection.bound_topics:
                connection.call("queue_bind", self._queue, self._exchange, topic)
                connection.bound_topics.add(topic)
        for message in batch:
            properties = pika.BasicProperties(
                "application/json", delivery_mode=_PERSISTENT, message_id=message.id, type=message.topic or None
            )
            key = message.topic if self._routing_key is None else self._routing_key
            connection.channel.basic_publish(self._exchange, key, message.body, properties, mandatory=True)
            connection.last_tag += 1
            connection.unconfirmed[connection.last_tag] = message.id
        try:
            connection.wait(lambda: not connection.unconfirmed)
        except pika.exceptions.ChannelClosedByBroker as error:
            if error.reply_code == _PRECONDITION_FAILED:  # the message is too large
                raise Refused(REFUSED, error.reply_text) from None
            raise
        count = next((index for index, each in enumerate(batch) if each.id in connection.rejected), len(batch))
        if not count:
            raise connection.rejected[batch[0].id]
        return count

    def _probe(self, connection: _Link) -> None:
        if self._exchange:
            connection.call("exchange_declare", self._exchange, passive=True)
        else:
            connection.call("queue_declare", self._routing_key, passive=True)

    def _translate(self, error: Exception) -> Exception:
        errors = pika.exceptions
        match error:
            case (
                errors.ProbableAuthenticationError() | errors.AuthenticationError() | errors.ProbableAccessDeniedError()
            ):
                return Unreachable(DENIED, error)
            case errors.ChannelClosedByBroker():
                return Unreachable(DENIED if error.reply_code == _ACCESS_REFUSED else FAILED, error.reply_text)
            case errors.AMQPError() | pika.adapters.utils.connection_workflow.AMQPConnectorException():
                return ConnectionError(repr(error))
        return error

    def _parameters(self) -> pika.URLParameters:
        parts = urlsplit(self._url)
        parameters = pika.URLParameters(parts._replace(query="").geturl())
        # No thread answers heartbeats between two calls, so the broker would close every idle connection.
        parameters.heartbeat = 0
        parameters.socket_timeout = parameters.stack_timeout = None  # `_Link.wait` has the timeout
        if parts.scheme == "amqps":
            parameters.ssl_options = pika.SSLOptions(tls_context(*self._tls_files), parts.hostname)
        return parameters

    def _declare(self, link: _Link, method: str, name: str, **options: object) -> None:
        """Create an exchange or queue unless it exists. Declaring it with different properties would be an error."""
        try:
            link.call(method, name, passive=True)
        except pika.exceptions.ChannelClosedByBroker as error:
            if error.reply_code != _NOT_FOUND:
                raise
            link.open_channel()
            link.call(method, name, durable=self._durable, **options)
