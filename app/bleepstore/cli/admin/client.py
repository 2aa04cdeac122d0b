"""An HTTP client for the administration API of a local or remote server."""

from __future__ import annotations

import hashlib
import http.client
import json
import socket
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, Final
from urllib.parse import quote, urlencode, urlsplit

from bleepstore.auth.credentials import Credential
from bleepstore.auth.signing import sign_headers
from bleepstore.cli.endpoint import endpoint
from bleepstore.cli.trust import trusting
from bleepstore.config import DEFAULT_SECRET_KEY, Config, ConfigError
from bleepstore.config.kinds import fill, host_and_port
from bleepstore.config.sections.client import ClientCertificate
from bleepstore.config.values.addresses import AUTO
from bleepstore.domain.admin_error import AdminError
from bleepstore.domain.principals import Principal
from bleepstore.util import logins
from bleepstore.util.tls_client import why_refused

__all__ = ["DEFAULT_KEYS_HINT", "ENDPOINT_VARIABLE", "AdminClient", "AdminError"]

ENDPOINT_VARIABLE: Final = "BLEEPSTORE_ADMIN_ENDPOINT"
TIMEOUT_S: Final = 60.0
RESPONSE_MAX_BYTES: Final = 64 << 20

_CONFIG_HINT: Final = "If the server has a configuration file, name it with --config or BLEEPSTORE_CONFIG"
DEFAULT_KEYS_HINT: Final = (
    f"The request was signed with the default keys. {_CONFIG_HINT}, or set the server's variables"
)

Query = Mapping[str, str | None]  # parameters that are None or empty are not sent


class AdminClient:
    """A client for the administration API at `url`. If `url` is empty, the address comes from the configuration.

    Requests carry `auth.admin_token` if it is set, and are otherwise signed with the root user's keys. `cert_file` is
    the certificate of the server or of its authority, which is needed if the system does not trust that authority.

    Raises: ConfigError if neither `url` nor the configuration gives an address.
    """

    def __init__(self, config: Config, url: str = "", cert_file: str = "") -> None:
        # The container image sets "auto", which derives the address from the S3 port. That address is wrong if the
        # server gets its port or TLS settings from a configuration file that this command was not given.
        self._hint = f". {_CONFIG_HINT}" if not url and config.server.admin_bind in ("", AUTO) else ""
        cert_file = cert_file or ("" if url else config.server.tls.cert_file)
        url = url or endpoint(config, *host_and_port(config.admin_address or _automatic_address(config)))
        url = logins.removed(url)  # it is never sent, and messages quote the URL
        self._url = url.rstrip("/") if "://" in url else f"http://{url.rstrip('/')}"
        parts = urlsplit(self._url)
        if parts.scheme not in ("http", "https") or not parts.hostname or parts.path:
            raise ConfigError(f"--endpoint-url: expected http://HOST:PORT or https://HOST:PORT, not {url}")
        self._auth = config.auth
        self._region = config.server.region or "us-east-1"
        self._connection = _connection(self._url, cert_file, config.client)

    def close(self) -> None:
        self._connection.close()

    def wait_up_to(self, timeout_s: float) -> None:
        """Give the server this long for each later request."""
        self._connection.close()
        self._connection.timeout = timeout_s

    def request(self, method: str, *path: str, body: object = None, query: Query | None = None) -> Any:
        """Send a request and return the parsed JSON response, or None if it is empty. Raises: AdminError.

        `path` holds the segments of the URL path after /admin. `body` is encoded as JSON unless it is bytes.
        """
        text = self.request_text(method, *path, body=body, query=query)
        return json.loads(text) if text else None

    def request_text(
        self, method: str, *path: str, body: object = None, query: Query | None = None, accept: str = ""
    ) -> str:
        """Send a request as `request` does, but return the response body as text. Raises: AdminError."""
        sent = b"" if body is None else body if isinstance(body, bytes) else json.dumps(body).encode()
        parameters = urlencode({name: value for name, value in (query or {}).items() if value}, quote_via=quote)
        target = "/admin/" + "/".join(quote(part, safe="") for part in path) + (f"?{parameters}" if parameters else "")
        headers = self._auth_headers(method, f"{self._url}{target}", sent)
        if accept:
            headers["accept"] = accept
        try:
            self._connection.request(method, target, sent or None, headers)
            response = self._connection.getresponse()
            text = response.read(RESPONSE_MAX_BYTES).decode(errors="replace")
        except (OSError, http.client.HTTPException) as error:
            self._connection.close()  # reset the connection, so that it accepts another request
            cause = why_refused(error) or f"{str(error) or type(error).__name__}{self._hint}"
            raise AdminError(f"no response from {self._url}: {cause}") from None
        if response.status >= 300:
            raise self._error(response.status, text)
        return text

    def all(self, name: str, **query: str | None) -> Iterator[dict[str, Any]]:
        """Yield all entries of a paginated listing. Raises: AdminError."""
        after: str | None = None
        while True:
            page = self.request("GET", *name.split("/"), query={**query, "after": after})
            yield from page[name.rpartition("/")[2]]
            after = page["next"]
            if after is None:
                return

    def _auth_headers(self, method: str, url: str, body: bytes) -> dict[str, str]:
        if self._auth.admin_token:
            return {"authorization": f"Bearer {self._auth.admin_token}"}
        signed = sign_headers(
            method,
            url,
            (),
            Credential(self._auth.access_key, self._auth.secret_key, Principal("")),
            region=self._region,
            now_s=time.time(),
            payload_hash=hashlib.sha256(body).hexdigest(),
        )
        return dict(signed.headers)

    def _error(self, status: int, text: str) -> AdminError:
        try:
            error: Mapping[str, str] = json.loads(text)
            reason = f"{error['message']} ({error['code']}, request {error['request_id']})"
        except (ValueError, KeyError, TypeError):
            return AdminError(
                f"{self._url} responded with {status}, but does not look like the administration API; is this "
                "its address?",
                status,
            )
        is_stranger = status == 401 or error["code"] in ("InvalidAccessKeyId", "SignatureDoesNotMatch")
        if is_stranger and not self._auth.admin_token and self._auth.secret_key == DEFAULT_SECRET_KEY:
            reason += f". {DEFAULT_KEYS_HINT}"
        return AdminError(reason, status, error["code"])


def _automatic_address(config: Config) -> str:
    """Guess the address of the administration API when none is configured.

    `make run` starts the server with `server.admin_bind: auto`, so the guess is the address that this setting gives.

    If the guess is wrong, another program could be listening on that port, and could capture a bearer token and reuse
    it. No guess is therefore made if `auth.admin_token` is set.

    Raises: ConfigError if that token is set, or if no process listens at the guessed address.
    """
    address = fill(config, {"server.admin_bind": AUTO}).admin_address
    reason = "none is configured"
    if config.auth.admin_token:
        reason += ", and auth.admin_token is never sent to a guessed address"
    elif address:
        with suppress(OSError), socket.create_connection(host_and_port(address), TIMEOUT_S):
            return address
        reason += f", and nothing responds at the usual address, {address}"
    raise ConfigError(
        f"the address of the administration API is not known: {reason}. {_CONFIG_HINT}. The server needs "
        "server.admin_bind, for example auto. For any other server, use --endpoint-url http://HOST:PORT or the variable "
        f"{ENDPOINT_VARIABLE}"
    )


def _connection(url: str, cert_file: str, own: ClientCertificate) -> http.client.HTTPConnection:
    """Return an unopened connection. If `cert_file` is given, the server is verified against that certificate."""
    parts = urlsplit(url)
    host = parts.hostname or ""
    if parts.scheme == "http":
        return http.client.HTTPConnection(host, parts.port, timeout=TIMEOUT_S)
    return http.client.HTTPSConnection(host, parts.port, timeout=TIMEOUT_S, context=trusting(cert_file, own))
