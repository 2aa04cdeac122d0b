"""An authenticated HTTP session for Google Cloud Storage, built on google-cloud-storage."""

from __future__ import annotations

import logging
from collections.abc import Iterable
from typing import Any
from urllib.parse import urlsplit

import requests
from google.auth.credentials import AnonymousCredentials, Credentials

from bleepstore.config.sections.storage import Gcp
from bleepstore.config.values.gcp_accounts import credentials_in
from bleepstore.storage.gcp import errors
from bleepstore.storage.gcp.sdk import storage as sdk
from bleepstore.storage.remote.credentials import Source
from bleepstore.storage.remote.http_pool import BodyChunks, prepare
from bleepstore.storage.remote.retry import CONNECT_TIMEOUT_S, READ_TIMEOUT_S

GOOGLE_HOST_SUFFIX = ".googleapis.com"  # identifies Google's own hosts, including private endpoints
SCOPE = "https://www.googleapis.com/auth/devstorage.read_write"
READ_SCOPE = "https://www.googleapis.com/auth/devstorage.read_only"

_TIMEOUTS_S = (CONNECT_TIMEOUT_S, READ_TIMEOUT_S)

# Silence the library's log messages. Without a handler, they would go to standard error unformatted.
logging.getLogger("google").addHandler(logging.NullHandler())


class GcpSession:
    """An authenticated HTTP session that all threads share.

    The session does not connect until the first request. If it uses Google's default credentials, that request may
    query the instance metadata service, which is slow on a machine that has no such service.
    """

    def __init__(self, settings: Gcp, scope: str = SCOPE, *, is_anonymous: bool = False) -> None:
        """Load the configured credentials, without connecting. Raises: ConfigError."""
        self._endpoint = settings.endpoint_url.rstrip("/")
        self._project = settings.project or None
        self._credentials = AnonymousCredentials() if is_anonymous else _credentials(settings, scope)
        self._source = Source(errors.classify_credential_error)
        self._client: sdk.Client | None = None
        self._service_url = ""  # base URL that `_client` uses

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

        Raises: UpstreamError if there are no credentials; any exception from the `requests` or `google.auth` library.
        """
        client = self._client or self._source.obtain(self._connect)
        # `_http` is private, but Google itself recommends using it to enlarge the connection pool.
        session: requests.Session = client._http
        # urllib3 accepts an iterable of memoryviews, although the type hints of `requests` do not allow it.
        data: Any = BodyChunks((body,)) if isinstance(body, memoryview) else body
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
        """Rewrite a URL that the service returned, so that it points to the configured endpoint (if there is one).

        The host name in the service's own URLs may differ from the one that this server uses to reach the service.
        """
        parts = urlsplit(url)
        return f"{self._endpoint}{parts.path}?{parts.query}" if self._endpoint else url

    def close(self) -> None:
        if self._client is not None:
            self._client.close()

    def _connect(self) -> sdk.Client:
        """Return the Cloud Storage client, creating it if necessary.

        Exceptions from google-auth propagate unchanged.
        """
        if self._client is not None:
            return self._client  # another thread created it while this one was waiting
        options = {"api_endpoint": self._endpoint} if self._endpoint else None
        client = sdk.Client(project=self._project, credentials=self._credentials, client_options=options)
        session = client._http  # this property creates the session, with the client certificate if there is one
        # With a client certificate, the service has a different host name. Source: "mTLS for Google APIs", Google
        # Cloud.
        self._service_url = self._endpoint or client._connection.get_api_base_url_for_mtls()
        prepare(session, self._service_url)
        session.credentials = _Tokens(session.credentials, self._source)
        self._client = client
        return client


class _Tokens:
    """Wraps Google credentials so that only one thread at a time fetches an access token.

    `before_request()` and `refresh()` raise UpstreamError if no token can be obtained.
    """

    def __init__(self, credentials: Credentials, source: Source) -> None:
        self._credentials = credentials
        self._source = source

    def before_request(self, *args: Any) -> None:
        self._source.obtain(lambda: self._credentials.before_request(*args))

    def refresh(self, *args: Any) -> None:
        self._source.obtain(lambda: self._credentials.refresh(*args))


def _credentials(settings: Gcp, scope: str) -> Any:
    """Return the configured credentials, or None to use Google's default credentials. Raises: ConfigError."""
    if settings.credentials_file:
        return credentials_in(settings.credentials_file, scope, "storage.gcp.credentials_file")
    host = urlsplit(settings.endpoint_url).hostname or ""
    return AnonymousCredentials() if host and not host.endswith(GOOGLE_HOST_SUFFIX) else None
