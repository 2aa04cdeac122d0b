"""Makes S3 requests to a catalogue's bucket, as the caller.

They pass through the server's pipeline, so policies, locks, quotas, encryption, the trash, events and logs all apply.
So do an extension's hooks and middleware.
"""

from __future__ import annotations

import hashlib
from base64 import b64encode
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from functools import cached_property, partial
from typing import Final, NamedTuple
from urllib.parse import urlencode

from bleepstore import runtime
from bleepstore.auth.authz.resource import might_permit
from bleepstore.core import lookup
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.names import shown
from bleepstore.domain.types import Lookup
from bleepstore.domain.xml_text import element
from bleepstore.iceberg.errors import BadRequestException
from bleepstore.iceberg.memory import Memory
from bleepstore.s3 import internal_client
from bleepstore.s3.access import authorize
from bleepstore.s3.internal_client import Refused, Stream
from bleepstore.s3.parsing.unhashed_body import ReceivedBody
from bleepstore.s3.pipeline import Pipeline
from bleepstore.s3.relay import RELAY
from bleepstore.s3.request import Headers, Query, S3Request
from bleepstore.s3.routing.routed import Incoming
from bleepstore.s3_client.listing import ListingPage, all_pages
from bleepstore.util import xml_reader

PAGE_MAX: Final = 1_000
DELETES_MAX: Final = 32  # that run concurrently, if each key needs a request of its own
IF_ABSENT: Final = ("if-none-match", "*")
IF_UNKNOWN: Final = ("if-match", '"none"')  # no object has this ETag
_PASSED_ON: Final = ("user-agent", "referer", "x-amz-request-payer")  # policies may test these

Pairs = Iterable[tuple[str, str]]


class Stored(NamedTuple):
    data: bytes
    etag: str


class Objects:
    """All methods raise `Refused` for an error response that they do not describe."""

    def __init__(self, request: S3Request, bucket: str, memory: Memory) -> None:
        self.bucket, self.store, self.memory = bucket, request.store, memory
        self._request, self._relay = request, RELAY.get()
        self._pipeline = request.store.features[Pipeline].acting_as(request.principal)
        self._protocols = request.protocols._replace(via="iceberg")
        self._headers = [(name, value) for name in _PASSED_ON if (value := request.headers.get(name))]
        self._headers.append(("authorization", "AWS4-HMAC-SHA256"))  # for policies that demand this version

    @property
    def has_hooks(self) -> bool:
        return self._relay is not None

    @cached_property
    def _grant(self) -> Pairs:
        """Keep one tenant's commit from locking the bucket's owner out of a table, by owning its objects."""
        has_tenants = bool(self.store.identities().fixed)
        if has_tenants and lookup.bucket(self.store, self.bucket).owner_id != self._request.principal.id:
            return (("x-amz-acl", "bucket-owner-full-control"),)
        return ()

    def as_request(self, headers: Pairs = ()) -> S3Request:
        """Return the caller's request as policies see an S3 request with these headers. Raises: NoSuchBucket."""
        found = Lookup(lookup.bucket(self.store, self.bucket), None)
        return replace(self._request, headers=Headers((*self._headers, *headers)), query=Query(()), looked_up=found)

    def require_writer(self) -> None:
        """Raise AccessDenied if the caller can write no key at all."""
        request = self._request
        if request.enforces_access and not might_permit(request.principal, "s3:PutObject", self.as_request().bucket):
            raise AccessDenied

    def require_replaceable(self, key: str) -> None:
        """Raise AccessDenied unless policies allow `replace`, with an ETag or without."""
        if not authorize.may(self.as_request([IF_UNKNOWN, *self._grant]), "s3:PutObject", key):
            authorize.require(self.as_request([IF_ABSENT, *self._grant]), "s3:PutObject", key)

    def require_deletable(self, keys: list[str]) -> None:
        """Raise the denial that `delete_all` would meet, and change nothing."""
        request = self.as_request()
        for key in runtime.paced(keys):
            authorize.require(request, "s3:DeleteObject", key)
            if self.has_hooks:  # only a request can ask an extension
                self.attempt("DELETE", key, "", [IF_UNKNOWN])

    def get(self, key: str, max_bytes: int) -> Stored | None:
        """Return None if there is no such object. Raises: BadRequestException if it is larger."""
        found = self.open(key, max_bytes)
        return found and Stored(found.read(), found.headers["etag"])

    def open(self, key: str, max_bytes: int) -> Stream | None:
        """Like `get`, but the caller reads or closes the body."""
        try:
            found = self.send("GET", key)
        except Refused as error:
            if error.code == "NoSuchKey":
                return None
            raise
        if int(found.headers["content-length"]) > max_bytes:
            found.body.close()
            raise BadRequestException(f"The object {shown(key, 1_024)} is larger than {max_bytes:,} bytes.")
        return found

    def put(self, key: str, data: bytes) -> tuple[str, str | None]:
        """Return the ETag, and the new version's id if the bucket has versioning."""
        response = self.send("PUT", key, headers=[("content-type", "application/json"), *self._grant], body=data)
        response.read()
        return response.headers["etag"], response.headers.get("x-amz-version-id")

    def withdraw(self, key: str, version_id: str | None) -> None:
        """Undo a `put` as far as the caller's rights and the bucket's locks allow."""
        for query in (urlencode({"versionId": version_id}), "") if version_id else ("",):
            with suppress(Refused):
                self.send("DELETE", key, query).read()
                return

    def replace(self, key: str, etag: str | None, data: bytes, content_type: str = "application/json") -> bool:
        """Write an object if it has this ETag, or with None if it does not exist. Return whether that was so."""
        condition = IF_ABSENT if etag is None else ("if-match", etag)
        return self.attempt("PUT", key, "", [("content-type", content_type), condition, *self._grant], data)

    def attempt(self, method: str, key: str, query: str, headers: Pairs, body: bytes = b"") -> bool:
        """Make a conditional change, and return whether its condition held."""
        try:
            self.send(method, key, query, headers, body).read()
        except Refused as error:
            if error.code in ("PreconditionFailed", "ConditionalRequestConflict", "NoSuchKey"):
                return False
            raise
        return True

    def delete_all(self, keys: list[str]) -> str:
        """Delete up to PAGE_MAX objects. Return the reason why the first one that remains could not be deleted, or ""."""
        if self.has_hooks:  # hooks do not see the keys in a body
            runtime.gather([partial(self.attempt, "DELETE", key, "", ()) for key in keys], DELETES_MAX)
            return ""
        items = "".join(f"<Object>{element('Key', key)}</Object>" for key in keys)
        body = f"<Delete><Quiet>true</Quiet>{items}</Delete>".encode()
        digest = b64encode(hashlib.sha256(body).digest()).decode()
        result = self.send("POST", None, "delete", [("x-amz-checksum-sha256", digest)], body).read()
        return xml_reader.text(result, "Message")

    def pages(self, prefix: str, *query: tuple[str, str]) -> Iterator[ListingPage]:
        """List the keys with this prefix. Each page is requested when it is needed."""
        fixed = (("list-type", "2"), ("encoding-type", "url"), ("prefix", prefix), *query)
        return all_pages(lambda markers: xml_reader.parse(self.send("GET", None, urlencode((*fixed, *markers))).read()))

    def send(self, method: str, key: str | None, query: str = "", headers: Pairs = (), body: bytes = b"") -> Stream:
        request = self._request
        incoming = Incoming(
            method, internal_client.target(self.bucket, key, query), Headers((*self._headers, *headers)),
            ReceivedBody(None, body), request.remote_address, request.is_secure, self._protocols,
        )  # fmt: skip
        return (internal_client.send if self._relay is None else self._relay.send)(self._pipeline, incoming)
