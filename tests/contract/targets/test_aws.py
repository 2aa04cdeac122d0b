from __future__ import annotations

from typing import Any

import pytest

from bleepstore.events.targets.base import Unreachable
from tests.contract.targets.contract import Open, TargetContract, bodies, numbered, send_all
from tests.support.brokers import Entry, Sns, Sqs
from tests.support.webhooks import Receiver

pytestmark = pytest.mark.full


class AwsContract(TargetContract):
    too_large_bytes = 1_100_000
    denial: bytes  # the body with which AWS answers a wrong signature

    def at(self, url: str) -> Entry:
        raise NotImplementedError

    def test_wrong_credentials_are_reported_without_the_secret(self, open_target: Open, entry: Entry) -> None:
        """moto checks no signatures, so a receiver gives the answer."""
        with Receiver() as service:
            head = b"HTTP/1.1 403 Forbidden\r\nContent-Length: %d\r\n\r\n" % len(self.denial)
            service.answer = lambda _: head + self.denial
            with pytest.raises(Unreachable, match="denies access: SignatureDoesNotMatch$"):
                open_target(**self.at(service.url)).send(numbered(1))
        assert f"Credential={entry['access_key_id']}/" in service.requests[0].headers["authorization"]

    def test_tls_needs_a_trusted_certificate(self, open_target: Open, broker: Any) -> None:
        with Receiver(broker.certificate) as service:
            service.answer = 503
            with pytest.raises(Unreachable, match="certificate verify failed"):
                open_target(**self.at(service.url)).send(numbered(1))
            with pytest.raises(Unreachable, match="503"):
                open_target(**self.at(service.url), ca_file=broker.certificate).send(numbered(1))
        assert len(service.requests) == 1

    def test_killing_the_broker_loses_and_reorders_nothing(self, open_target: Open, broker: Any, name: str) -> None:
        """moto keeps nothing on disk, so it is killed between two calls."""
        target, messages = open_target(), numbered(4)
        send_all(target, messages[:2])
        broker.kill9()
        with pytest.raises(Unreachable, match="cannot be reached"):
            target.send(messages[2:])
        broker.start()
        send_all(target, messages[2:])
        assert broker.received(name) == bodies(messages)

    def test_fifo_drops_a_repeated_message(self, open_target: Open, broker: Any, name: str) -> None:
        for _ in range(2):
            send_all(open_target(), numbered(2))
        assert broker.received(name) == bodies(numbered(2))

    def test_a_standard_queue_gets_every_message(self, open_target: Open, broker: Any, name: str) -> None:
        send_all(open_target(**broker.target(f"{name}-standard", is_fifo=False)), numbered(25))
        assert sorted(broker.received(f"{name}-standard")) == sorted(bodies(numbered(25)))

    def test_a_missing_queue_or_topic_is_reported(self, open_target: Open, entry: Entry, name: str) -> None:
        target = open_target(**{key: value.replace(name, "missing") for key, value in entry.items()})
        for call in (target.check, lambda: target.send(numbered(1))):
            with pytest.raises(Unreachable, match="NonExistentQueue|NotFound"):
                call()


class TestSqs(AwsContract):
    broker_type = Sqs
    denial = b'{"__type": "com.amazon.coral.service#SignatureDoesNotMatch", "message": "the signed request"}'

    def at(self, url: str) -> Entry:
        return {"queue_url": url}


class TestSns(AwsContract):
    broker_type = Sns
    denial = (
        b"<ErrorResponse><Error><Code>SignatureDoesNotMatch</Code><Message>request</Message></Error></ErrorResponse>"
    )

    def at(self, url: str) -> Entry:
        return {"endpoint_url": url}
