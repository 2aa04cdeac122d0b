"""What every target promises: confirmed messages have arrived, in order, and every failure is a TargetError."""

from __future__ import annotations

import json
import os
import secrets
import threading
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest

from bleepstore.config.values.targets import parse_target
from bleepstore.events.targets.base import Message, Refused, Target, TargetError, Unreachable
from bleepstore.events.targets.factory import build_target
from tests.support.brokers import PASSWORD, Entry
from tests.support.waiting import NEVER_S, PATIENCE_S, attempts, eventually, takes_at_least, wait_until
from tests.system.server.certificates import self_signed

Open = Callable[..., Target]


def numbered(count: int, first: int = 0, bucket: str = "photos") -> list[Message]:
    numbers = range(first, first + count)
    return [
        Message(f"id-{n}", json.dumps({"n": n, "key": "é"}).encode(), bucket, "object.created", "é") for n in numbers
    ]


def padded(size_bytes: int) -> Message:
    return Message("large", json.dumps({"padding": "x" * size_bytes}).encode(), "photos")


def bodies(messages: Sequence[Message]) -> list[bytes]:
    return [message.body for message in messages]


def send_all(target: Target, messages: Sequence[Message]) -> None:
    while messages:
        count = target.send(messages)
        assert 1 <= count <= len(messages)
        messages = messages[count:]


def send_with_retries(target: Target, messages: Sequence[Message], done: list[Message]) -> None:
    """Deliver messages as the feed's consumers do, and append each confirmed one to `done`."""
    reason = ""
    for _ in attempts(3 * PATIENCE_S, pause_s=0.1):
        try:
            while len(done) < len(messages):
                rest = messages[len(done) : len(done) + 20]
                done += rest[: target.send(rest)]
            return
        except Unreachable as error:
            reason = error.reason
    raise AssertionError(f"the target has not recovered: {reason}")


class TargetContract:
    """A subclass names its broker in `broker_type`, and adds the tests of its own features."""

    broker_type: Any
    too_large_bytes = 2_000_000  # the size of a message that the broker refuses
    failing: Entry = {}  # options that make sending fail, if a large message does not
    stream_length = 2_000  # enough messages for the kill to interrupt them

    @pytest.fixture(scope="class")
    @classmethod
    def shared_broker(cls, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
        with cls.broker_type.running(tmp_path_factory.mktemp("broker")) as broker:
            yield broker

    @pytest.fixture
    def broker(self, shared_broker: Any) -> Any:
        shared_broker.start()  # in case an earlier test has failed while it was down
        return shared_broker

    @pytest.fixture
    def name(self) -> str:
        return f"t{secrets.token_hex(4)}"

    @pytest.fixture
    def entry(self, broker: Any, name: str) -> Entry:
        return dict(broker.target(name))

    @pytest.fixture
    def open_target(self, entry: Entry) -> Iterator[Open]:
        """Return a function that builds a target from `entry`, with changed options. None removes an option."""
        targets: list[Target] = []

        def build(**changes: object) -> Target:
            options = {"timeout_s": int(PATIENCE_S), **entry, **changes}
            given = {key: str(value) if isinstance(value, Path) else value for key, value in options.items()}
            targets.append(
                build_target(parse_target({key: value for key, value in given.items() if value is not None}))
            )
            return targets[-1]

        yield build
        for target in targets:
            target.close()

    def wrong_login(self, entry: Entry) -> Entry:
        """Return the options that give a target the password "a-wrong-password"."""
        return {"url": entry["url"].replace(PASSWORD, "a-wrong-password")}

    def with_tls(self, broker: Any) -> Entry:
        """Return the options that make a target use the broker's TLS port."""
        return {"url": broker.url.replace("://", "s://").replace(f":{broker.port}", f":{broker.tls_port}")}

    def test_tls_needs_a_trusted_certificate(
        self, open_target: Open, broker: Any, name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        with pytest.raises(Unreachable, match="certificate verify failed"):
            open_target(**self.with_tls(broker)).send(numbered(1))
        with monkeypatch.context() as patch:  # `ca_file` replaces the system's authorities
            patch.setenv("SSL_CERT_FILE", str(broker.certificate))
            with pytest.raises(Unreachable, match="certificate verify failed"):
                open_target(**self.with_tls(broker), ca_file=self_signed(tmp_path)).send(numbered(1))
        send_all(open_target(**self.with_tls(broker), ca_file=broker.certificate), numbered(2))
        assert broker.received(name) == bodies(numbered(2))

    def test_confirmed_messages_have_arrived_once_and_in_order(self, open_target: Open, broker: Any, name: str) -> None:
        send_all(open_target(), numbered(30))
        assert broker.received(name) == bodies(numbered(30))

    def test_check_sends_nothing_and_close_is_not_final(self, open_target: Open, broker: Any, name: str) -> None:
        target = open_target()
        target.check()
        target.check()
        target.close()
        target.close()
        assert broker.received(name) == []
        assert target.send(numbered(1)) == 1

    def test_wrong_credentials_are_reported_without_the_secret(self, open_target: Open, entry: Entry) -> None:
        with pytest.raises(Unreachable, match="denies access|answered 401") as raised:
            open_target(**self.wrong_login(entry)).send(numbered(3))
        assert "a-wrong-password" not in raised.value.reason

    def test_nothing_passes_a_refused_message(self, open_target: Open, broker: Any, name: str) -> None:
        target, large = open_target(timeout_s=NEVER_S), padded(self.too_large_bytes)
        before, after = numbered(3), numbered(3, first=3)
        rest = [*before, large, *after]
        while rest[0] is not large:
            rest = rest[target.send(rest) :]
        for _ in range(3):
            with pytest.raises(Refused):
                target.send(rest)
        assert list(dict.fromkeys(broker.received(name))) == bodies(before)
        send_all(target, after)
        assert list(dict.fromkeys(broker.received(name))) == bodies(before + after)

    def test_failures_leave_no_threads_or_sockets_behind(self, open_target: Open) -> None:
        def held() -> int:
            return len(os.listdir("/proc/self/task")) + len(os.listdir("/proc/self/fd"))

        target, failures = open_target(**self.failing), []
        before = held()
        for _ in range(10):
            with pytest.raises(TargetError) as raised:
                target.send([padded(self.too_large_bytes)])
            failures.append(raised)  # a caller may keep the error, and with it the frames that held the connection
        assert eventually(lambda: held() < before + 10)

    def test_a_frozen_broker_is_a_timeout(self, open_target: Open, broker: Any, name: str) -> None:
        target, messages = open_target(timeout_s=1), numbered(4)
        done: list[Message] = []
        send_with_retries(target, messages[:2], done)
        with broker.frozen():
            for _ in ("on the open connection", "on a new one"):
                with takes_at_least(0.9), pytest.raises(Unreachable):
                    target.send(messages[2:])
        send_with_retries(target, messages, done)
        assert list(dict.fromkeys(broker.received(name))) == bodies(messages)

    def test_killing_the_broker_loses_and_reorders_nothing(self, open_target: Open, broker: Any, name: str) -> None:
        """Also: a target can be built while its broker is down, and an idle one reconnects without an error."""
        idle, busy, messages = open_target(), open_target(timeout_s=5), numbered(self.stream_length)
        send_all(idle, messages[:1])
        done = messages[:1]
        sender = threading.Thread(target=send_with_retries, args=(busy, messages[:-1], done), daemon=True)
        sender.start()
        wait_until(lambda: len(done) > 20, "the first messages")
        broker.kill9()
        late = open_target(timeout_s=2)
        for call in (late.check, lambda: late.send(messages[-1:])):
            with pytest.raises(TargetError) as raised:
                call()
            assert isinstance(raised.value, Unreachable)
            assert "127.0.0.1" not in raised.value.summary
            assert PASSWORD not in raised.value.reason
        broker.start()
        sender.join()
        send_all(idle, messages[-1:])
        assert list(dict.fromkeys(broker.received(name))) == bodies(messages)
