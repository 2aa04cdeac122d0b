"""Delivers messages to a NATS subject, with or without JetStream."""

from __future__ import annotations

import asyncio
import json
import math
from collections.abc import Coroutine, Sequence
from contextlib import suppress
from typing import Any, Final
from urllib.parse import unquote, urlsplit

from nats import errors
from nats.aio.client import NO_RESPONDERS_STATUS, Client
from nats.aio.msg import Msg

from bleepstore.events.targets.base import Message, Refused, Unreachable
from bleepstore.events.targets.driver import DENIED, FAILED, REFUSED, TIMEOUT_S, Driver
from bleepstore.util.tls_client import tls_context

CLOSE_MAX_S: Final = 1
CLOSED_POLL_S: Final = 0.05
CORE_BATCH_MAX: Final = 500

_TOO_LARGE: Final = 10_054  # JetStream's error code for a message above the stream's limit
_NO_STREAM: Final = "no JetStream stream stores the subject"


class _Link:
    """A client and its asyncio event loop, which runs only during a call."""

    def __init__(self) -> None:
        self.client = Client()
        self.error: Exception | None = None  # NATS reports errors apart from the command that caused them
        self._loop = asyncio.new_event_loop()

    def run[T](self, work: Coroutine[Any, Any, T], timeout_s: float) -> T:
        """Return the result of `work`. Raises: TimeoutError, or the first error that the client has reported."""
        task = self._loop.create_task(asyncio.wait_for(work, timeout_s))
        # nats-py does not always wake its callers, or call back, when the server has closed the connection.
        while not (task.done() or self.error or self.client.is_closed):
            self._loop.run_until_complete(asyncio.wait([task], timeout=CLOSED_POLL_S))
        failure = task.exception() if task.done() else self.client.last_error or errors.ConnectionClosedError()
        if error := self.error or failure:
            raise error
        return task.result()

    async def on_error(self, error: Exception) -> None:
        self.error = self.error or error

    def close(self) -> None:
        with suppress(Exception):
            self._loop.run_until_complete(asyncio.wait_for(self.client.close(), CLOSE_MAX_S))
        if tasks := asyncio.all_tasks(self._loop):
            for task in tasks:
                task.cancel()
            self._loop.run_until_complete(asyncio.wait(tasks, timeout=CLOSE_MAX_S))
        self._loop.close()


class NatsTarget(Driver[_Link]):
    """With `jetstream`, a message is confirmed when a stream has stored it, and the stream drops duplicates.

    Without it, a message is confirmed when the server has read it, even if nobody subscribes to the subject.

    With `jetstream` and a `batch_max` above 1, a stream may accept a message after it has rejected an earlier one.
    """

    def __init__(
        self,
        *,
        url: str,
        subject: str,
        jetstream: bool = True,
        username: str = "",
        password: str = "",
        token: str = "",
        ca_file: str = "",
        cert_file: str = "",
        key_file: str = "",
        timeout_s: float = TIMEOUT_S,
        batch_max: int = 0,
    ) -> None:
        super().__init__(timeout_s, batch_max or (1 if jetstream else CORE_BATCH_MAX))
        parts = urlsplit(url)
        self._url = f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}"
        self._subject, self._jetstream, self._tls_files = subject, jetstream, (ca_file, cert_file, key_file)
        if parts.password is None:
            token = token or unquote(parts.username or "")
        else:
            username, password = username or unquote(parts.username or ""), password or unquote(parts.password)
        self._login = {"user": username or None, "password": password or None, "token": token or None}

    def _connect(self) -> _Link:
        options: dict[str, Any] = {"name": "bleepstore", "allow_reconnect": False, **self._login}
        if self._url.startswith("tls:"):
            options["tls"] = tls_context(*self._tls_files)
        link = _Link()
        options |= {"error_cb": link.on_error, "connect_timeout": self._timeout_s}
        try:
            link.run(link.client.connect(self._url, **options), self._timeout_s)
        except BaseException:
            link.close()
            raise
        return link

    def _publish(self, connection: _Link, batch: Sequence[Message]) -> int:
        if not self._jetstream:
            return connection.run(self._broadcast(connection.client, batch), self._timeout_s)
        try:
            return connection.run(self._store(connection.client, batch), self._timeout_s)
        except TimeoutError:  # the server reports a missing stream only if nobody subscribes to the subject
            summary = f"the target did not answer within {self._timeout_s} s"
            raise Unreachable(summary, f"it is slow, or {_NO_STREAM} {self._subject}") from None

    def _probe(self, connection: _Link) -> None:
        connection.run(self._flush(connection.client), self._timeout_s)

    def _translate(self, error: Exception) -> Exception:
        if isinstance(error, TimeoutError) or not isinstance(error, errors.Error):
            return error
        if isinstance(error, errors.MaxPayloadError) or "maximum payload" in str(error).lower():
            return Refused(REFUSED, error)
        if isinstance(error, errors.NoRespondersError):
            return Unreachable(FAILED, f"{_NO_STREAM} {self._subject}")
        if isinstance(error, errors.AuthorizationError) or "violation" in str(error).lower():
            return Unreachable(DENIED, error)
        return ConnectionError(str(error))

    async def _store(self, client: Client, batch: Sequence[Message]) -> int:
        """Publish the batch, and wait for a stream's verdict on each message. Other subscribers may reply first."""
        inbox = client.new_inbox()
        replies = await client.subscribe(f"{inbox}.*")
        outcomes: dict[str, Exception | None] = {}
        addresses = [f"{inbox}.{index}" for index in range(len(batch))]
        _check_sizes(client, batch)
        for message, address in zip(batch, addresses, strict=True):
            # A stream drops duplicates across all of its subjects, and two targets may receive the same event.
            await client.publish(self._subject, message.body, address, {"Nats-Msg-Id": f"{self._subject}:{message.id}"})
        while len(outcomes) < len(batch):
            reply = await replies.next_msg(None)
            with suppress(ValueError):
                outcomes[reply.subject] = _failure_in(reply)
        await replies.unsubscribe()
        if failure := outcomes[addresses[0]]:
            raise failure
        return next((index for index, address in enumerate(addresses) if outcomes[address]), len(batch))

    async def _broadcast(self, client: Client, batch: Sequence[Message]) -> int:
        _check_sizes(client, batch)
        for message in batch:
            await client.publish(self._subject, message.body)
        await self._flush(client)  # nats-py writes this PING ahead of the messages in its buffer
        await self._flush(client)
        return len(batch)

    async def _flush(self, client: Client) -> None:
        await client.flush(math.ceil(self._timeout_s))
        if not client.is_connected:
            raise errors.ConnectionClosedError


def _check_sizes(client: Client, batch: Sequence[Message]) -> None:
    """Refuse a message that is too large before any of its batch is sent."""
    if any(len(message.body) > client.max_payload for message in batch):
        raise errors.MaxPayloadError


def _failure_in(reply: Msg) -> Exception | None:
    """Return None if a stream has stored the message. Raises: ValueError if the reply is not JetStream's."""
    if (reply.headers or {}).get("Status") == NO_RESPONDERS_STATUS:
        return errors.NoRespondersError()
    match json.loads(reply.data):
        case {"error": {"code": int(), "description": str(text)} as error}:
            return Refused(REFUSED, text) if error.get("err_code") == _TOO_LARGE else Unreachable(FAILED, text)
        case {"stream": str(), "seq": int(sequence)} if sequence > 0:
            return None
    raise ValueError("not an acknowledgement")
