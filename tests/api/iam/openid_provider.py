"""A small OpenID provider on 127.0.0.1 that serves its configuration and real keys, and issues any token on demand."""

from __future__ import annotations

import base64
import hashlib
import json
import random
import secrets
import ssl
import threading
import time
import uuid
from email.message import Message
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlencode

from joserfc import jws, jwt
from joserfc.jwk import ECKey, OKPKey, RSAKey

from tests.support.ports import free_port

CLIENT, CLIENT_SECRET = "bleepstore", "secret-of-the-client"
CONFIGURATION = "/.well-known/openid-configuration"


class _Server(ThreadingHTTPServer):
    daemon_threads = True

    def handle_error(self, *_: object) -> None:
        """Suppress the errors caused by clients that disconnect before the response."""


class OpenIdProvider:
    """An OpenID provider that tests can inspect and modify.

    `answers` maps paths to the documents served. `asked` lists the requested paths, and `headers` the headers of those
    requests. Requests hang while the `answering` event is cleared. If `bearer` is set, requests without that token are
    rejected.
    """

    def __init__(self, certificate: Path | None = None) -> None:
        self.asked: list[str] = []
        self.headers: list[Message] = []
        self.bearer = ""
        self.answering = threading.Event()
        self.answering.set()
        provider = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                provider.headers.append(self.headers)
                provider.asked.append(self.path)
                provider.answering.wait()
                status, body = provider.answers.get(self.path, (404, b"{}"))
                if provider.bearer and self.headers["Authorization"] != f"Bearer {provider.bearer}":
                    status, body = 401, b"{}"
                if self.path.startswith("/authorize?"):
                    status, body = provider._authorize(dict(parse_qsl(self.path.partition("?")[2])))
                self.respond(status, body)

            def do_POST(self) -> None:
                form = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
                self.respond(*provider._redeem(form, self.headers["Authorization"]))

            def respond(self, status: int, body: bytes) -> None:
                self.send_response(status)
                if status == 302:
                    self.send_header("Location", body.decode())
                    body = b""
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_: object) -> None:
                """Suppress the request log."""

        self._server = _Server(("127.0.0.1", free_port()), Handler)
        if certificate is not None:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate)
            self._server.socket = context.wrap_socket(self._server.socket, server_side=True)
        self.host = f"127.0.0.1:{self._server.server_port}"
        self.url = f"{'http' if certificate is None else 'https'}://{self.host}"
        self.keys: dict[str, Any] = {}
        self.answers: dict[str, tuple[int, bytes]] = {}
        self.claims: dict[str, Any] = {}  # of the user who logs in through a browser
        self._codes: dict[str, dict[str, str]] = {}
        endpoints = {"authorization_endpoint": f"{self.url}/authorize", "token_endpoint": f"{self.url}/token"}
        self.say(CONFIGURATION, {"issuer": self.url, "jwks_uri": f"{self.url}/keys", **endpoints})
        self.add_key("rsa", RSAKey.generate_key(2048, {"kid": "rsa"}))
        self.add_key("ec", ECKey.generate_key("P-256", {"kid": "ec"}))
        self.add_key("ed", OKPKey.generate_key("Ed25519", {"kid": "ed"}))
        threading.Thread(target=self._server.serve_forever, args=(0.05,), daemon=True).start()

    def close(self) -> None:
        """Stop the server, so that nothing listens at `url`."""
        self.answering.set()
        self._server.shutdown()
        self._server.server_close()

    def say(self, path: str, document: object) -> None:
        self.answers[path] = 200, json.dumps(document).encode()

    def add_key(self, name: str, key: Any) -> None:
        self.keys[name] = key
        self.say("/keys", {"keys": [each.as_dict(private=False) for each in self.keys.values()]})

    def token(self, *, key: str = "rsa", header: dict[str, Any] | None = None, **claims: Any) -> str:
        """Return a signed token for CLIENT that is valid for an hour. Claims whose value is None are omitted."""
        now_s = int(time.time())
        said = {"iss": self.url, "sub": "ann", "aud": CLIENT, "iat": now_s, "exp": now_s + 3_600, **claims}
        algorithm = {"RSA": "RS256", "EC": "ES256", "OKP": "EdDSA"}[self.keys[key].key_type]
        header = {"alg": algorithm, "kid": key, **(header or {})}
        registry = jws.JWSRegistry(algorithms=[header["alg"]])
        registry.check_header = lambda _: None  # type: ignore[assignment, method-assign]  # it signs any header
        return jwt.encode(
            header,
            {name: value for name, value in said.items() if value is not None},
            self.keys[key],
            registry=registry,
        )

    def _authorize(self, query: dict[str, str]) -> tuple[int, bytes]:
        code = secrets.token_hex()
        self._codes[code] = query
        return 302, f"{query['redirect_uri']}?{urlencode({'code': code, 'state': query['state']})}".encode()

    def _redeem(self, form: dict[str, str], authorization: str | None) -> tuple[int, bytes]:
        if authorization != "Basic " + base64.b64encode(f"{CLIENT}:{CLIENT_SECRET}".encode()).decode():
            return 401, b'{"error": "invalid_client"}'
        asked = self._codes.pop(form["code"], {})
        challenge = base64.urlsafe_b64encode(hashlib.sha256(form["code_verifier"].encode()).digest()).decode()
        if (asked.get("code_challenge"), asked.get("redirect_uri")) != (challenge.rstrip("="), form["redirect_uri"]):
            return 400, b'{"error": "invalid_grant"}'
        return 200, json.dumps({"id_token": self.token(**{"nonce": asked["nonce"], **self.claims})}).encode()


def group_ids(count: int) -> list[str]:
    """Return group ids in the format of Entra ID."""
    chance = random.Random(count)
    return [str(uuid.UUID(int=chance.getrandbits(128), version=4)) for _ in range(count)]
