from __future__ import annotations

import base64
import contextlib
import itertools
import socket
import ssl
import threading
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, Self

import pytest

from bleepstore.events.targets.base import Message, Refused, Unreachable
from tests.contract.targets.contract import Open, TargetContract, numbered, send_all
from tests.support.brokers import MESSAGE_MAX_BYTES, PASSWORD, Entry
from tests.support.waiting import POLL_S, let_pass, takes_at_least
from tests.support.webhooks import Receiver, Request
from tests.system.server.certificates import LOOPBACK, self_signed

OK = b"HTTP/1.1 200 OK\r\n"
SECRET = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"


class Webhook(Receiver):
    """A receiver with the methods of a broker."""

    @classmethod
    def running(cls, folder: Path) -> Self:
        return cls()

    kill9, frozen = Receiver.stop, Receiver.hanging

    def target(self, name: str) -> Entry:
        self.answer = self._judge
        self.requests.clear()
        return {"name": name, "type": "webhook", "url": f"{self.url}?{name}", "auth_token": PASSWORD}

    def received(self, name: str) -> list[bytes]:
        return [request.body for request in self.accepted if request.path == f"/events?{name}"]

    def _judge(self, request: Request) -> int:
        if request.headers.get("authorization") != f"Bearer {PASSWORD}":
            return 401
        return 413 if len(request.body) > MESSAGE_MAX_BYTES else 204


@contextlib.contextmanager
def streaming(pieces: Iterable[bytes], pause_s: float = 0) -> Iterator[str]:
    """Yield the URL of a server that answers one request with these pieces, until the client disconnects."""

    def serve() -> None:
        with contextlib.suppress(OSError), listener.accept()[0] as connection:
            connection.recv(65_536)
            for piece in pieces:
                connection.sendall(piece)
                let_pass(pause_s)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        yield f"http://127.0.0.1:{listener.getsockname()[1]}"


class TestWebhook(TargetContract):
    broker_type = Webhook
    stream_length = 300

    def wrong_login(self, entry: Entry) -> Entry:
        return {"auth_token": "a-wrong-password"}

    @pytest.mark.full
    def test_a_frozen_broker_is_a_timeout(self, open_target: Open, broker: Any, name: str) -> None:
        super().test_a_frozen_broker_is_a_timeout(open_target, broker, name)

    def test_requests_share_one_connection(self, open_target: Open, broker: Any) -> None:
        send_all(open_target(), numbered(5))
        assert len({request.connection for request in broker.requests}) == 1
        assert [request.headers["webhook-id"] for request in broker.requests] == [each.id for each in numbered(5)]
        assert "webhook-signature" not in broker.requests[0].headers

    def test_the_signature_matches_the_published_example(
        self, open_target: Open, broker: Any, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        """The example is the test vector of the Standard Webhooks libraries. Each secret adds a signature."""
        monkeypatch.setattr(time, "time", lambda: 1_614_265_330)
        message = Message("msg_p5jXN8AQM9LWM0D4loKWxJek", b'{"test": 2432232314}', "photos")
        open_target(signing_secret=f"whsec_{'A' * 32} {SECRET}").send([message])
        headers = broker.requests[0].headers
        assert headers["webhook-timestamp"] == "1614265330"
        assert headers["webhook-signature"].split(" ")[1:] == ["v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="]

    def test_credentials_can_have_a_scheme_or_be_in_the_url(self, open_target: Open, broker: Any) -> None:
        broker.answer = 200
        open_target(auth_token="Splunk abc").send(numbered(1))
        open_target(auth_token=None, url=broker.url.replace("//", "//ann:a%40b@")).send(numbered(1))
        basic = f"Basic {base64.b64encode(b'ann:a@b').decode()}"
        assert [request.headers["authorization"] for request in broker.requests] == ["Splunk abc", basic]
        assert broker.requests[1].headers["host"] == f"127.0.0.1:{broker.port}"

    def test_batches_are_json_arrays(self, open_target: Open, broker: Any) -> None:
        send_all(open_target(batch_max=3), numbered(4))
        assert [[each["n"] for each in request.json()] for request in broker.requests] == [[0, 1, 2], [3]]
        assert len({request.headers["webhook-id"] for request in broker.requests}) == 2

    def test_a_redirect_is_not_followed(self, open_target: Open, broker: Any) -> None:
        """S-20."""
        with Receiver() as other:
            broker.answer = lambda _: (
                b"HTTP/1.1 307 X\r\nLocation: %b\r\nContent-Length: 0\r\n\r\n" % other.url.encode()
            )
            with pytest.raises(Unreachable, match="307; redirects are not followed"):
                open_target().send(numbered(1))
        assert other.requests == []

    @pytest.mark.parametrize(
        ("status", "error"), [(400, Refused), (404, Unreachable), (429, Unreachable), (500, Unreachable)]
    )
    def test_a_failed_request_is_made_once(self, open_target: Open, broker: Any, status: int, error: Any) -> None:
        broker.answer = lambda request: status if request.json()["n"] else 200
        target = open_target()
        assert target.send(numbered(3)) == 1
        with pytest.raises(error, match=f"answered {status}"):
            target.send(numbered(2, first=1))
        assert [request.json()["n"] for request in broker.requests] == [0, 1]

    @pytest.mark.parametrize(
        "response",
        [
            OK + b"Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
            b"HTTP/1.1 103 Early Hints\r\n\r\n" + OK + b"Content-Length: 2\r\n\r\nok",
            b"HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n",
            b"HTTP/1.1 204 No Content\r\n\r\n",
            (OK + b"Content-Length: 0\r\n\r\n") * 2,
        ],
        ids=["chunked", "interim", "HTTP/1.0", "no length", "two responses"],
    )
    def test_a_response_confirms_only_its_own_request(self, open_target: Open, broker: Any, response: bytes) -> None:
        broker.answer = lambda request: 500 if request.json()["n"] else response
        assert open_target().send(numbered(2)) == 1

    def test_an_endless_body_is_cut_off(self, open_target: Open) -> None:
        with streaming(itertools.chain([OK + b"\r\n"], itertools.repeat(b"x" * 10_000))) as url:
            assert open_target(url=url, timeout_s=3_600).send(numbered(1)) == 1

    @pytest.mark.parametrize(
        "piece", [b"x" * 10_000, b"HTTP/1.1 100 Continue\r\n\r\n" * 500, b"220 mail ready\r\n\r\n"], ids=len
    )
    def test_an_endless_or_foreign_head_is_an_error(self, open_target: Open, piece: bytes) -> None:
        with streaming(itertools.repeat(piece)) as url, pytest.raises(Unreachable, match="the response is"):
            open_target(url=url, timeout_s=3_600).send(numbered(1))

    @pytest.mark.full
    def test_the_timeout_covers_a_response_that_trickles(self, open_target: Open) -> None:
        with (
            streaming(itertools.repeat(b"x"), POLL_S) as url,
            takes_at_least(1),
            pytest.raises(Unreachable, match="within 1 s"),
        ):
            open_target(url=url, timeout_s=1).send(numbered(1))

    def test_tls_needs_a_trusted_certificate(self, open_target: Open, tmp_path: Path) -> None:
        pem = self_signed(tmp_path, LOOPBACK)
        with Receiver(pem) as secure:
            assert secure.tls is not None
            secure.tls.load_verify_locations(pem)
            secure.tls.verify_mode = ssl.CERT_REQUIRED
            with pytest.raises(Unreachable, match="certificate verify failed"):
                open_target(url=secure.url).check()
            with pytest.raises(Unreachable):
                open_target(url=secure.url, ca_file=pem).send(numbered(1))
            send_all(open_target(url=secure.url, ca_file=pem, cert_file=pem), numbered(2))
        assert len(secure.requests) == 2
