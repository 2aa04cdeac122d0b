"""Services on 127.0.0.1 that give out credentials as those of the clouds do, for servers that are told to ask there.

Sources: "IAM roles for Amazon EC2" and "Container credential provider", AWS; "Using OAuth 2.0 for server to server applications",
Google; "Managed identities in App Service" and "OAuth 2.0 client credentials flow", Microsoft.
"""

from __future__ import annotations

import base64
import json
import ssl
import threading
import time
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, Self

SECRET = "told-to-this-machine-only"
LIFE = timedelta(hours=1)


class CredentialService(ThreadingHTTPServer):
    """`asked` are the paths of the requests so far; while it `is_unwilling` each is answered 400."""

    daemon_threads = True

    def __init__(self, certificate: Path | None = None) -> None:
        """With a certificate for localhost, and its key, it speaks TLS."""
        super().__init__(("127.0.0.1", 0), _Handler)
        self.asked: list[str] = []
        self.is_unwilling = False
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        if certificate is not None:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate)
            self.socket = context.wrap_socket(self.socket, server_side=True)
            self.url = f"https://localhost:{self.server_address[1]}"

    def __enter__(self) -> Self:
        self._thread = threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True)
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()
        self._thread.join()

    def answer(self, request: BaseHTTPRequestHandler) -> str | dict[str, object] | None:
        """None: the request is not as it has to be."""
        raise NotImplementedError


class AwsCredentials(CredentialService):
    """Of a machine, a container or a pod. `token` is that of the session to which credentials belong that it gives out now."""

    token = "first-session"
    life = LIFE

    def answer(self, request: BaseHTTPRequestHandler) -> str | dict[str, object]:
        if request.command == "PUT":
            return "token-of-the-metadata-service"
        if request.path.endswith("/security-credentials/"):
            return "role-of-the-machine"
        return {
            "Code": "Success", "AccessKeyId": "AKIDOFASESSION", "SecretAccessKey": "secret-of-a-session", "Token": self.token,
            "Expiration": (datetime.now(UTC) + self.life).strftime("%Y-%m-%dT%H:%M:%SZ"),
        }  # fmt: skip


class GoogleTokens(CredentialService):
    """For a service account. `account` is its file, as the console gives it out."""

    token = "a-token-for-an-hour"

    def answer(self, request: BaseHTTPRequestHandler) -> dict[str, object]:
        return {"access_token": self.token, "expires_in": 3_600, "token_type": "Bearer"}

    def account(self, private_key: str, url: str = "") -> str:
        about = {
            "type": "service_account", "project_id": "somebody", "private_key_id": "1", "private_key": private_key,
            "client_email": "bleepstore@somebody.iam.gserviceaccount.com", "client_id": "1",
            "token_uri": f"{url or self.url}/token",
        }  # fmt: skip
        return json.dumps(about)


class AzureTokens(CredentialService):
    """Of an app service (GET), which asks for SECRET, and of the authority (POST). Azurite looks into a token, and does not ask who signed it."""

    def __init__(self, certificate: Path | None = None) -> None:
        super().__init__(certificate)
        self.oddities: dict[str, object] = {}  # of its answers

    def answer(self, request: BaseHTTPRequestHandler) -> dict[str, object] | None:
        if request.command == "GET" and request.headers["X-IDENTITY-HEADER"] != SECRET:
            return None
        now_s = int(time.time())
        claims = {
            "aud": "https://storage.azure.com", "iss": "https://sts.windows.net/somebody/", "nbf": now_s - 60,
            "iat": now_s - 60, "exp": now_s + 3_600,
        }  # fmt: skip
        return {
            "access_token": ".".join(_encoded(part) for part in ({"alg": "none", "typ": "JWT"}, claims, {})),
            "expires_on": str(now_s + 3_600), "expires_in": 3_600, "token_type": "Bearer", "resource": claims["aud"],
            **self.oddities,
        }  # fmt: skip


class _Handler(BaseHTTPRequestHandler):
    server: CredentialService

    def do_GET(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"] or 0))
        self.server.asked.append(self.path)
        found = None if self.server.is_unwilling else self.server.answer(self)
        text = found if isinstance(found, str) else json.dumps(found or {"error": "invalid_grant"})
        self.send_response(400 if found is None else 200)
        self.send_header("Content-Type", "text/plain" if isinstance(found, str) else "application/json")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    def do_PUT(self) -> None:
        self.do_GET()

    def do_POST(self) -> None:
        self.do_GET()

    def log_message(self, *_: Any) -> None:
        """Nobody reads it."""


def _encoded(part: dict[str, Any]) -> str:
    return base64.urlsafe_b64encode(json.dumps(part).encode()).rstrip(b"=").decode()


def without_aws(directory: Path) -> dict[str, str]:
    """Variables by which the AWS SDK finds no credentials, and asks no address for any."""
    none = str(directory / "no-such-file")
    return {"AWS_CONFIG_FILE": none, "AWS_SHARED_CREDENTIALS_FILE": none, "AWS_EC2_METADATA_DISABLED": "true"}


def of_container(url: str, directory: Path) -> dict[str, str]:
    """… by which it asks the service at `url`, as in ECS and with EKS Pod Identity."""
    return {**without_aws(directory), "AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{url}/credentials"}


def of_machine(url: str, directory: Path) -> dict[str, str]:
    """… as on EC2."""
    return {**without_aws(directory), "AWS_EC2_METADATA_DISABLED": "false", "AWS_EC2_METADATA_SERVICE_ENDPOINT": url}
