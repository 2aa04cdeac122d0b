"""Reads a bucket at AWS or any S3 service. Only the credential chain needs botocore."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import cached_property
from typing import TYPE_CHECKING, Final
from urllib.parse import urlsplit

from bleepstore.config import Config
from bleepstore.config.values.origins import Origin
from bleepstore.domain import digests
from bleepstore.domain.dates import parse_date
from bleepstore.domain.errors import OriginIsThisStore
from bleepstore.domain.names import READER_HEADER
from bleepstore.domain.types import Checksum, Tags
from bleepstore.origins.sources import remote
from bleepstore.origins.sources.attributes import METADATA, attributes_in, is_read_back, milliseconds, tags_in
from bleepstore.origins.sources.base import Description, ObjectChanged, OriginUnavailable, Unreadable
from bleepstore.origins.sources.entry import Entry
from bleepstore.origins.status import log
from bleepstore.s3_client.client import Client, Download, Pairs
from bleepstore.s3_client.errors import Rejected, Unavailable, may_pass
from bleepstore.s3_client.listing import ENCODED, OBJECTS, Item, ListingPage
from bleepstore.storage.remote import retry, upstream
from bleepstore.storage.remote.download import UNEXPECTED_RANGE, size_of_object
from bleepstore.storage.remote.retry import Kind, Trouble, UpstreamError
from bleepstore.util.xml_reader import parse

if TYPE_CHECKING:
    from bleepstore.storage.aws.credentials import ChainCredentials

PAGE_MAX_BYTES: Final = 16 << 20
TAGS_MAX_BYTES: Final = 1 << 20
PAGE_PATIENCE: Final = 6  # a full page may take this many times as long to begin as any other response

_ETAG: Final = re.compile(r"[0-9a-f]{32}(-[0-9]{1,5})?")
# MinIO's file system mode gives this ETag to every file that did not arrive through S3. We add the time to it.
CONSTANT: Final = re.compile(r"(0{32}(?:-[0-9]+)?)(?:@(-?[0-9]+))?")
_DATE: Final = re.compile(r"[A-Z][a-z]{2}, \d\d [A-Z][a-z]{2} \d{4} \d\d:\d\d:\d\d GMT")
_THROTTLED: Final = ("SlowDown", "ThrottlingException", "KMS.ThrottlingException")
_ARCHIVES: Final = ("GLACIER", "DEEP_ARCHIVE")
# Some services unpack a gzip-encoded object unless the request accepts gzip. Others compress any object if it does.
_ENCODINGS: Final = (("accept-encoding", "identity"), ("accept-encoding", "gzip"))
_STALE_KEYS: Final = ("ExpiredToken", "TokenRefreshRequired", "InvalidToken", "InvalidAccessKeyId")
_CHECK_KEYS: Final = "check storage.aws.access_key_id and secret_access_key, their permissions, and the clock"
_CHECK_PLACE: Final = "check storage.aws.bucket, region, endpoint_url and use_path_style"


class S3Source(remote.RemoteSource):
    has_exact_tokens = False

    def __init__(self, origin: Origin, config: Config, store_id: str) -> None:
        super().__init__(origin)
        self.client = client_for(origin, config)
        self._uses_chain = not (origin.anonymous or origin.aws.access_key_id)
        self._identity = [(READER_HEADER, store_id)] if store_id else []
        self.has_tagging = not origin.anonymous  # until the service says otherwise
        self._is_aws = False  # other services may serve objects of an archive class without a restore

    def can_hold(self, header: str, value: str) -> bool:
        if header == "expires" and not _DATE.fullmatch(value):  # services drop or reformat anything else
            return False
        if self.settings.aws.endpoint_url and ("  " in value or "\t" in value):  # Garage rejects the signature then
            return False
        return value.isascii() and is_read_back(header, value)  # AWS encodes other characters by RFC 2047

    def can_hold_tags(self, tags: Tags) -> bool:
        is_accepted = not self.settings.aws.endpoint_url or all((key + value).isascii() for key, value in tags)
        return self.settings.tags and self.has_tagging and is_accepted

    def exchange[T](self, send: Callable[[Client, Pairs], T], headers: Pairs, silence_max_s: float) -> T:
        """Call `send` with a client that has current keys, and with the headers. Correct a wrong region once."""
        client = self.client
        if self._uses_chain:
            keys = self.threads.offload(lambda: self._chain.get_frozen_credentials())  # noqa: PLW0108 - it may block
            client = client.with_keys(keys.access_key, keys.secret_key, keys.token or "")
        client = client.with_timeouts(retry.CONNECT_TIMEOUT_S, silence_max_s)
        headers = [*headers, *self._identity]
        try:
            return send(client, headers)
        except Rejected as error:
            if error.remote_code == OriginIsThisStore.code:
                raise OriginUnavailable(
                    f"the origin {self.settings.name} is this very store. Set its endpoint_url to an address that still "
                    "leads to the other service"
                ) from None
            if self._uses_chain and error.remote_code in _STALE_KEYS:
                self.threads.offload(self._chain.replace)
            client = self.client = client.redirected(error)
        return send(client, headers)

    def _list(self, prefix: str, cursor: str, limit: int, after: str = "", delimiter: str = "") -> remote.Page:
        query = [OBJECTS, ENCODED, ("prefix", prefix), ("max-keys", str(limit)), ("continuation-token", cursor)]
        query += [("start-after", after), ("delimiter", delimiter)]
        restores = [("x-amz-optional-object-attributes", "RestoreStatus")] if self._is_aws else []
        patience = PAGE_PATIENCE if limit == remote.PAGE_ENTRIES_MAX else 1
        response = self._send("GET", "", [each for each in query if each[1]], restores, patience).whole(PAGE_MAX_BYTES)
        self._is_aws = response.headers.get("server") == "AmazonS3"
        page = ListingPage(parse(response.body), "surrogateescape")
        entries = [_listed(each, shows_restores=bool(restores)) for each in page.items()]
        entries += map(Entry, page.folders())
        return remote.Page(entries, "" if page.is_last else dict(page.markers)["continuation-token"])

    def _head(self, name: str) -> Description:
        with _about_object():
            found = self._headers(name)
            if found.get("x-amz-storage-class") in _ARCHIVES or "x-amz-archive-status" in found:
                self._try_reading(name)
            if self._is_mere_folder(name, found):
                raise remote.NotFound
            tags = self._tags(name, found.get("x-amz-tagging-count"))
        if "x-amz-missing-meta" in found:
            log.warning("origin.metadata_withheld", extra={"origin": self.settings.name, "key": name})
        version = found.get("etag", "").strip('"')
        shape = _ETAG.fullmatch(version.lower())
        is_kms = found.get("x-amz-server-side-encryption", "").startswith("aws:kms")
        etag = ""
        if shape and not is_kms:
            is_multipart = bool(shape[1])
            if is_multipart or self.settings.verify_etags:
                etag = shape[0]
        entry = _entry(name, int(found["content-length"]), milliseconds(found["last-modified"]), version, etag)
        exact = remote.exact_token_of(entry, _timed(version, entry.modified_ms))
        return Description(entry, attributes_in(found, METADATA), tags, _checksum(found), exact)

    def _get(self, name: str, version: str, size_bytes: int, start: int, end: int) -> upstream.Download:
        time_s = None
        if constant := CONSTANT.fullmatch(version):
            version, time_s = constant.groups()
        wanted = [("if-match", f'"{version}"'), ("range", f"bytes={start}-{end - 1}")]
        for encoding in _ENCODINGS:
            with _about_object():
                download = self._send("GET", name, (), [*wanted, encoding])
            etag = download.headers.get("etag", "")
            if time_s and parse_date(download.headers.get("last-modified", "")) != int(time_s):
                download.close()
                raise ObjectChanged
            if etag.strip('"') == version and size_of_object(download.status, download.headers, start) == size_bytes:
                return _Stream(download, size_bytes)
            download.close()
            if etag and etag.removeprefix("W/").strip('"') != version:
                raise ObjectChanged
        raise UpstreamError(UNEXPECTED_RANGE)

    def _classify(self, error: Exception) -> Trouble | None:
        if isinstance(error, Rejected) and not may_pass(error):
            is_stale = error.remote_code in _STALE_KEYS
            kind = Kind.EXPIRED if is_stale and self._uses_chain else Kind.REFUSED
            return Trouble(
                kind, str(error).rstrip("."), _CHECK_KEYS if is_stale or error.answer == 403 else _CHECK_PLACE
            )
        if isinstance(error, Unavailable) and (error.answer == 429 or error.remote_code in _THROTTLED):
            return Trouble(Kind.THROTTLED, str(error))
        if isinstance(error, Rejected | Unavailable):
            return Trouble(Kind.AWAY if may_pass(error) else Kind.REFUSED, str(error))
        return None

    def _headers(self, name: str) -> Mapping[str, str]:
        for encoding in _ENCODINGS:
            asked = [("x-amz-checksum-mode", "ENABLED"), encoding]
            try:
                found = self._send("HEAD", name, (), asked).whole().headers
            except Rejected as error:
                if error.answer == 404 or may_pass(error):
                    raise
                self._try_reading(name)  # only a GET's error names the cause, or the right region
                found = self._send("HEAD", name, (), asked).whole().headers
            if "content-length" in found and not found.get("etag", "").startswith("W/"):
                break
        return found

    def _try_reading(self, name: str) -> None:
        with suppress(ObjectChanged), _about_object():  # an empty object has no first byte
            self._send("GET", name, (), [("range", "bytes=0-0")]).close()

    def _is_mere_folder(self, name: str, found: Mapping[str, str]) -> bool:
        """Return whether `name` is only a folder. SeaweedFS answers a HEAD for any folder as if it were an object."""
        if not (name.endswith("/") and found.get("server", "").startswith("SeaweedFS")):
            return False
        return all(each.key != name for each in self._list(name, "", remote.PROBE_ENTRIES_MAX).entries)

    def _tags(self, name: str, count: str | None) -> Tags:
        """Return an object's tags. `count` is the header x-amz-tagging-count.

        An object may have tags although the header is absent. AWS omits it if the credentials may not read tags, and
        some services never send it.
        """
        may_have_tags = count != "0" if count else self.has_tagging
        if not (self.settings.tags and may_have_tags):
            return ()
        try:
            return tags_in(self._send("GET", name, [("tagging", "")]).whole(TAGS_MAX_BYTES, ValueError).body)
        except ValueError:  # rclone ignores the query, and sends the object
            problem = f"the origin {self.settings.name} answers a request for tags with something else"
            raise OriginUnavailable(self._without_tags(problem)) from None
        except Rejected as error:
            if error.remote_code == "AccessDenied":
                problem = "the origin denies access to its tags (s3:GetObjectTagging)"
                raise Unreadable(self._without_tags(problem)) from None
            if error.answer in (405, 501) or error.remote_code == "NotImplemented":
                self.has_tagging = False
            elif not error.lacks_subresource:
                raise
        if count:
            raise Unreadable(self._without_tags("the origin does not return its tags"))
        return ()

    def _send(self, method: str, name: str, query: Pairs, headers: Pairs = (), patience: int = 1) -> Download:
        def download(client: Client, sent: Pairs) -> Download:
            return client.download(name, query, sent, is_head=method == "HEAD")

        return self.exchange(download, headers, retry.READ_TIMEOUT_S * patience)

    @cached_property
    def _chain(self) -> ChainCredentials:
        from bleepstore.storage.aws.credentials import chain_credentials

        return self._parent._chain if self._parent else chain_credentials(self.settings.aws.region)


def client_for(origin: Origin, config: Config) -> Client:
    """Return a client that has the bucket in its host name, unless the settings, DNS or TLS rule that out."""
    settings = origin.aws
    bucket = origin.aws.bucket
    region = settings.region or os.environ.get("AWS_REGION") or os.environ.get("AWS_DEFAULT_REGION") or "us-east-1"
    domain = "amazonaws.com.cn" if region.startswith("cn-") else "amazonaws.com"
    url = urlsplit(settings.endpoint_url or f"https://s3.{region}.{domain}")
    host = url.netloc.rpartition("@")[2]
    path = url.path.rstrip("/")
    is_label = re.fullmatch(r"[a-z0-9-]+" if url.scheme == "https" else r"[a-z0-9.-]+", bucket)
    if settings.use_path_style or not is_label or re.fullmatch(r"[0-9.:]+|\[.*", host):
        path += f"/{bucket}"
    else:
        host = f"{bucket}.{host}"
    keys = ("", "") if origin.anonymous else (settings.access_key_id, settings.secret_access_key)
    return Client(
        f"{url.scheme}://{host}", bucket, region, *keys, certificate=config.client,
        ca_file=os.environ.get("AWS_CA_BUNDLE", ""), bucket_path=path, is_read_only=not origin.writable,
    )  # fmt: skip


class _Stream(upstream.Download):
    def __init__(self, download: Download, size_bytes: int) -> None:
        self.size_bytes = size_bytes
        self._download: Download | None = download
        self._pieces = filter(None, download)
        self._rest = b""

    def read(self, count: int) -> bytes:
        piece = self._rest or next(self._pieces, b"")
        self._rest = piece[count:]
        return piece[:count]

    def close(self) -> None:
        download, self._download = self._download, None
        if download is not None:
            download.close()


@contextmanager
def _about_object() -> Iterator[None]:
    """Translate the service's errors that may concern only one object, rather than the whole origin."""
    try:
        yield
    except Rejected as error:
        status, code = error.answer, error.remote_code
        if status in (412, 416):
            raise ObjectChanged from None
        if code == "InvalidObjectState":
            raise Unreadable(remote.ARCHIVED) from None
        if code.startswith("KMS."):
            raise Unreadable("its KMS key cannot be used") from None
        if status == 400 and re.search("encrypt|SSE-C", str(error), re.IGNORECASE):
            raise Unreadable(remote.CUSTOMER_KEY) from None
        if status == 400 and code in ("", "InvalidURI"):
            raise remote.NotFound from None  # a proxy may refuse a name with ".."
        if status in (403, 404) and code not in _STALE_KEYS:
            raise (remote.NotFound if status == 404 else remote.Forbidden) from None
        raise


def _listed(item: Item, *, shows_restores: bool) -> Entry:
    is_archived = (
        shows_restores
        and item.texts.get("StorageClass") in _ARCHIVES
        and item.element.findtext("RestoreStatus/IsRestoreInProgress") != "false"
    )
    obstacle = remote.ARCHIVED if is_archived else ""
    return _entry(item.key, item.size_bytes, item.modified_ms, item.etag, item.etag.lower(), obstacle)


def _entry(name: str, size_bytes: int, modified_ms: int, version: str, etag: str, obstacle: str = "") -> Entry:
    etag = "" if CONSTANT.fullmatch(version) else etag
    return remote.entry_of(name, size_bytes, modified_ms, _timed(version, modified_ms), etag, obstacle)


def _timed(version: str, modified_ms: int) -> str:
    return f"{version}@{modified_ms // 1_000}" if CONSTANT.fullmatch(version) else version


def _checksum(found: Mapping[str, str]) -> Checksum | None:
    """Return the checksum of the whole object, if the headers have one.

    Garage does not mark its composite checksums, so without a type, a multipart object's checksum counts as composite.
    """
    presumed = digests.COMPOSITE if "-" in found.get("etag", "") else digests.FULL_OBJECT
    if found.get("x-amz-checksum-type", presumed) == digests.FULL_OBJECT:
        for algorithm in digests.CHECKSUM_ALGORITHMS:
            value = found.get(digests.header_name(algorithm))
            if value and digests.is_checksum(algorithm, value) and digests.is_supported(algorithm):
                return Checksum(algorithm, value)
    return None
