"""Resolves ALIAS/BUCKET/KEY, and sends requests to the alias's server."""

from __future__ import annotations

import re
import ssl
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from typing import Final

from bleepstore.domain.names import AUTO_REGION
from bleepstore.minio.mc import aliases
from bleepstore.minio.mc.call import Call, Failed, Unsupported
from bleepstore.runtime.back_off import every, retry
from bleepstore.s3_client.client import Client, Pairs, Response, Stream
from bleepstore.s3_client.errors import Rejected, Unavailable
from bleepstore.s3_client.listing import ENCODED, OBJECTS, ListingPage, all_pages
from bleepstore.util import logins
from bleepstore.util.tls_client import tls_context
from bleepstore.util.xml_reader import parse

RETRY_MAX_S: Final = 10.0  # many scripts start together with the server, and do not wait for it
RETRY_EVERY_S: Final = 0.5
LISTING_MAX_BYTES: Final = 64 << 20
_URL: Final = re.compile(r"https?://(?:[\w.-]+|\[[0-9A-Fa-f:.]+\])(?::\d{1,5})?/*", re.ASCII)
_BUCKET: Final = re.compile(r"(?:[A-Za-z0-9][\w.-]*)?", re.ASCII)  # safe in a path; the server has the full rules


@dataclass(frozen=True, slots=True)
class Target:
    """A server, a bucket or a key. `name` is how the command line has written it. The methods raise S3Error."""

    name: str
    client: Client
    alias: aliases.Alias
    key: str = ""

    def __str__(self) -> str:
        return self.name

    def path_of(self, key: str) -> str:
        return f"{self.name.partition('/')[0]}/{self.client.bucket}/{key}"

    def send(
        self, method: str, key: str = "", query: Pairs = (), headers: Pairs = (), body: bytes | Stream = b""
    ) -> Response:
        if not _BUCKET.fullmatch(self.client.bucket):
            raise Failed("the bucket's name is not valid")

        def attempt() -> Response:
            if method == "GET":
                return self.client.download(key, query).whole(LISTING_MAX_BYTES)
            return self.client.request(method, key, query, headers, body)

        return retry(attempt, Unavailable, every(RETRY_EVERY_S, for_s=RETRY_MAX_S))

    def pages(self, prefix: str, *query: tuple[str, str]) -> Iterator[ListingPage]:
        """Yield all pages of a listing. Raises: ValueError if it is malformed or repeats a page."""
        asked = [("prefix", prefix), ENCODED, *query]
        return all_pages(lambda markers: parse(self.send("GET", "", [*asked, *markers]).body))

    def is_folder(self) -> bool:
        """Return whether any key is below this one. A user who may not list the bucket sees no folders."""
        try:
            page = next(self.pages(self.key.removesuffix("/") + "/", OBJECTS, ("max-keys", "1")))
        except Rejected as error:
            if error.remote_code == "AccessDenied":
                return False
            raise
        return any(page.items())


def resolve(call: Call, name: str, *, needs_bucket: bool = True) -> Target:
    """Raises: Unsupported if `name` does not begin with an alias or lacks a needed bucket, and Failed."""
    first, bucket, key, *_ = *name.split("/", 2), "", ""
    alias = aliases.find(call, first)
    if alias is None:
        raise Unsupported(
            f"`{logins.masked(name)}` does not begin with an alias, and this mc does not work on local paths. "
            "First run: mc alias set NAME URL ACCESS_KEY SECRET_KEY"
        )
    if not bucket and (needs_bucket or key):
        raise Unsupported(f"`{name}` names no bucket. Write {first}/BUCKET")
    return Target(name, connect(call, alias).for_bucket(bucket), alias, key)


def connect_admin(call: Call, alias: aliases.Alias) -> Client:
    """Return a client for the paths below /minio. The empty region tells them from a bucket of that name."""
    return connect(call, alias, "").for_bucket("minio")


def connect(call: Call, alias: aliases.Alias, region: str = AUTO_REGION) -> Client:
    """Return a client, which by default signs for whichever region the server has. Raises: Failed."""
    if not _URL.fullmatch(alias.url):
        raise Failed(f"the alias's URL must be http://HOST:PORT or https://HOST:PORT, not {logins.masked(alias.url)}")
    if not re.fullmatch(r"[ -~]*", alias.access_key + alias.token):
        raise Failed("the alias's access key has a line break or another character that is not printable ASCII")
    client = partial(Client, alias.url.rstrip("/"), "", region, alias.access_key, alias.secret_key)
    return client(token=alias.token, tls=_tls(call) if alias.url.startswith("https") else None)


def _tls(call: Call) -> ssl.SSLContext:
    context = tls_context()
    if call.has("insecure"):
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        return context
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # the folder may have the server's own certificate
    for path in filter(lambda each: each.is_file(), aliases.config_dir(call).glob("certs/CAs/*")):
        try:
            context.load_verify_locations(path)
        except OSError as error:
            raise Failed(f"cannot use the certificate in {path}: {error.strerror or error}") from None
    return context
