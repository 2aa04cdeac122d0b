from __future__ import annotations

import asyncio
import contextlib
from pathlib import Path
from typing import Any

import pytest

from bleepstore.events.targets.base import Refused, Unreachable
from tests.contract.targets.contract import Open, TargetContract, bodies, numbered, padded, send_all
from tests.support.brokers import Nats
from tests.support.waiting import NEVER_S, PATIENCE_S, eventually
from tests.system.server.certificates import LOOPBACK, self_signed

pytestmark = pytest.mark.full


class TestJetStream(TargetContract):
    broker_type = Nats

    def test_a_stream_drops_a_repeated_message(self, open_target: Open, broker: Any, name: str) -> None:
        for _ in range(2):
            send_all(open_target(batch_max=10), numbered(25))
        assert broker.received(name) == bodies(numbered(25))

    def test_a_subject_without_a_stream_is_reported(self, open_target: Open) -> None:
        with pytest.raises(Unreachable, match="no JetStream stream stores the subject nowhere"):
            open_target(subject="nowhere").send(numbered(1))

    @pytest.mark.parametrize("reply", [b'{"ok": false}', b'{"error": "mine"}', b"[]", b"\xff"])
    def test_only_a_stream_can_confirm(self, open_target: Open, broker: Any, name: str, reply: bytes) -> None:
        stored, unstored = open_target(), open_target(subject="unstored", timeout_s=1)

        async def answer(message: Any) -> None:
            await message.respond(reply)

        async def subscribed(client: Any) -> None:
            await client.subscribe("*", cb=answer)
            await client.flush()
            await client.flush()
            await asyncio.to_thread(send_all, stored, numbered(20))
            with pytest.raises(Unreachable):
                await asyncio.to_thread(unstored.send, numbered(1))

        broker.run(subscribed)
        assert broker.received(name) == bodies(numbered(20))

    @pytest.mark.parametrize("jetstream", [True, False])
    def test_a_dropped_idle_connection_is_replaced(self, open_target: Open, tmp_path: Path, jetstream: bool) -> None:
        with contextlib.closing(Nats(tmp_path)) as impatient:
            impatient.settings |= {"ping_interval": "1s", "debug": True}
            impatient.start()
            target = open_target(**impatient.target("idle"), jetstream=jetstream, timeout_s=NEVER_S)
            target.send(numbered(1))
            assert eventually(lambda: "closed: Stale Connection" in (impatient.folder / "log").read_text())
            target.send(numbered(1, first=1))
            assert eventually(lambda: impatient.received("idle") == bodies(numbered(2)))

    def test_the_limits_of_a_stream_are_reported(self, open_target: Open, broker: Any, name: str) -> None:
        target = open_target(**broker.target(f"{name}-small", max_msg_size=500, max_msgs=1, discard="new"))
        with pytest.raises(Refused):
            target.send([padded(1_000)])
        assert target.send(numbered(2)) == 1
        with pytest.raises(Unreachable, match="maximum messages"):
            target.send(numbered(1, first=1))

    @pytest.mark.parametrize("jetstream", [True, False])
    def test_a_forbidden_subject_is_not_confirmed(self, open_target: Open, jetstream: bool) -> None:
        with pytest.raises(Unreachable, match="denies access"):
            open_target(subject="forbidden", jetstream=jetstream).send(numbered(3))

    def test_without_jetstream_a_subscriber_gets_the_messages(self, open_target: Open, broker: Any) -> None:
        target = open_target(subject="live", jetstream=False)

        async def listen(client: Any) -> list[bytes]:
            subscription = await client.subscribe("live")
            await client.flush()
            await client.flush()
            await asyncio.to_thread(send_all, target, numbered(600))
            return [(await subscription.next_msg(PATIENCE_S)).data for _ in range(600)]

        assert broker.run(listen) == bodies(numbered(600))

    def test_without_jetstream_a_dead_server_confirms_nothing(self, open_target: Open, broker: Any) -> None:
        target = open_target(jetstream=False)
        target.send(numbered(1))
        broker.kill9()
        with pytest.raises(Unreachable):
            target.send(numbered(1))

    def test_tls_needs_a_trusted_certificate(self, open_target: Open, tmp_path: Path) -> None:
        """A NATS server has one port, so this test starts a server of its own."""
        with contextlib.closing(Nats(tmp_path)) as secure:
            pem = str(secure.certificate)
            secure.settings |= {"tls": {"cert_file": pem, "key_file": pem}}
            secure.start()
            options = secure.target("secure") | {"url": secure.url.replace("nats:", "tls:")}
            with pytest.raises(Unreachable, match="certificate verify failed"):
                open_target(**options).send(numbered(1))
            send_all(open_target(**options, ca_file=pem), numbered(2))
            assert secure.received("secure") == bodies(numbered(2))

    def test_tls_is_not_dropped_if_the_server_lacks_it(self, open_target: Open, broker: Any, tmp_path: Path) -> None:
        target = open_target(url=broker.url.replace("nats:", "tls:"), ca_file=self_signed(tmp_path, LOOPBACK))
        with pytest.raises(Unreachable):
            target.check()
