"""An HTTP client for the administration API of a local or remote server."""

from __future__ import annotations

import hashlib
import http.client
import json
import ssl
import time
from collections.abc import Iterator, Mapping
from typing import Any, Final
from urllib.parse import quote, urlencode, urlsplit

from bleepstore.auth.credentials import Credential
from bleepstore.auth.signing import sign_headers
from bleepstore.config import DEFAULT_SECRET_KEY, Config
from bleepstore.domain.admin_error import AdminError
from bleepstore.domain.principals import Principal
from bleepstore.util.tls_client import why_refused

TIMEOUT_S: Final = 60.0
RESPONSE_MAX_BYTES: Final = 64 << 20

CONFIG_HINT: Final = "If the server has a configuration file, name it with --config or BLEEPSTORE_CONFIG"
DEFAULT_KEYS_HINT: Final = f"The request was signed with the default keys. {CONFIG_HINT}, or set the server's variables"

Query = Mapping[str, str | None]  # parameters that are None or empty are not sent


class AdminConnection:
    """A connection to the administration API at `url`, which is http://HOST:PORT or https://HOST:PORT.

    Requests carry `auth.admin_token` if it is set, and are otherwise signed with the root user's keys. `hint` ends the
    error message if the server does not respond.
    """

    def __init__(self, config: Config, url: str, tls: ssl.SSLContext | None = None, hint: str = "") -> None:
        self._url, self._hint, self._auth = url, hint, config.auth
        self._region = config.server.signing_region
        parts = urlsplit(url)
        host = parts.hostname or ""
        self._connection = (
            http.client.HTTPConnection(host, parts.port, timeout=TIMEOUT_S)
            if parts.scheme == "http"
            else http.client.HTTPSConnection(host, parts.port, timeout=TIMEOUT_S, context=tls)
        )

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

    def all(self, name: str, field: str = "", /, **query: str | None) -> Iterator[dict[str, Any]]:
        """Yield all entries of a paginated listing. `field` defaults to the path's last part. Raises: AdminError."""
        after: str | None = None
        while True:
            page = self.request("GET", *name.split("/"), query={**query, "after": after})
            yield from page[field or name.rpartition("/")[2]]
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
        except ValueError, KeyError, TypeError:
            return AdminError(
                f"{self._url} responded with {status}, but does not look like the administration API; is this "
                "its address?",
                status,
            )
        is_stranger = status == 401 or error["code"] in ("InvalidAccessKeyId", "SignatureDoesNotMatch")
        if is_stranger and not self._auth.admin_token and self._auth.secret_key == DEFAULT_SECRET_KEY:
            reason += f". {DEFAULT_KEYS_HINT}"
        return AdminError(reason, status, error["code"])
