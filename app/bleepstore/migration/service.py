"""The two ends of a migration. The source gets a client that cannot write."""

from __future__ import annotations

import os
import re
import ssl
from collections.abc import Callable
from contextlib import suppress
from functools import cached_property, partial
from typing import Final
from urllib.parse import unquote

from bleepstore.config import ConfigError
from bleepstore.runtime.back_off import retry
from bleepstore.s3_client.client import Client, Pairs, Response
from bleepstore.s3_client.errors import Rejected, Unavailable, may_pass

DOCUMENT_MAX_BYTES: Final = 64 << 20
PAUSES_S: Final = (0.5, 2.0, 5.0, 10.0)  # between the attempts at a request

_REPEATED: Final = "The request has been repeated."
_URL: Final = re.compile(r"https?://([\w.-]+|\[[0-9a-f:.]+\])(:(?P<port>[0-9]{1,5}))?", re.ASCII)
_WITH_KEYS: Final = re.compile(r"(\w+://)([^:]*):(.*)@(.*)")
_AWS: Final = re.compile(r"https://s3([.-][a-z0-9-]+)?\.amazonaws\.com")


class TooLarge(Rejected):
    """A response is longer than its reader allows."""


def patiently[T](call: Callable[[], T]) -> T:
    """Repeat a call while its failure may pass, unless an inner call has done so. Raises: Unavailable, Rejected."""
    try:
        return retry(call, (Unavailable, Rejected), PAUSES_S, only_if=_may_pass)
    except (Unavailable, Rejected) as error:
        if _may_pass(error):
            error.add_note(_REPEATED)
        raise


def _may_pass(error: Exception) -> bool:
    return may_pass(error) and _REPEATED not in getattr(error, "__notes__", ())


class Service:
    """A service, or one of its buckets. `title` names it in messages, and `keys_hint` explains rejected keys."""

    def __init__(self, title: str, client: Client, parent: Service | None = None, *, keys_hint: str = "") -> None:
        self.title, self.client, self.name, self.url = title, client, client.bucket, client.endpoint
        self.keys_hint = keys_hint
        self._parent = parent
        self._buckets: dict[str, Service] = {}

    def bucket(self, name: str) -> Service:
        return self._buckets.setdefault(name, Service(self.title, self.client.for_bucket(name), self))

    def get(
        self, key: str = "", query: Pairs = (), headers: Pairs = (), max_bytes: int = DOCUMENT_MAX_BYTES
    ) -> Response:
        """Return a whole response. Raises: Unavailable, Rejected."""
        return patiently(partial(self.get_once, key, query, headers, max_bytes))

    def get_if_any(self, query: Pairs, key: str = "") -> Response | None:
        """Return a sub-resource, or None if it is not set or the service does not have that feature."""
        try:
            return self.get(key, query)
        except Rejected as error:
            if not error.lacks_subresource:
                raise
            return None

    def minio_admin(self, operation: str, query: Pairs = ()) -> bytes:
        return self.bucket("minio").get(f"admin/v3/{operation}", query).body

    @property
    def is_versioned(self) -> bool:
        """Whether the bucket has ever had versioning."""
        return bool(self._versioning.text("Status"))

    @property
    def tells_versioning(self) -> bool:
        """Whether `is_versioned` is the service's own answer."""
        return b"<VersioningConfiguration" in self._versioning.body

    @property
    def is_seaweedfs(self) -> bool:
        return self._versioning.headers.get("server", "").startswith("SeaweedFS")

    @property
    def is_aws(self) -> bool:
        return bool(_AWS.match(self.url))

    @cached_property
    def _versioning(self) -> Response:
        return self.get_if_any([("versioning", "")]) or Response(200, {}, b"")

    @cached_property
    def is_minio(self) -> bool:
        """Whether the Server header or the health check is MinIO's. A proxy may hide either of them."""
        if self._parent is not None:
            return self._parent.is_minio
        with suppress(Rejected):
            if self.get().headers.get("server", "").startswith("MinIO"):
                return True
        with suppress(Rejected):
            return not self.is_aws and not self.bucket("minio").get("health/live").body
        return False

    def get_once(
        self, key: str = "", query: Pairs = (), headers: Pairs = (), max_bytes: int = DOCUMENT_MAX_BYTES
    ) -> Response:
        client = self.client
        try:
            download = client.download(key, query, headers)
        except Rejected as error:
            self.client = client.redirected(error)
            download = self.client.download(key, query, headers)
        reason = f"a response of {self.title} is larger than {max_bytes} bytes"
        return download.whole(max_bytes, partial(TooLarge, reason))


def open_source(given: str, tls: ssl.SSLContext) -> Service:
    """Return the service at a URL, with the keys from that URL or from the environment. Raises: ConfigError."""
    names = "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"
    access_key, secret_key, token = (os.environ.get(name, "").strip() for name in names)
    if found := _WITH_KEYS.fullmatch(given):
        given, access_key, secret_key, token = found[1] + found[4], unquote(found[2]), unquote(found[3]), ""
    url = checked_url("SOURCE", given)
    if not (access_key and access_key.isascii() and secret_key):
        raise ConfigError("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY to the keys of the source")
    region = os.environ.get("AWS_REGION") or os.environ.get("AWS_DEFAULT_REGION") or "us-east-1"
    client = Client(url, "", region, access_key, secret_key, token=token, tls=tls, is_read_only=True)
    return Service("the source", client)


def checked_url(option: str, given: str) -> str:
    found = _URL.fullmatch(given.rstrip("/").lower())
    if found is None or int(found["port"] or 0) > 65_535:
        raise ConfigError(f"{option}: expected http://HOST:PORT or https://HOST:PORT; choose buckets with --bucket")
    return found[0]
