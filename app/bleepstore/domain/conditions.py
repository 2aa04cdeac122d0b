"""Conditional requests: the If-… headers of reads, copies, writes and deletes.

The functions here take a callable, `get`, that returns a header's value by its lower-case name, or None.

Dates are compared in whole seconds. If a date cannot be parsed, a read ignores it, as at AWS. A write or delete is
rejected instead, because ignoring the condition could destroy data.

Source: RFC 9110, section 13; "Conditional requests", AWS S3 user guide.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from bleepstore.domain.dates import http_date, parse_date
from bleepstore.domain.errors import InvalidArgument, NoSuchKey, NotModified, PreconditionFailed
from bleepstore.domain.types import Condition, Version

GetHeader = Callable[[str], str | None]

ANY = ("*",)
_SIZE_DIGITS_MAX = 18


def parse_etags(header: str) -> tuple[str, ...]:
    """Return the unquoted ETags in a header, or ("*",) for the wildcard.

    A weak ETag keeps its W/ prefix, so it never equals a stored ETag. An empty header yields one empty ETag, which
    matches no object.
    """
    if header.strip() == "*":
        return ANY
    return tuple(_unquoted(item) for item in header.split(","))


def evaluate_read(get: GetHeader, etag: str, modified_ms: int) -> None:
    """Check the conditional headers of a read.

    If-Match is checked first, or If-Unmodified-Since in its absence. If-None-Match is checked next, or
    If-Modified-Since in its absence. Raises: PreconditionFailed, or NotModified with ETag and Last-Modified headers.
    """
    failed = _failed_match(get, "", etag, modified_ms)
    if failed:
        raise PreconditionFailed(Condition=failed)
    if _failed_none_match(get, "", etag, modified_ms):
        raise NotModified(headers=(("ETag", f'"{etag}"'), ("Last-Modified", http_date(modified_ms))))


def range_holds(if_range: str | None, etag: str, modified_ms: int) -> bool:
    """Return whether a Range header should be honoured: true if If-Range is absent or matches the object.

    If the result is false, the whole object is sent. A weak ETag or a date that cannot be parsed never matches (RFC
    9110, section 13.1.5).
    """
    if if_range is None:
        return True
    value = if_range.strip()
    if value[:1] == '"':
        return value == f'"{etag}"'
    return parse_date(value) == modified_ms // 1000


def evaluate_copy_source(get: GetHeader, etag: str, modified_ms: int) -> None:
    """Check the x-amz-copy-source-if-* headers against the source. Raises: PreconditionFailed if any of them fails."""
    prefix = "x-amz-copy-source-"
    failed = _failed_match(get, prefix, etag, modified_ms) or _failed_none_match(get, prefix, etag, modified_ms)
    if failed:
        raise PreconditionFailed(Condition=failed)


def check_condition(condition: Condition | None, head: Version | None) -> None:
    """Check a request's condition against the key's newest version.

    Raises: PreconditionFailed; NoSuchKey if the condition requires an object and the key has no current one.
    """
    if condition is None:
        return
    if head is None or head.is_delete_marker:
        if condition.needs_object:
            raise NoSuchKey
    elif not condition.holds_for(head):
        raise PreconditionFailed


def write_condition(get: GetHeader) -> Condition | None:
    """Parse the conditional headers of a PutObject, CompleteMultipartUpload or CopyObject request.

    The condition applies to the current object at the destination key. It combines If-None-Match, If-Match and
    If-Unmodified-Since, but If-Unmodified-Since is ignored if If-Match is present. If-Modified-Since is always ignored,
    because it applies only to reads (RFC 9110, section 13.1.3).

    Raises: InvalidArgument for a malformed value, so that the client does not assume that its condition was checked.
    """
    return _condition(get, "")


def rename_conditions(get: GetHeader) -> tuple[Condition | None, Condition | None]:
    """Parse the conditional headers of a RenameObject request into (source condition, destination condition).

    The source and the destination each have their own set of headers. Unlike other writes, a rename supports
    If-Modified-Since, but ignores it if the same set includes If-None-Match.

    Raises: InvalidArgument.
    """
    source, target = (_with_modified_since(get, prefix) for prefix in ("x-amz-rename-source-", ""))
    return source, target


def _with_modified_since(get: GetHeader, prefix: str) -> Condition | None:
    condition, since = _condition(get, prefix), get(prefix + "if-modified-since")
    if since is None or get(prefix + "if-none-match") is not None:
        return condition
    return replace(
        condition or Condition(), if_modified_since_s=_date(_header_name(prefix, "If-Modified-Since"), since)
    )


def _condition(get: GetHeader, prefix: str) -> Condition | None:
    none_match, match = get(prefix + "if-none-match"), get(prefix + "if-match")
    unmodified = get(prefix + "if-unmodified-since")
    if none_match is None and match is None and unmodified is None:
        return None
    # If-None-Match uses weak comparison, so W/"x" matches the object whose ETag is "x".
    unwanted = () if none_match is None else tuple(tag.removeprefix("W/") for tag in parse_etags(none_match))
    if "" in unwanted:
        name = _header_name(prefix, "If-None-Match")
        raise InvalidArgument.about(name, none_match or "", "The header names no ETag.")
    since_s = None if unmodified is None else _date(_header_name(prefix, "If-Unmodified-Since"), unmodified)
    return Condition(
        if_none_match_any=unwanted == ANY,
        if_none_match=() if unwanted == ANY else unwanted,
        if_match=None if match is None else parse_etags(match),
        if_unmodified_since_s=since_s if match is None else None,
    )


def delete_condition(get: GetHeader) -> Condition | None:
    """Parse the conditional headers of a DeleteObject request.

    A delete supports the same conditions as a write (`write_condition`), and can also require a specific object size
    and modification time. Raises: InvalidArgument for a malformed value.
    """
    condition = write_condition(get)
    size, modified = get("x-amz-if-match-size"), get("x-amz-if-match-last-modified-time")
    if size is None and modified is None:
        return condition
    return replace(
        condition or Condition(),
        if_match_size_bytes=None if size is None else _size(size),
        if_match_modified_s=None if modified is None else _date("x-amz-if-match-last-modified-time", modified),
    )


def _failed_match(get: GetHeader, prefix: str, etag: str, modified_ms: int) -> str:
    """Check If-Match or If-Unmodified-Since. Return the name of the header that fails, or "" if none does."""
    match = get(prefix + "if-match")
    if match is not None:
        tags = parse_etags(match)
        return "" if tags == ANY or etag in tags else _header_name(prefix, "If-Match")
    unmodified = get(prefix + "if-unmodified-since")
    since_s = None if unmodified is None else parse_date(unmodified)
    if since_s is not None and modified_ms // 1000 > since_s:
        return _header_name(prefix, "If-Unmodified-Since")
    return ""


def _failed_none_match(get: GetHeader, prefix: str, etag: str, modified_ms: int) -> str:
    """Evaluate the If-None-Match header or, if that header is absent, If-Modified-Since.

    Return the header's name if its condition fails, and otherwise "".
    """
    none_match = get(prefix + "if-none-match")
    if none_match is not None:
        # Compare weakly: a client may have received this object with a weak ETag, for example from a compressing proxy.
        tags = parse_etags(none_match)
        return _header_name(prefix, "If-None-Match") if tags == ANY or etag in tags or f"W/{etag}" in tags else ""
    modified = get(prefix + "if-modified-since")
    since_s = None if modified is None else parse_date(modified)
    if since_s is not None and modified_ms // 1000 <= since_s:
        return _header_name(prefix, "If-Modified-Since")
    return ""


def _header_name(prefix: str, name: str) -> str:
    return prefix + name.lower() if prefix else name


def _unquoted(item: str) -> str:
    item = item.strip()
    weak = "W/" if item.startswith("W/") else ""
    item = item.removeprefix("W/")
    if len(item) >= 2 and item[0] == item[-1] == '"':
        # A quoted "*" is not the wildcard. It is an ETag that matches no object.
        item = item if item == '"*"' else item[1:-1]
    return weak + item


def _size(text: str) -> int:
    if text.isascii() and text.isdigit() and len(text) <= _SIZE_DIGITS_MAX:
        return int(text)
    raise InvalidArgument.about("x-amz-if-match-size", text, "The size to compare with is not a number.")


def _date(name: str, text: str) -> int:
    moment_s = parse_date(text)
    if moment_s is None:
        raise InvalidArgument.about(name, text, "The date to compare with is not a date.")
    return moment_s
