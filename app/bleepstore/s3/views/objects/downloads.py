"""Downloads many objects as one tar or ZIP archive, selected by a prefix or by a list of keys.

This is a BleepStore extension. It is requested with `?bleepstore-archive`, a name that cannot collide with a future S3
operation. See specs/archives.md.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from itertools import chain, islice
from typing import TYPE_CHECKING, Final
from urllib.parse import quote

from bleepstore.core import iterate, lookup
from bleepstore.core.buckets.slashes import resolve_all
from bleepstore.core.mode import Effect
from bleepstore.core.objects import versions
from bleepstore.domain.encryption import SSE_C
from bleepstore.domain.errors import AccessDenied, BlobMissing, InvalidArgument, InvalidRequest, NoSuchKey
from bleepstore.domain.names import check_key
from bleepstore.domain.object_records import READ, ObjectRecord
from bleepstore.domain.types import ListQuery, Lookup
from bleepstore.runtime import paced
from bleepstore.runtime.transfer_memory import BUDGET
from bleepstore.s3 import object_log
from bleepstore.s3.access.authorize import after_miss
from bleepstore.s3.access.kms import DECRYPT, require_kms
from bleepstore.s3.access.sources import require_source
from bleepstore.s3.parsing.body import read_all, require_client
from bleepstore.s3.parsing.encryption import key_of
from bleepstore.s3.request import S3Request, S3Response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.routing.subresources import ARCHIVE
from bleepstore.s3.views.common import skips_unreadable
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.core.archives import download as archives
else:
    archives = LazyModule("bleepstore.core.archives.download")

bp = S3Blueprint("downloads")

KEYS_MAX: Final = 10_000
LIST_MAX_BYTES: Final = 4 << 20  # size limit for the JSON list of keys
KEPT_MAX: Final = 1_024  # objects at the start of a list that are looked up only once
KEPT_MAX_BYTES: Final = 4 << 20  # they end with the object that reaches this total
_PAGE: Final = 1_000  # keys per listing page, and between checks that the client is still connected
# One punctuation character of a JSON array, with the whitespace around it.
_PUNCTUATION: Final = re.compile(r"[ \t\n\r]*+(.?)[ \t\n\r]*+", re.DOTALL)
# A short array of strings without escapes is safe for `json.loads`, which is several times faster than `_strings_in`.
_SIMPLE_LIST: Final = re.compile(r'\[(?:"[^"\\]*+",? ?)*+\]')
_SIMPLE_MAX_CHARS: Final = 1 << 16

_UNREADABLE: Final = "unreadable"
_TYPES: Final = {"tar": "application/x-tar", "zip": "application/zip"}
# Errors that make an object unreadable. InvalidRequest means that the request lacks the key for an SSE-C object.
_UNREADABLE_ERRORS: Final = (NoSuchKey, AccessDenied, InvalidRequest)


@bp.get("/<bucket>", subresource=ARCHIVE, action="s3:ListBucket", parameters=("prefix", "start-after", _UNREADABLE))
def download_objects(request: S3Request) -> S3Response:
    lookup.require_indexed(request.bucket)
    finder = _Finder(request, is_list=False)
    return _archive(request, finder.find(_keys_below(request)), finder)


@bp.post("/<bucket>", subresource=ARCHIVE, action="s3:GetObject", effect=Effect.READ, parameters=(_UNREADABLE,))
def download_listed_objects(request: S3Request) -> S3Response:
    keys = _keys_in(read_all(request.payload, LIST_MAX_BYTES))
    if changed := resolve_all(request.store, request.bucket, keys):
        keys = [changed.get(key) or key for key in keys]  # a key that the bucket refuses is missing
    finder = _Finder(request, is_list=True)
    return _archive(request, finder.find(keys) if finder.skips_unreadable else finder.require_all(keys), finder)


class _Finder:
    """Looks up and authorises the objects of one archive. `is_list` is true if the client has named the keys."""

    def __init__(self, request: S3Request, *, is_list: bool) -> None:
        from bleepstore.s3.access.long_requests import Caller  # imported here, because most servers never need it

        self._request = request
        self._caller = Caller(request)
        self._is_list = is_list
        self.skips_unreadable = skips_unreadable(request.query)

    def find(self, keys: Iterable[str], *, with_bytes: bool = True) -> Iterator[archives.Found]:
        """Yield the objects with these keys, except those that the archive omits. Raises: the errors of `_require`."""
        request = self._request
        keys = self._caller.checking(_while_connected(request, keys))
        for key, found in paced(
            lookup.current_versions(request.store, request.bucket.name, keys, with_bytes=with_bytes)
        ):
            try:
                found = after_miss(request, "s3:GetObject", found, key, None)
                if found.version is not None and not found.version.size_bytes:
                    found = _refreshed(request, key, found)
                yield _require(request, key, found)
            except _UNREADABLE_ERRORS as error:
                # An object below a prefix may have been deleted since the server listed it.
                is_gone = not self._is_list and (found.version is None or found.version.is_delete_marker)
                if not (self.skips_unreadable or is_gone):
                    error.fields.setdefault("Key", key)
                    object_log.record(request, request.bucket, READ, [ObjectRecord(key, error=error)])
                    raise

    def require_all(self, keys: Sequence[str]) -> Iterator[archives.Found]:
        """Check now that every object is readable, and return the objects. Raises: the errors of `_require`.

        The first few are kept for the archive. The others are looked up and authorised again when it reaches them.
        """
        kept, size_bytes = [], 0
        for found in self.find(keys[:KEPT_MAX]):
            kept.append(found)
            size_bytes += found.version.size_bytes
            if size_bytes >= KEPT_MAX_BYTES:
                break
        others = keys[len(kept) :]
        for _ in self.find(others, with_bytes=False):
            pass
        return chain(iter(kept), self.find(others))  # unlike the list, its iterator lets go of the objects at its end


def _archive(request: S3Request, objects: Iterable[archives.Found], finder: _Finder) -> S3Response:
    kind = request.query.get(ARCHIVE) or ""
    if kind not in _TYPES:
        raise InvalidArgument.about(ARCHIVE, kind, f"{ARCHIVE} must be tar or zip.")
    writer = archives.Tar() if kind == "tar" else archives.Zip()
    BUDGET.require_room(archives.BASE_BYTES)
    body = archives.write(
        request.store, _recorded(request, objects), lambda key: next(finder.find([key]), None), writer
    )
    name = (request.query.get("prefix") or "").rstrip("/").rpartition("/")[2] or request.bucket.name
    disposition = f"attachment; filename*=UTF-8''{quote(name, safe='')}.{kind}"
    return S3Response(200, [("Content-Type", _TYPES[kind]), ("Content-Disposition", disposition)], body)


def _recorded(request: S3Request, objects: Iterable[archives.Found]) -> Iterable[archives.Found]:
    def record(found: archives.Found) -> archives.Found:
        object_log.record(request, request.bucket, READ, [object_log.of_read(request.bucket, found.version)])
        return found

    return objects if request.store.audit is None else map(record, objects)


def _while_connected(request: S3Request, keys: Iterable[str]) -> Iterator[str]:
    """Yield each of the object keys, and raise an error if the client has disconnected in the meantime.

    A disconnect is normally detected when a write to the client fails. Nothing is written while keys are being checked
    or skipped, so this function tests the connection explicitly.
    """
    for number, key in enumerate(keys):
        if number and number % _PAGE == 0:
            require_client(request.payload)
        yield key


def _refreshed(request: S3Request, key: str, found: Lookup) -> Lookup:
    try:
        lookup.require_fresh(request.store, found.bucket, require_source(request, found, key, None))
    except BlobMissing:
        return lookup.version(request.store, found.bucket.name, key, None, with_bytes=True)
    return found


def _require(request: S3Request, key: str, found: Lookup) -> archives.Found:
    """Check that the caller may read an object. Raises: one of `_UNREADABLE_ERRORS`, as GetObject would."""
    version = require_source(request, found, key, None)
    if version.encryption is None:
        return archives.Found(version)
    require_kms(request, version, DECRYPT)
    # An SSE-C key in the request applies only to SSE-C objects. The data key of any other encrypted object is
    # decrypted later, when the object is read.
    return archives.Found(version, key_of(request, version) if version.encryption.kind == SSE_C else None)


def _keys_below(request: S3Request) -> Iterator[str]:
    prefix, after = request.query.get("prefix") or "", request.query.get("start-after") or ""
    query = ListQuery(request.bucket.name, prefix, after=after, limit=_PAGE, with_owners=False)
    for entry in iterate.entries(partial(versions.list_current, request.store, request.bucket), query):
        yield entry.key


def _keys_in(document: bytes) -> list[str]:
    """Parse the request body as a JSON array of keys. Raises: InvalidRequest, and the errors of `check_key`."""
    try:
        text = document.decode(json.detect_encoding(document), "surrogatepass")
        is_simple = len(text) <= _SIMPLE_MAX_CHARS and _SIMPLE_LIST.fullmatch(text)
        keys: list[str] = json.loads(text) if is_simple else list(islice(paced(_strings_in(text)), KEYS_MAX + 1))
    except ValueError:
        keys = []
    if not 1 <= len(keys) <= KEYS_MAX:
        raise InvalidRequest(f'The body must be a JSON array of 1 to {KEYS_MAX} keys, such as ["a.jpg", "b.jpg"].')
    for key in keys:
        check_key(key)
    return keys


def _strings_in(text: str) -> Iterator[str]:
    """Yield the strings of a JSON array one at a time. Raises: ValueError for any other JSON.

    `json.loads` is not used, because a hostile body could make it build millions of values.
    """
    decoder, at, expected = json.JSONDecoder(), 0, "["
    while (match := _PUNCTUATION.match(text, at)) and match[1] == expected and text.startswith('"', match.end()):
        string, at = decoder.raw_decode(text, match.end())
        yield string
        expected = ","
    if not (match and match[1] == "]" and match.end() == len(text)):
        raise ValueError("not an array of strings")
