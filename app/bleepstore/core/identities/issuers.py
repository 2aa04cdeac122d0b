"""Fetches and caches the public keys of identity providers through OpenID Connect Discovery.

The server requests only a provider's discovery URL, which an administrator has set, and two URLs from the discovery
response: that of the provider's keys and, for logins to the console, its token endpoint.

If a provider is defined in the server's configuration, the requests to it can be authenticated with a bearer token.
That token is sent only to hosts that appear in the configuration.

Source: OpenID Connect Discovery 1.0, sections 3 and 4; RFC 7517.
"""

from __future__ import annotations

import base64
import http.client
import json
import logging
import ssl
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final
from urllib.parse import quote_plus, urlencode, urlsplit

from bleepstore import runtime
from bleepstore.domain.errors import SlowDown
from bleepstore.domain.openid import OpenId
from bleepstore.util.text_files import plain_path, read_secret
from bleepstore.util.tls_client import tls_context
from bleepstore.version import __version__

KEYS_AGE_MAX_S: Final = 3_600.0
RETRY_S: Final = 5.0  # minimum interval between two attempts
SILENCE_MAX_S: Final = 5.0  # socket timeout for requests to a provider
FETCH_MAX_S: Final = 10.0
DOCUMENT_MAX_BYTES: Final = 512 << 10
KEYS_MAX: Final = 100
LOGINS_MAX: Final = 8  # codes that a process redeems at a time
ISSUERS_MAX: Final = 100  # providers cached per process
# urllib's default User-Agent is blocked by firewalls such as Cloudflare's.
USER_AGENT: Final = f"BleepStore/{__version__}"

_log = logging.getLogger("bleepstore.identities")


class Unreachable(Exception):
    """A provider did not respond, or its response does not conform to OpenID Connect."""


@dataclass(slots=True)
class _CachedIssuer:
    discovery: Mapping[str, Any] = field(default_factory=dict)
    keys: tuple[Mapping[str, Any], ...] = ()
    fetched_s: float = float("-inf")
    tried_s: float = float("-inf")
    is_fetching: bool = False

    def has(self, key_id: str | None, now_s: float) -> bool:
        """Return whether the cached keys are fresh and, unless `key_id` is None, include that key."""
        is_fresh = now_s - self.fetched_s < KEYS_AGE_MAX_S
        return is_fresh and (key_id is None or any(each.get("kid") == key_id for each in self.keys))


class Issuers:
    """This process's cache of identity providers' issuer names and keys, by discovery URL."""

    def __init__(self, now_s: Callable[[], float] = time.monotonic, *, configured: OpenId | None = None) -> None:
        self._now_s = now_s
        self._configured = configured
        self._cache: dict[str, _CachedIssuer] = {}
        # There is a thread for each provider and at most one fetch per provider, so one that hangs cannot block the
        # others.
        self._offload = runtime.Threads(ISSUERS_MAX, FETCH_MAX_S).offload
        self._redeeming = runtime.Threads(LOGINS_MAX, FETCH_MAX_S).offload

    def issuer(self, url: str) -> str:
        """Return the issuer name that a provider puts in its tokens. Raises: Unreachable."""
        return str(self._current(url, None).discovery["issuer"])

    def endpoint(self, url: str, name: str) -> str:
        """Return a URL from a provider's discovery response, such as "authorization_endpoint". Raises: Unreachable."""
        found = self._current(url, None).discovery.get(name)
        if not (isinstance(found, str) and _is_as_secure(found, url)):
            raise Unreachable(f"its configuration has no {name} that begins with https")
        return found

    def redeem(self, provider: OpenId, client_secret: str, grant: Mapping[str, str]) -> str:
        """Exchange an authorisation code for an ID token, which is not verified yet. Raises: Unreachable, SlowDown."""
        form, headers = {**grant, "client_id": provider.client_id}, {"User-Agent": USER_AGENT}
        methods = self._current(provider.config_url, None).discovery.get("token_endpoint_auth_methods_supported")
        if client_secret and isinstance(methods, list) and "client_secret_basic" not in methods:
            form["client_secret"] = client_secret
        elif client_secret:
            pair = f"{quote_plus(form.pop('client_id'))}:{quote_plus(client_secret)}"
            headers["Authorization"] = f"Basic {base64.b64encode(pair.encode()).decode()}"
        url, until_s = self.endpoint(provider.config_url, "token_endpoint"), time.monotonic() + FETCH_MAX_S
        token = self._redeeming(_read_json, url, provider, until_s, urlencode(form).encode(), headers).get("id_token")
        if not isinstance(token, str):
            raise Unreachable("its response has no id_token")
        return token

    def keys(self, url: str, key_id: str | None) -> tuple[Mapping[str, Any], ...]:
        """Return the provider's public keys with the id `key_id`, or all of them if it is None. Raises: Unreachable.

        Providers rotate their keys, so an unknown id triggers a new fetch, at most once every RETRY_S seconds.
        """
        keys = self._current(url, key_id).keys
        return keys if key_id is None else tuple(each for each in keys if each.get("kid") == key_id)

    def _current(self, url: str, key_id: str | None) -> _CachedIssuer:
        cached = self._cache.get(url)
        if cached is None:
            if len(self._cache) >= ISSUERS_MAX:
                del self._cache[next(iter(self._cache))]
            cached = self._cache[url] = _CachedIssuer()
        now_s = self._now_s()
        if cached.has(key_id, now_s):
            return cached
        if not cached.is_fetching and now_s - cached.tried_s >= RETRY_S:
            cached.is_fetching = True
            # Fetch in the background, so that the request that starts the fetch can time out like any other.
            runtime.spawn(self._refresh, url, cached)
        while cached.is_fetching and self._now_s() < now_s + FETCH_MAX_S:
            runtime.sleep(0.02)
        if not cached.has(None, self._now_s()):
            raise Unreachable
        return cached

    def _refresh(self, url: str, cached: _CachedIssuer) -> None:
        configured = self._configured if self._configured and self._configured.config_url == url else None
        try:
            cached.discovery, cached.keys = self._offload(_fetch, url, configured)
            cached.fetched_s = self._now_s()
        except (Unreachable, SlowDown) as error:
            _log.warning("openid.unreachable", extra={"url": url, "reason": str(error)})
        finally:
            cached.tried_s, cached.is_fetching = self._now_s(), False


def _fetch(url: str, configured: OpenId | None) -> tuple[Mapping[str, Any], tuple[Mapping[str, Any], ...]]:
    """Fetch an identity provider's configuration and public keys from its discovery URL. Raises: Unreachable.

    `configured` holds the provider's settings if it is defined in the server's configuration. It is None for a provider
    that is stored in the metadata.
    """
    until_s = time.monotonic() + FETCH_MAX_S
    configuration = _read_json(url, configured, until_s)
    issuer, keys_url = configuration.get("issuer"), configuration.get("jwks_uri")
    if configured is not None and configured.keys_url:
        keys_url = configured.keys_url
    if not isinstance(issuer, str) or not isinstance(keys_url, str):
        raise Unreachable("the configuration has no issuer or no jwks_uri")
    if not _is_as_secure(keys_url, url):
        raise Unreachable("the URL of its keys does not begin with https")
    keys = _read_json(keys_url, configured, until_s).get("keys")
    if not isinstance(keys, list) or len(keys) > KEYS_MAX:
        raise Unreachable(f"jwks_uri does not return a list of at most {KEYS_MAX} keys")
    return configuration, tuple(each for each in keys if isinstance(each, dict))


def _is_as_secure(url: str, discovery_url: str) -> bool:
    return url.lower().startswith("https:") or (discovery_url.startswith("http:") and url.startswith("http:"))


class _NoRedirects(urllib.request.HTTPRedirectHandler):
    def redirect_request(self, *_: object) -> None:
        """Treat a redirect as an error, so that a provider cannot direct the server to another address."""


def _read_json(
    url: str,
    configured: OpenId | None,
    until_s: float,
    form: bytes | None = None,
    headers: dict[str, str] | None = None,
) -> dict[str, Any]:
    """Fetch a URL, or post a form to it, and return its body as a JSON object. Raises: Unreachable."""
    try:
        request = urllib.request.Request(url, form, headers or _headers(url, configured))  # noqa: S310 - http or https
        opener = urllib.request.build_opener(_NoRedirects, urllib.request.HTTPSHandler(context=_tls(configured)))
        with opener.open(request, timeout=SILENCE_MAX_S) as response:
            text = bytearray()
            while chunk := response.read1(64 << 10):
                text += chunk
                if len(text) > DOCUMENT_MAX_BYTES:
                    raise Unreachable(f"the response is longer than {DOCUMENT_MAX_BYTES} bytes")
                if time.monotonic() > until_s:
                    raise Unreachable(f"the response takes longer than {FETCH_MAX_S:.0f} seconds")
        found = json.loads(text)
    except urllib.error.URLError as error:
        if isinstance(error, urllib.error.HTTPError):
            error.close()
        raise Unreachable(f"{url[:200]}: {error}") from None
    except (OSError, http.client.HTTPException, ValueError, RecursionError) as error:
        raise Unreachable(f"{type(error).__name__}: {error}") from None
    if not isinstance(found, dict):
        raise Unreachable("the response is not a JSON object")
    return found


def _headers(url: str, configured: OpenId | None) -> dict[str, str]:
    """Return the HTTP headers for a request to an identity provider, including a bearer token if one is needed.

    The token is read from its file on every call, because Kubernetes rotates it.
    """
    headers = {"User-Agent": USER_AGENT}
    if configured is None or not configured.token_file:
        return headers
    if _origin(url) in (_origin(configured.config_url), _origin(configured.keys_url)):
        token = read_secret(configured.token_file)
        if not (token.isascii() and token.isprintable()):  # http.client's error message would reveal the token
            raise Unreachable("auth.openid_token_file must hold a token on one line")
        headers["Authorization"] = f"Bearer {token}"
    return headers


def _origin(url: str) -> tuple[str, str]:
    parts = urlsplit(url)
    return parts.scheme, parts.netloc.lower().removesuffix(":443")


def _tls(configured: OpenId | None) -> ssl.SSLContext | None:
    """Return a TLS context that trusts only the configured CAs, or None to use the system's CAs."""
    if configured is None or not configured.ca_file:
        return None
    try:
        with plain_path(configured.ca_file) as path:
            return tls_context(path)
    except OSError as error:
        raise Unreachable(f"auth.openid_ca_file: {configured.ca_file}: {error}") from None
