"""What the readers of all services share: threads, retries, the prefix, and resumed reads (specs/origin-services.md).

A *name* is a key with the prefix. A token is "SIZE:VERSION", where the version is an ETag or a generation.
"""

from __future__ import annotations

import re
from abc import abstractmethod
from collections.abc import Callable, Generator, Mapping, Sequence
from contextlib import closing, suppress
from copy import copy
from functools import partial
from importlib import import_module
from itertools import chain, groupby, islice
from os.path import commonprefix
from typing import TYPE_CHECKING, Final, NamedTuple, NoReturn, Self

from bleepstore import runtime
from bleepstore.config import ConfigError
from bleepstore.config.values.origins import Origin
from bleepstore.core.objects.blobs import OpenBody
from bleepstore.domain.types import Body
from bleepstore.origins.sources.base import Description, ObjectChanged, OriginUnavailable, Source, Unreadable
from bleepstore.origins.sources.entry import Entry
from bleepstore.origins.sources.spellings import other_spellings
from bleepstore.storage.base import CHUNK_MAX_BYTES
from bleepstore.storage.remote.backend import SCAN_PAGES_MAX, THREAD_WAIT_MAX_S
from bleepstore.storage.remote.download import RemoteBody
from bleepstore.storage.remote.retry import ATTEMPTS_MAX, Calls, Kind, Trouble, describe
from bleepstore.storage.remote.upstream import Download
from bleepstore.util import extras

if TYPE_CHECKING:
    from bleepstore.origins.sources.writing import Writer

PAGE_ENTRIES_MAX: Final = 1_000
PROBE_ENTRIES_MAX: Final = 10
LATER_PAGE_ATTEMPTS_MAX: Final = 6  # more than for the first page, because a failure wastes all earlier pages
SIZES_KEYS_MAX: Final = 400  # keys that one request looks for; a short page needs no longer timeout
SIZES_SPARE_ENTRIES: Final = 100  # for other objects among and before those keys
SIZES_AT_ONCE: Final = 8

EMPTY: Final = "0:"  # the token of every empty object
ARCHIVED: Final = "it is archived"
CUSTOMER_KEY: Final = "it is encrypted with a customer's key"

_WRITERS: Final = {"aws": "S3Writer", "gcp": "GcpWriter", "azure": "AzureWriter"}  # each in BACKEND_writer.py
_VERSION: Final = re.compile(r"[ -~]{1,180}")


class Page(NamedTuple):
    entries: list[Entry]  # their keys still include the prefix. A folder has nothing but its key
    cursor: str  # empty on the last page


class NotFound(Exception):
    """The service has answered 404, which may be about the object or the bucket."""


class Forbidden(Exception):
    """The service has answered 403, which may be about the object or the credentials, or hide a missing object."""


def entry_of(name: str, size_bytes: int, modified_ms: int, version: str, etag: str = "", obstacle: str = "") -> Entry:
    if not 0 <= size_bytes < 1 << 63:
        raise ValueError("an object's size is out of range")
    if size_bytes and not _VERSION.fullmatch(version):
        return Entry(name, size_bytes, modified_ms, obstacle="it has no usable ETag")
    return Entry(
        key=name, size_bytes=size_bytes, modified_ms=modified_ms,
        token=f"{size_bytes}:{version}" if size_bytes else EMPTY, etag=etag, obstacle=obstacle,
    )  # fmt: skip


def exact_token_of(entry: Entry, version: str) -> str:
    """Return the token with the version that an empty object's entry leaves out."""
    return f"0:{version}" if entry.token == EMPTY and _VERSION.fullmatch(version) else ""


class RemoteSource(Source):
    """An origin at a storage service.

    Each abstract method runs in a thread, makes one attempt, and raises ValueError or KeyError for a malformed
    response.
    """

    has_cheap_sizes = False

    def __init__(self, origin: Origin) -> None:
        self.threads = runtime.Threads(runtime.REMOTE_THREADS, THREAD_WAIT_MAX_S)
        self._parent: Self | None = None  # has the sessions and credentials, which are made by the first request
        self._use(origin)

    def writer(self, mark: str) -> Writer:
        backend = self.settings.backend
        writer: Writer = getattr(import_module(f"{__package__}.{backend}_writer"), _WRITERS[backend])(self, mark)
        return writer

    def below(self, settings: Origin, folder: str) -> Self:
        source = copy(self)
        source._parent = self
        source._use(settings)
        return source

    def pages(self) -> Generator[Sequence[Entry]]:
        return self.listing("")

    def listing(self, start: str, limit: int = 0, delimiter: str = "") -> Generator[Sequence[Entry]]:
        """Yield the objects whose keys begin with `start`, in full pages unless `limit` is given."""
        page = partial(self._page_of_keys, start, limit or PAGE_ENTRIES_MAX, delimiter)
        cursor = ""
        seen: set[int] = set()
        while hash(cursor) not in seen and len(seen) < SCAN_PAGES_MAX:
            seen.add(hash(cursor))
            run = partial(self._calls.run, attempts_max=LATER_PAGE_ATTEMPTS_MAX if cursor else ATTEMPTS_MAX)
            entries, cursor = self.threads.offload(run, "list", page, cursor)
            yield entries
            if not cursor:
                return
        raise OriginUnavailable(f"the listing of the origin {self.settings.name} does not end")

    def describe(self, key: str) -> Description | None:
        return self.threads.offload(lambda: self._calls.run("head", self._describe_key, key))

    def is_alias(self, entry: Entry) -> bool:
        """A service that merges names lists each object under one spelling, as R2 does."""
        name = self.prefix + entry.key
        if not (others := other_spellings(entry.key)):
            return False
        page = self.threads.offload(lambda: self._calls.run("list", self._list, name, "", PROBE_ENTRIES_MAX))
        if any(each.key == name for each in page.entries):
            return False
        # A listing may also lack an object that is new, or has just been deleted.
        for other in others:
            with suppress(Unreadable):
                if (found := self.describe(other)) and found.entry.token == entry.token:
                    return True
        return False

    def names_in(self, folder: str, limit: int) -> Sequence[str]:
        with closing(self.listing(folder, delimiter="/")) as pages:
            entries = islice(chain.from_iterable(pages), limit)
            return [each.key.removeprefix(folder).removesuffix("/") for each in entries]

    def sizes_of(self, keys: Sequence[str]) -> Mapping[str, int]:
        sizes: dict[str, int] = {}
        groups = [keys[at : at + SIZES_KEYS_MAX] for at in range(0, len(keys), SIZES_KEYS_MAX)]
        unlisted: list[str] = []
        while groups:  # each round makes the groups smaller
            pages = runtime.gather([partial(self._page_around, each) for each in groups], SIZES_AT_ONCE)
            asked, groups = groups, []
            for group, page in zip(asked, pages, strict=True):
                listed = {each.key.removeprefix(self.prefix): each.size_bytes for each in page.entries}
                sizes |= {key: listed[key] for key in group if key in listed}
                rest = [key for key in group if key not in listed]
                if not (rest and page.cursor) or len(group) == 1:
                    unlisted += rest
                else:
                    groups += [rest] if 2 * len(rest) <= len(group) else _by_next_character(rest)
        # These are probably deleted, but some services leave keys out of a listing that begins in the middle.
        runtime.gather([partial(self._add_size, sizes, key) for key in unlisted], SIZES_AT_ONCE)
        return sizes

    def read(self, key: str, token: str, start: int, length: int) -> OpenBody:
        return OpenBody(self.threads.offload(self._body, self.prefix + key, token, start, length), self.threads)

    def trouble(self, error: Exception) -> Trouble | None:
        if isinstance(error, ObjectChanged | Unreadable | OriginUnavailable):
            return None
        if isinstance(error, ImportError):
            return Trouble(Kind.REFUSED, extras.needs("it", self.settings.backend))
        if isinstance(error, ConfigError):
            return Trouble(Kind.REFUSED, str(error))
        if isinstance(error, ValueError | KeyError):
            # The message of a library's subclass may quote a signed URL.
            detail = str(error) if type(error) in (ValueError, KeyError) else describe(error)
            return Trouble(Kind.WRONG, "unexpected response", detail)
        return self._classify(error)

    @abstractmethod
    def _list(self, prefix: str, cursor: str, limit: int, after: str = "", delimiter: str = "") -> Page:
        """List names with a prefix, and folders. A service that can do so skips the names before `after`."""

    @abstractmethod
    def _head(self, name: str) -> Description:
        """Fetch an object's metadata and tags. Raises: NotFound, Forbidden, Unreadable."""

    @abstractmethod
    def _get(self, name: str, version: str, size_bytes: int, start: int, end: int) -> Download:
        """Open the stored bytes [start, end) of a version. Raises: ObjectChanged, NotFound, Forbidden, Unreadable."""

    @abstractmethod
    def _classify(self, error: Exception) -> Trouble | None:
        """Classify an error of the service or its client, and return None for any other."""

    def _use(self, origin: Origin) -> None:
        self.settings = origin
        self.prefix: str = getattr(origin, origin.backend).prefix
        self._calls = OriginCalls(origin.name, self.trouble)

    def _page_of_keys(self, start: str, limit: int, delimiter: str, cursor: str) -> Page:
        entries, cursor = self._list(self.prefix + start, cursor, limit, "", delimiter)
        if not all(each.key.startswith(self.prefix + start) for each in entries):
            raise ValueError("it lists objects outside the prefix")
        cut = (each._replace(key=each.key.removeprefix(self.prefix)) for each in entries)
        return Page([each for each in cut if each.key or each.size_bytes], cursor)

    def _page_around(self, keys: Sequence[str]) -> Page:
        """List the names that begin as all `keys` do, from just before the first."""
        # MinIO rejects a name whose last segment is "." or "..".
        prefix, after = (self.prefix + each.rstrip(".") for each in (_common_start(keys), keys[0][:-1]))
        request = prefix, "", len(keys) + SIZES_SPARE_ENTRIES, after if len(after) > len(prefix) else ""
        return self.threads.offload(lambda: self._calls.run("list", self._list, *request))

    def _add_size(self, sizes: dict[str, int], key: str) -> None:
        with suppress(Unreadable):
            if found := self.describe(key):
                sizes[key] = found.entry.size_bytes

    def _describe_key(self, key: str) -> Description | None:
        for _ in range(2):  # it may have been written between the refusal and the listing
            try:
                found = self._head(self.prefix + key)
            except (NotFound, Forbidden) as error:
                if not self._is_listed_despite(self.prefix + key, error):
                    return None
            else:
                if found.entry.obstacle:
                    raise Unreadable(found.entry.obstacle)
                return found._replace(entry=found.entry._replace(key=key))
        raise Unreadable("the origin lists it, but does not serve it")

    def _body(self, name: str, token: str, start: int, length: int) -> Body:
        body = RemoteBody(self._calls, partial(self._open_range, name, token), start, start + length)
        if length > CHUNK_MAX_BYTES:
            return body
        with closing(body):
            return b"".join(body)

    def _open_range(self, name: str, token: str, start: int, end: int | None) -> Download:
        size, _, version = token.partition(":")
        if not size.isdecimal():  # the token is from a time when the origin was a directory
            raise ObjectChanged
        try:
            download = self._get(name, version, int(size), start, end or int(size))
        except (NotFound, Forbidden, ObjectChanged) as error:  # SeaweedFS answers 412 for a missing bucket
            self._is_listed_despite(name, error)
            raise ObjectChanged from None
        if download.size_bytes != int(size):
            download.close()
            raise ObjectChanged
        return download

    def _is_listed_despite(self, name: str, refusal: Exception) -> bool:
        """Return whether a listing shows an object whose request was rejected. Raises: Unreadable if access is denied.

        If the bucket or the credentials are at fault, the listing fails too, and its error is raised.
        """
        entries, has_more = self._list(name, "", PROBE_ENTRIES_MAX)
        is_listed = any(each.key == name for each in entries)
        if isinstance(refusal, Forbidden) and (is_listed or has_more):
            raise Unreadable("the origin denies access to it")
        return is_listed

    def _without_tags(self, problem: str) -> str:
        return (
            f"{problem}. To serve the objects without tags, set `tags: false` in storage.origins.{self.settings.name}"
        )


def _common_start(keys: Sequence[str]) -> str:
    return commonprefix(keys)  # noqa: RUF071 - keys are compared by character, not as paths


def _by_next_character(keys: Sequence[str]) -> list[Sequence[str]]:
    """Divide sorted keys by the character that follows their common prefix."""
    length = len(_common_start(keys)) + 1
    return [list(same) for _, same in groupby(keys, lambda key: key[:length])]


class OriginCalls(Calls):
    def __init__(self, name: str, classify: Callable[[Exception], Trouble | None], done: str = "read") -> None:
        super().__init__(name, classify, sleep=runtime.sleep)
        self._done = done

    def refuse(self, op: str, trouble: Trouble, attempts: int) -> NoReturn:
        name = self._backend
        reason = re.sub(r"\bstorage\.(?=aws|gcp|azure)", f"storage.origins.{name}.", str(trouble))
        raise OriginUnavailable(f"the origin {name} cannot be {self._done}: {reason}") from None
