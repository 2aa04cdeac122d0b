"""Fake AWS, Google and Azure credential services on 127.0.0.1, for servers that are configured to use them.

Sources:

* AWS: "IAM roles for Amazon EC2" and "Container credential provider"
* Google: "Using OAuth 2.0 for server to server applications"
* Microsoft: "Managed identities in App Service" and "OAuth 2.0 client credentials flow"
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
    """Base class of the fake services.

    `asked` lists the paths requested so far. While `is_unwilling` is true, every request gets a 400 response.
    """

    daemon_threads = True

    def __init__(self, certificate: Path | None = None) -> None:
        """Serve TLS if `certificate` is given: a file with a certificate for localhost and its private key."""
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
        """Return the response body, or None if the request is invalid."""
        raise NotImplementedError


class AwsCredentials(CredentialService):
    """Issues credentials for an EC2 instance, a container or a pod. `token` is their current session token."""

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
    """Issues tokens for a service account. `account` returns its key file, in the Google Cloud console's format."""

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
    """Issues tokens as Azure App Service does (GET, which requires SECRET), and as the OAuth authority does (POST).

    The tokens are unsigned, because Azurite inspects a token's claims but not its signature.
    """

    def __init__(self, certificate: Path | None = None) -> None:
        super().__init__(certificate)
        self.oddities: dict[str, object] = {}  # overrides fields in the responses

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
        """Suppress the request log."""


def _encoded(part: dict[str, Any]) -> str:
    return base64.urlsafe_b64encode(json.dumps(part).encode()).rstrip(b"=").decode()


def without_aws(directory: Path) -> dict[str, str]:
    """Return environment variables with which the AWS SDK finds no credentials and contacts no credential service."""
    none = str(directory / "no-such-file")
    return {"AWS_CONFIG_FILE": none, "AWS_SHARED_CREDENTIALS_FILE": none, "AWS_EC2_METADATA_DISABLED": "true"}


def of_container(url: str, directory: Path) -> dict[str, str]:
    """Return variables that make the AWS SDK get credentials from `url`, as in ECS and with EKS Pod Identity."""
    return {**without_aws(directory), "AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{url}/credentials"}


def of_machine(url: str, directory: Path) -> dict[str, str]:
    """Return variables that make the AWS SDK use `url` as the EC2 instance metadata service."""
    return {**without_aws(directory), "AWS_EC2_METADATA_DISABLED": "false", "AWS_EC2_METADATA_SERVICE_ENDPOINT": url}
