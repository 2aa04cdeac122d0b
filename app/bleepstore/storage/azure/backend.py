"""Stores blobs as block blobs in a container of an Azure storage account.

A blob is written only if its name is unused (If-None-Match: *). A blob's bytes therefore never change (invariant I1 in
DESIGN.md), and an interrupted download can safely be resumed. If a write succeeds but its response is lost, the service
rejects the retry because the name is taken. The backend then checks whether the stored blob is the expected one. Every
request body carries an MD5, which the service verifies.

A large blob is uploaded as blocks, which a final block list joins into one blob. The service discards uncommitted
blocks after a week.

The azure-storage-blob library handles the account settings, signs requests and lists blobs. Its methods for single
blobs are unsuitable, because they copy the data to upload and keep whole downloads in memory. This module therefore
builds the requests for single blobs itself, and sends them through the library's pipeline with the library's retries
disabled.

Source: "Blob service REST API", Microsoft Learn.
"""

from __future__ import annotations

import base64
import logging
from typing import Any, Self
from urllib.parse import quote

import requests
from azure.core.exceptions import HttpResponseError
from azure.core.pipeline.transport import RequestsTransport
from azure.core.rest import HttpRequest
from azure.storage.blob import ContainerClient

from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError, chosen
from bleepstore.config.sections.storage import Azure
from bleepstore.domain.digests import checksum_of
from bleepstore.storage.azure import errors
from bleepstore.storage.azure.identity import ManagedIdentity
from bleepstore.storage.remote.backend import GARBAGE_GRACE_S, RemoteStorage
from bleepstore.storage.remote.http_pool import BodyChunks, ResponseDownload, prepare
from bleepstore.storage.remote.retry import (
    CONNECT_TIMEOUT_S,
    JOIN_TIMEOUT_S,
    READ_TIMEOUT_S,
    Kind,
    Trouble,
    UpstreamError,
)
from bleepstore.storage.remote.upstream import Download, Entry, Page, Upload, Upstream

BLOCKS_MAX = 50_000
LIST_MAX_S = 60  # the longest timeout that the service allows for committing a block list
PAGE_ENTRIES_MAX = 1_000

# Silence the libraries' log messages. Without a handler, they would go to standard error unformatted.
for _name in ("azure", "msal"):
    logging.getLogger(_name).addHandler(logging.NullHandler())

DIFFERS = Trouble(Kind.WRONG, "StoredBytesDiffer")


class AzureStorage(RemoteStorage):
    name = "azure"
    keeps_mark = True

    @classmethod
    def from_config(cls, config: Config) -> Self:
        settings, grace = config.storage.azure, config.storage.garbage_grace_s
        _check(settings)
        return cls(
            lambda: AzureUpstream(settings),
            prefix=settings.prefix,
            garbage_grace_s=chosen(grace, GARBAGE_GRACE_S),
        )


class AzureUpstream(Upstream):
    """Sends requests to one Azure Blob Storage container."""

    parts_max = BLOCKS_MAX
    flights_max = 2
    classify = staticmethod(errors.classify)

    def __init__(self, settings: Azure, *, is_anonymous: bool = False) -> None:
        self._session = requests.Session()
        self._container = _make_client(settings, self._session, is_anonymous)
        prepare(self._session, self._container.url)
        # A connection string may hold a shared access signature instead of a key.
        self._url, _, self._signature = self._container.url.partition("?")

    def close(self) -> None:
        self._container.close()
        self._session.close()

    # -- writing -------------------------------------------------------------------------------------------------

    def put(self, name: str, content: memoryview) -> None:
        md5 = checksum_of("MD5", content)
        headers = {"x-ms-blob-type": "BlockBlob", "If-None-Match": "*"}
        try:
            self.send("PUT", name, "", headers, content, md5)
        except HttpResponseError as error:
            if errors.code_of(error) not in errors.ALREADY_STORED:
                raise
            found = self.send("HEAD", name)  # an earlier attempt may have stored the blob, but lost its response
            if (found.headers.get("Content-Length"), found.headers.get("Content-MD5")) != (str(len(content)), md5):
                raise UpstreamError(DIFFERS) from error

    def replace(self, name: str, content: memoryview) -> None:
        self.send("PUT", name, "", {"x-ms-blob-type": "BlockBlob"}, content, checksum_of("MD5", content))

    def begin(self, name: str) -> Upload:
        return BlockUpload(self, name)

    # -- reading -------------------------------------------------------------------------------------------------

    def get(self, name: str, start: int, end: int | None) -> Download:
        headers = {"Accept-Encoding": "identity"}
        if start or end is not None:
            headers["x-ms-range"] = f"bytes={start}-{'' if end is None else end - 1}"
        # The library's download method blocks until a whole chunk has arrived, however slow the service is.
        return ResponseDownload(self.send("GET", name, "", headers, is_stream=True).internal_response, start)

    def size(self, name: str) -> int:
        return int(self.send("HEAD", name).headers["Content-Length"])

    def page(self, prefix: str, cursor: str | None) -> Page:
        found = self._container.list_blobs(name_starts_with=prefix, results_per_page=PAGE_ENTRIES_MAX)
        pages: Any = found.by_page(cursor)
        entries = [Entry(blob.name, blob.size, int(blob.last_modified.timestamp() * 1_000)) for blob in next(pages, ())]
        return Page(entries, pages.continuation_token or None)

    # -- deleting ------------------------------------------------------------------------------------------------

    def delete(self, name: str) -> None:
        try:
            # Backup products create snapshots of blobs. Without this header, the service refuses to delete a blob that
            # has snapshots.
            self.send("DELETE", name, "", {"x-ms-delete-snapshots": "include"})
        except HttpResponseError as error:
            if errors.code_of(error) != errors.NO_BLOB:
                raise

    # -- requests, also for uploads ------------------------------------------------------------------------------

    def send(
        self,
        method: str,
        name: str,
        query: str = "",
        headers: dict[str, str] | None = None,
        content: memoryview | None = None,
        md5: str = "",
        *,
        is_stream: bool = False,
        silence_max_s: float | None = None,
    ) -> Any:
        """Send a request for one blob, or for the container if `name` is empty, and return the response.

        The response's body has already been read, unless `is_stream` is set. `silence_max_s` is the read timeout for
        this request, and defaults to READ_TIMEOUT_S.

        Raises: AzureError, UpstreamError.
        """
        sent = {"x-ms-version": self._container.api_version, **(headers or {})}
        if content is not None:
            sent |= {"Content-Length": str(len(content)), "Content-MD5": md5}
            sent.setdefault("Content-Type", "application/octet-stream")
        body: Any = BodyChunks((content,)) if content else None  # the library's type hints do not allow this iterable
        query_string = "&".join(part for part in (query, self._signature) if part)
        url = f"{self._url}/{quote(name, safe='/~')}" if name else self._url
        request = HttpRequest(method, f"{url}?{query_string}" if query_string else url, headers=sent, content=body)
        # The pipeline signs the request. `_pipeline` is private, but other Azure packages use it too.
        options = {} if silence_max_s is None else {"read_timeout": silence_max_s}
        response = self._container._pipeline.run(request, stream=is_stream, **options).http_response
        if 200 <= response.status_code < 300:
            return response
        if is_stream:
            with response:
                response.read()
        raise HttpResponseError(response=response)


class BlockUpload(Upload):
    """A multipart upload to Azure. Each part is uploaded as a block, and `complete` joins the blocks into a blob."""

    def __init__(self, upstream: AzureUpstream, name: str) -> None:
        self._upstream = upstream
        self._name = name
        self._blocks = Blocks(upstream, name)
        self._parts = 0

    def put_part(self, number: int, content: memoryview, is_last: bool) -> None:
        self._blocks.put(number, content)
        self._parts = max(self._parts, number)

    def complete(self, size_bytes: int) -> None:
        if not self._commit_blocks(self._parts) and self._upstream.size(self._name) != size_bytes:
            raise UpstreamError(DIFFERS)

    def abort(self) -> None:
        """Discard the uploaded blocks.

        Azure has no operation that deletes blocks. This method therefore commits an empty block list, which drops the
        blocks, and then deletes the resulting empty blob.
        """
        if self._commit_blocks(0):
            self._upstream.delete(self._name)
        # Otherwise the blob had already been completed. The metadata does not refer to it, so the sweep finds it as an
        # orphan.

    def _commit_blocks(self, parts: int) -> bool:
        """Join the uploaded blocks numbered 1 to `parts` into the blob. Return False if the blob already exists.

        Raises: HttpResponseError.
        """
        try:
            self._blocks.commit(parts, {"If-None-Match": "*"})
        except HttpResponseError as error:
            if errors.code_of(error) not in errors.ALREADY_STORED:
                raise
            return False
        return True


class Blocks:
    """The blocks of one blob, numbered from 1. Their ids begin with `id_prefix`."""

    def __init__(self, upstream: AzureUpstream, name: str, id_prefix: bytes = b"") -> None:
        self._upstream = upstream
        self._name = name
        self._id_prefix = id_prefix

    def put(self, number: int, content: memoryview) -> None:
        query = f"comp=block&blockid={quote(self._id(number), safe='')}"
        self._upstream.send("PUT", self._name, query, None, content, checksum_of("MD5", content))

    def commit(self, count: int, headers: dict[str, str]) -> Any:
        """Join the blocks up to the number `count` into the blob, and return the response."""
        blocks = "".join(f"<Latest>{self._id(number)}</Latest>" for number in range(1, count + 1))
        content = memoryview(f'<?xml version="1.0" encoding="utf-8"?><BlockList>{blocks}</BlockList>'.encode())
        md5 = checksum_of("MD5", content)
        # Without `timeout` the service may give up after 30 s. Source: "Setting timeouts for Blob service operations".
        query = f"comp=blocklist&timeout={LIST_MAX_S}"
        silence_max_s = JOIN_TIMEOUT_S if count else None
        return self._upstream.send("PUT", self._name, query, headers, content, md5, silence_max_s=silence_max_s)

    def _id(self, number: int) -> str:
        """Azure requires base64 ids of equal length within a blob."""
        return base64.b64encode(self._id_prefix + b"%08d" % number).decode()


def _check(settings: Azure) -> None:
    """Validate the `storage.azure` settings. Raises: ConfigError."""
    if not settings.container:
        raise ConfigError("storage.azure.container: the name of the container is required")
    if bool(settings.connection_string) == settings.use_managed_identity:
        raise ConfigError("storage.azure: set either connection_string or use_managed_identity")
    if settings.use_managed_identity and not (settings.account or settings.endpoint_url):
        raise ConfigError("storage.azure.account: a managed identity needs the name of the account")
    if settings.use_managed_identity and settings.endpoint_url.startswith("http://"):
        raise ConfigError("storage.azure.endpoint_url: a managed identity requires https")


def _make_client(settings: Azure, session: requests.Session, is_anonymous: bool) -> ContainerClient:
    """Create the client without connecting. Raises: ConfigError."""
    transport = RequestsTransport(
        session=session,
        session_owner=False,
        connection_timeout=CONNECT_TIMEOUT_S,
        read_timeout=READ_TIMEOUT_S,
        connection_verify=None,  # use the session's setting
    )
    options: dict[str, Any] = {"transport": transport, "retry_total": 0}
    if settings.use_managed_identity or is_anonymous:
        account_url = settings.endpoint_url or f"https://{settings.account}.blob.core.windows.net"
        credential = None if is_anonymous else ManagedIdentity()
        return ContainerClient(account_url, settings.container, credential=credential, **options)
    parts = [part for part in settings.connection_string.strip().split(";") if part]
    if settings.endpoint_url:
        parts = [part for part in parts if not part.lower().startswith("blobendpoint=")]
        parts.append(f"BlobEndpoint={settings.endpoint_url}")
    try:
        return ContainerClient.from_connection_string(";".join(parts), settings.container, **options)
    except ValueError:
        # The exception's text is left out, because it may contain the account key.
        raise ConfigError("storage.azure.connection_string: not a connection string of a storage account") from None
