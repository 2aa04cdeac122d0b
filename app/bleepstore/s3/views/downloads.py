"""Many objects in one request: everything below a prefix, or the keys of a list, as one tar or ZIP.

This is not an operation of S3. Its sub-resource has our name, so that it can never be one. Source: specs/archives.md.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator
from itertools import islice
from typing import TYPE_CHECKING, Final
from urllib.parse import quote

from bleepstore.core import lookup
from bleepstore.core.objects import versions
from bleepstore.domain.encryption import SSE_C
from bleepstore.domain.errors import AccessDenied, InvalidArgument, InvalidRequest, NoSuchKey
from bleepstore.domain.names import check_key
from bleepstore.domain.types import ListQuery
from bleepstore.runtime import paced
from bleepstore.s3.access.authorize import look_up_source
from bleepstore.s3.access.kms import DECRYPT, require_kms
from bleepstore.s3.parsing.body import read_all, require_client
from bleepstore.s3.parsing.encryption import key_of
from bleepstore.s3.request import S3Request, S3Response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.routing.subresources import ARCHIVE
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.core.archives import download as archives
else:
    archives = LazyModule("bleepstore.core.archives.download")

bp = S3Blueprint("downloads")

KEYS_MAX: Final = 10_000
LIST_MAX_BYTES: Final = 4 << 20  # of the document that names the keys
_PAGE: Final = 1_000  # keys that are listed at a time, and handled before we look whether the client is still there
_MARK: Final = re.compile(r"[ \t\n\r]*+(.?)[ \t\n\r]*+", re.DOTALL)  # what stands between the strings of an array

_UNREADABLE: Final = "unreadable"
_TYPES: Final = {"tar": "application/x-tar", "zip": "application/zip"}
_REFUSALS: Final = (NoSuchKey, AccessDenied, InvalidRequest)  # the last: the key of an SSE-C object is missing


@bp.get("/<bucket>", subresource=ARCHIVE, action="s3:ListBucket", parameters=("prefix", "start-after", _UNREADABLE))
def download_objects(request: S3Request) -> S3Response:
    return _archive(request, _keys_below(request), is_list=False)


@bp.post("/<bucket>", subresource=ARCHIVE, action="s3:GetObject", parameters=(_UNREADABLE,))
def download_listed_objects(request: S3Request) -> S3Response:
    keys = _keys_in(read_all(request.payload, LIST_MAX_BYTES))
    if not _leaves_out(request):
        for key in paced(_while_wanted(request, keys)):
            _require(request, key)
    return _archive(request, keys, is_list=True)


def _archive(request: S3Request, keys: Iterable[str], *, is_list: bool) -> S3Response:
    kind = request.query.get(ARCHIVE) or ""
    if kind not in _TYPES:
        raise InvalidArgument(f"{ARCHIVE} must be tar or zip.", ArgumentName=ARCHIVE, ArgumentValue=kind)
    leaves_out = _leaves_out(request)

    def find(key: str) -> archives.Found | None:
        try:
            return _require(request, key)
        except NoSuchKey:
            if is_list and not leaves_out:
                raise
            return None  # deleted since it was listed
        except _REFUSALS:
            if leaves_out or not (is_list or _exists(request, key)):
                return None
            raise

    writer = archives.Tar() if kind == "tar" else archives.Zip()
    body = archives.write(request.store, _while_wanted(request, keys), find, writer)
    name = (request.query.get("prefix") or "").rstrip("/").rpartition("/")[2] or request.bucket.name
    disposition = f"attachment; filename*=UTF-8''{quote(name, safe='')}.{kind}"
    return S3Response(200, [("Content-Type", _TYPES[kind]), ("Content-Disposition", disposition)], body)


def _while_wanted(request: S3Request, keys: Iterable[str]) -> Iterator[str]:
    """Yield the keys until the client leaves. Sending would not notice that while keys are checked or left out."""
    for number, key in enumerate(keys):
        if number and number % _PAGE == 0:
            require_client(request.payload)
        yield key


def _require(request: S3Request, key: str) -> archives.Found:
    """Look up an object that the caller may read. Raises: `_REFUSALS`, as GetObject would, with the key."""
    try:
        version = look_up_source(request, request.bucket.name, key, None).version
        if version is None:
            raise NoSuchKey
        if version.encryption is None:
            return archives.Found(version)
        require_kms(request, version, DECRYPT)
        # A customer's key in the request is for the objects that need one. Others are decrypted when they are read.
        return archives.Found(version, key_of(request, version) if version.encryption.kind == SSE_C else None)
    except _REFUSALS as error:
        error.fields.setdefault("Key", key)
        raise


def _exists(request: S3Request, key: str) -> bool:
    """Return whether a key has an object. Callers who may not list the key alone are refused in either case."""
    version = lookup.version(request.store, request.bucket.name, key, None).version
    return version is not None and not version.is_delete_marker


def _leaves_out(request: S3Request) -> bool:
    """Return whether objects are left out that are absent or that the caller may not read. Raises: InvalidArgument."""
    value = request.query.get(_UNREADABLE) or "fail"
    if value not in ("fail", "skip"):
        raise InvalidArgument(f"{_UNREADABLE} must be fail or skip.", ArgumentName=_UNREADABLE, ArgumentValue=value)
    return value == "skip"


def _keys_below(request: S3Request) -> Iterator[str]:
    prefix, after = request.query.get("prefix") or "", request.query.get("start-after") or ""
    while True:
        query = ListQuery(request.bucket.name, prefix, after=after, limit=_PAGE, with_owners=False)
        page = versions.list_current(request.store, query)
        yield from (entry.key for entry in page.entries)
        if not page.is_truncated:
            return
        after = page.last


def _keys_in(document: bytes) -> list[str]:
    """Raises: InvalidRequest, and what `check_key` raises."""
    try:
        text = document.decode(json.detect_encoding(document), "surrogatepass")
        keys = list(islice(paced(_strings_in(text)), KEYS_MAX + 1))
    except ValueError:
        keys = []
    if not 1 <= len(keys) <= KEYS_MAX:
        raise InvalidRequest(f'The body must be a JSON array of 1 to {KEYS_MAX} keys, such as ["a.jpg", "b.jpg"].')
    for key in keys:
        check_key(key)
    return keys


def _strings_in(text: str) -> Iterator[str]:
    """Yield the strings of a JSON array. Raises: ValueError at anything else, of which `json.loads` would build millions."""
    decoder, at, expected = json.JSONDecoder(), 0, "["
    while (mark := _MARK.match(text, at)) and mark[1] == expected and text.startswith('"', mark.end()):
        string, at = decoder.raw_decode(text, mark.end())
        yield string
        expected = ","
    if not (mark and mark[1] == "]" and mark.end() == len(text)):
        raise ValueError("not an array of strings")
