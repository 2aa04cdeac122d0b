"""Authentication to Google's service, and connections to it. google-cloud-storage provides both."""

from __future__ import annotations

import logging
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

import requests
from google.auth.credentials import AnonymousCredentials, Credentials
from google.cloud import storage as sdk

from bleepstore.config.gcp_accounts import credentials_in
from bleepstore.storage.gcp import errors as gcp_errors
from bleepstore.storage.remote.credentials import Source
from bleepstore.storage.remote.http_pool import Pieces, prepare
from bleepstore.storage.remote.retry import CONNECT_TIMEOUT_S, READ_TIMEOUT_S

if TYPE_CHECKING:
    from bleepstore.config.storage import Gcp

GOOGLES = ".googleapis.com"  # hosts of the service itself, for example a private endpoint
SCOPE = "https://www.googleapis.com/auth/devstorage.read_write"

_TIMEOUTS_S = (CONNECT_TIMEOUT_S, READ_TIMEOUT_S)

# Its log messages are not events of ours. Without any handler they would go to standard error as they are.
logging.getLogger("google").addHandler(logging.NullHandler())


class GcpSession:
    """An authenticated session that all threads share.

    It does not connect before the first request. To find the default credentials, it may ask the machine's metadata
    service, which takes a while if there is none.
    """

    def __init__(self, settings: Gcp) -> None:
        """Raises: ConfigError."""
        self._endpoint = settings.endpoint_url.rstrip("/")
        self._project = settings.project or None
        self._credentials = _credentials(settings)
        self._source = Source(gcp_errors.of_credentials)
        self._client: sdk.Client | None = None
        self._service_url = ""  # of that client

    def send(
        self,
        method: str,
        url: str,
        headers: dict[str, str] | None = None,
        body: Iterable[memoryview] | memoryview | bytes | None = None,
        *,
        is_stream: bool = False,
    ) -> requests.Response:
        """Send a request and return the response, whatever its status.

        A `url` that begins with a slash is relative to the service's address.
        Raises: UpstreamError if there are no credentials; the exceptions of requests and google.auth.
        """
        client = self._client or self._source.obtain(self._connect)
        session: requests.Session = client._http  # private, but the vendor's own advice uses it for a larger pool
        # urllib3 accepts an iterable of memoryviews, although the types of requests do not mention it.
        data: Any = Pieces((body,)) if isinstance(body, memoryview) else body
        return session.request(
            method,
            f"{self._service_url}{url}" if url.startswith("/") else url,
            data=data,
            headers=headers,
            timeout=_TIMEOUTS_S,
            stream=is_stream,
            allow_redirects=False,
        )

    def reachable(self, url: str) -> str:
        """Return a URL of the service with the configured endpoint, because the service may call itself otherwise."""
        parts = urlsplit(url)
        return f"{self._endpoint}{parts.path}?{parts.query}" if self._endpoint else url

    def close(self) -> None:
        if self._client is not None:
            self._client.close()

    def _connect(self) -> sdk.Client:
        """Return the client, created if necessary. Raises: any exception that google-auth lets through."""
        if self._client is not None:
            return self._client  # made by the thread that this one has waited for
        options = {"api_endpoint": self._endpoint} if self._endpoint else None
        client = sdk.Client(project=self._project, credentials=self._credentials, client_options=options)
        session = client._http  # this makes the session, with the client certificate if there is one
        # With a client certificate the service has another host name. Source: "mTLS for Google APIs", Google Cloud.
        self._service_url = self._endpoint or client._connection.get_api_base_url_for_mtls()
        prepare(session, self._service_url)
        session.credentials = _Tokens(session.credentials, self._source)
        self._client = client
        return client


class _Tokens:
    """The credentials that a session asks for a token with each request. Both methods raise UpstreamError."""

    def __init__(self, credentials: Credentials, source: Source) -> None:
        self._credentials = credentials
        self._source = source

    def before_request(self, *args: Any) -> None:
        self._source.obtain(lambda: self._credentials.before_request(*args))

    def refresh(self, *args: Any) -> None:
        self._source.obtain(lambda: self._credentials.refresh(*args))


def _credentials(settings: Gcp) -> Any:
    """Return the credentials, or None for the default ones. Raises: ConfigError."""
    if settings.credentials_file:
        return credentials_in(settings.credentials_file, SCOPE, "storage.gcp.credentials_file")
    host = urlsplit(settings.endpoint_url).hostname or ""
    return AnonymousCredentials() if host and not host.endswith(GOOGLES) else None
