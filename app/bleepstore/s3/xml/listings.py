"""Render listings of buckets, objects (ListObjects and ListObjectsV2), versions, uploads and parts.

The `encode` parameter of these functions is true if the client sent encoding-type=url. Keys, prefixes, delimiters and
key markers are then URL-encoded. Tokens and ids never are.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from functools import cache, lru_cache
from itertools import islice, repeat
from urllib.parse import quote

from bleepstore.domain.dates import iso_date, iso_dates
from bleepstore.domain.types import (
    Bucket,
    Listed,
    ListedVersion,
    ListQuery,
    Page,
    Part,
    Upload,
    UploadQuery,
    Version,
    VersionQuery,
)
from bleepstore.domain.xml_text import (
    Directory,
    boolean,
    checksum_elements,
    document,
    element,
    escape,
    etag_element,
    optional,
    person,
)
from bleepstore.runtime import paced

BUCKETS_PER_BATCH = 1000

_URL_SAFE = re.compile(r"[A-Za-z0-9._~/-]*")

# The bytes that need no URL encoding, for checking many names at once.
_URL_SAFE_BYTES = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._~/-"
# The maximum total size of names escaped in one batch. Longer lists are split, so that other requests can run.
TOGETHER_MAX_BYTES = 128 << 10
_PLAIN_BYTES = bytes(byte for byte in range(0x20, 0x7F) if escape(chr(byte)) == chr(byte))


def list_all_my_buckets_result(
    page: Page[Bucket],
    owner_id: str,
    directory: Directory,
    *,
    prefix: str | None = None,
    next_token: str | None = None,
    pause: Callable[[], None] = lambda: None,
) -> bytes:
    """Render ListBuckets. `pause` is called after every BUCKETS_PER_BATCH buckets, so that other requests can run."""
    rendered = []
    for start in range(0, len(page.entries), BUCKETS_PER_BATCH):
        if start:
            pause()
        rendered += [_bucket(bucket) for bucket in page.entries[start : start + BUCKETS_PER_BATCH]]
    return document(
        "ListAllMyBucketsResult",
        person("Owner", owner_id, directory),
        f"<Buckets>{''.join(rendered)}</Buckets>",
        optional("Prefix", prefix),
        optional("ContinuationToken", next_token),
    )


def _bucket(bucket: Bucket) -> str:
    return (
        f"<Bucket><Name>{bucket.name}</Name><CreationDate>{iso_date(bucket.created_ms)}</CreationDate>"
        f"{optional('BucketRegion', bucket.region)}<BucketArn>arn:aws:s3:::{bucket.name}</BucketArn></Bucket>"
    )


def list_objects_result(
    query: ListQuery,
    page: Page[Listed],
    *,
    marker: str,
    directory: Directory,
    encode: bool,
    owner_id: str | None = None,
    extras: Sequence[str] = (),
) -> bytes:
    """Render the ListObjects response.

    `Marker` is always included. `NextMarker` is included only if the page is truncated and the request has a delimiter.

    The other object listings share the following parameters:

    * `owner_id`: the owner to show for all entries, or None to show each entry's own owner.
    * `extras`: for each entry, rendered elements to append, such as RestoreStatus and UserMetadata.
    """
    more = page.is_truncated and query.delimiter
    return document(
        "ListBucketResult",
        element("Name", query.bucket),
        _key("Prefix", query.prefix, encode),
        _key("Marker", marker, encode),
        _key("NextMarker", page.last, encode) if more else "",
        f"<MaxKeys>{query.limit}</MaxKeys>",
        _group(query.delimiter, encode),
        boolean("IsTruncated", page.is_truncated),
        *_entries("Contents", page.entries, encode, repeat(""), _owners(page.entries, directory, owner_id, extras)),
        *_common_prefixes(page.common_prefixes, encode),
    )


def list_objects_v2_result(
    query: ListQuery,
    page: Page[Listed],
    *,
    continuation_token: str | None,
    start_after: str | None,
    next_token: str | None,
    directory: Directory | None,
    encode: bool,
    owner_id: str | None = None,
    extras: Sequence[str] = (),
) -> bytes:
    """Render the ListObjectsV2 response.

    Owner elements are included only if `directory`, which supplies display names, is given. Pass it if the client sent
    fetch-owner.
    """
    return document(
        "ListBucketResult",
        element("Name", query.bucket),
        _key("Prefix", query.prefix, encode),
        "" if continuation_token is None else element("ContinuationToken", continuation_token),
        optional("NextContinuationToken", next_token),
        "" if start_after is None else _key("StartAfter", start_after, encode),
        f"<KeyCount>{len(page.entries) + len(page.common_prefixes)}</KeyCount>",
        f"<MaxKeys>{query.limit}</MaxKeys>",
        _group(query.delimiter, encode),
        boolean("IsTruncated", page.is_truncated),
        *_entries("Contents", page.entries, encode, repeat(""), _owners(page.entries, directory, owner_id, extras)),
        *_common_prefixes(page.common_prefixes, encode),
    )


def list_versions_result(
    query: VersionQuery,
    page: Page[ListedVersion],
    *,
    version_id_marker: str,
    directory: Directory,
    encode: bool,
    owner_id: str | None = None,
    extras: Sequence[str] = (),
) -> bytes:
    """Render the ListObjectVersions response. Versions and delete markers are interleaved, in listing order."""
    return document(
        "ListVersionsResult",
        element("Name", query.bucket),
        _key("Prefix", query.prefix, encode),
        _key("KeyMarker", query.after, encode),
        element("VersionIdMarker", version_id_marker),
        _key("NextKeyMarker", page.last, encode) if page.is_truncated else "",
        optional("NextVersionIdMarker", page.last_id) if page.is_truncated else "",
        f"<MaxKeys>{query.limit}</MaxKeys>",
        _group(query.delimiter, encode),
        boolean("IsTruncated", page.is_truncated),
        *_versions(page.entries, encode, _owners(page.entries, directory, owner_id, extras)),
        *_common_prefixes(page.common_prefixes, encode),
    )


def list_multipart_uploads_result(
    query: UploadQuery, page: Page[Upload], *, upload_id_marker: str, directory: Directory, encode: bool
) -> bytes:
    """Render the ListMultipartUploads response. As at AWS, the last page has next markers too."""
    owner, initiator = _people("Owner", directory), _people("Initiator", directory)
    next_key = next_id = ""
    if page.is_truncated:
        next_key, next_id = page.last, page.last_id or ""
    elif page.entries:
        next_key, next_id = page.entries[-1].key, page.entries[-1].upload_id
    return document(
        "ListMultipartUploadsResult",
        element("Bucket", query.bucket),
        _key("KeyMarker", query.after, encode),
        element("UploadIdMarker", upload_id_marker),
        _key("NextKeyMarker", next_key, encode),
        element("NextUploadIdMarker", next_id),
        _key("Prefix", query.prefix, encode),
        f"<MaxUploads>{query.limit}</MaxUploads>",
        _group(query.delimiter, encode),
        boolean("IsTruncated", page.is_truncated),
        *(
            f"<Upload>{_key('Key', upload.key, encode)}{element('UploadId', upload.upload_id)}"
            f"{initiator(upload.initiator_id)}{owner(upload.owner_id)}"
            f"{element('StorageClass', upload.attributes.storage_class)}"
            f"<Initiated>{iso_date(upload.created_ms)}</Initiated>{_upload_checksum(upload)}</Upload>"
            for upload in paced(page.entries)
        ),
        *_common_prefixes(page.common_prefixes, encode),
    )


def list_parts_result(
    upload: Upload,
    parts: Sequence[Part],
    *,
    after: int,
    limit: int,
    is_truncated: bool,
    directory: Directory,
    encode: bool,
) -> bytes:
    """Render the ListParts response.

    `parts` is one page of parts: at most `limit` of them, with part numbers greater than `after`.
    """
    return document(
        "ListPartsResult",
        element("Bucket", upload.bucket),
        _key("Key", upload.key, encode),
        element("UploadId", upload.upload_id),
        person("Initiator", upload.initiator_id, directory),
        person("Owner", upload.owner_id, directory),
        element("StorageClass", upload.attributes.storage_class),
        f"<PartNumberMarker>{after}</PartNumberMarker>",
        f"<NextPartNumberMarker>{parts[-1].number if parts else 0}</NextPartNumberMarker>",
        f"<MaxParts>{limit}</MaxParts>",
        "<EncodingType>url</EncodingType>" if encode else "",
        boolean("IsTruncated", is_truncated),
        *(
            f"<Part><PartNumber>{part.number}</PartNumber><LastModified>{iso_date(part.modified_ms)}</LastModified>"
            f"{etag_element(part.etag)}<Size>{part.size_bytes}</Size>"
            f"{checksum_elements(part.checksum, with_type=False)}</Part>"
            for part in parts
        ),
        _upload_checksum(upload),
    )


def _versions(entries: Sequence[ListedVersion], encode: bool, owners: Iterable[str]) -> list[str]:
    owners = list(islice(owners, len(entries)))
    identities = [
        f"<VersionId>{escape(row.version_id)}</VersionId><IsLatest>{'true' if row.is_current else 'false'}</IsLatest>"
        for row in entries
    ]
    rendered = _entries("Version", entries, encode, identities, owners)
    for at, row in enumerate(paced(entries)):
        if row.is_delete_marker:
            rendered[at] = (
                f"<DeleteMarker><Key>{key_text(row.key, encode)}</Key>{identities[at]}"
                f"<LastModified>{iso_date(row.modified_ms)}</LastModified>{owners[at]}</DeleteMarker>"
            )
    return rendered


def _entries(
    name: str, entries: Sequence[Listed], encode: bool, identities: Iterable[str], owners: Iterable[str]
) -> list[str]:
    """Render each listing entry as an XML element called `name`.

    Two parameters supply ready-made XML to append inside each element. Each yields one string per entry, which may be
    empty:

    * `identities`: the VersionId and IsLatest elements.
    * `owners`: the Owner element.
    """
    keys = key_texts([row.key for row in entries], encode)
    dates = iso_dates([row.modified_ms for row in entries])
    return [
        f"<{name}><Key>{key}</Key><LastModified>{date}</LastModified><ETag>&quot;{row.etag}&quot;</ETag>"
        f"{_checksum_kind(row.checksum_algorithm, row.checksum_type)}<Size>{row.size_bytes}</Size>"
        f"<StorageClass>{row.storage_class}</StorageClass>{identity}{owner}</{name}>"
        for key, date, row, identity, owner in zip(keys, dates, entries, identities, owners, strict=False)
    ]


@lru_cache(maxsize=64)
def _checksum_kind(algorithm: str | None, kind: str | None) -> str:
    if algorithm is None:
        return ""
    return f"<ChecksumAlgorithm>{algorithm}</ChecksumAlgorithm><ChecksumType>{kind}</ChecksumType>"


def _upload_checksum(upload: Upload) -> str:
    algorithm, kind = upload.checksum_algorithm, upload.checksum_type
    return optional("ChecksumAlgorithm", algorithm) + optional("ChecksumType", kind)


def _key(name: str, text: str, encode: bool) -> str:
    return f"<{name}>{key_text(text, encode)}</{name}>"


def _group(delimiter: str, encode: bool) -> str:
    shown = _key("Delimiter", delimiter, encode) if delimiter else ""
    return f"{shown}<EncodingType>url</EncodingType>" if encode else shown


def _common_prefixes(prefixes: Sequence[str], encode: bool) -> list[str]:
    return [f"<CommonPrefixes><Prefix>{text}</Prefix></CommonPrefixes>" for text in key_texts(prefixes, encode)]


def _owners(
    entries: Sequence[Listed], directory: Directory | None, owner_id: str | None, extras: Sequence[str] = ()
) -> Iterable[str]:
    """Return each entry's Owner element, followed by its item of `extras`. Without `directory`, omit the owners."""
    if extras:
        return map(str.__add__, _owners(entries, directory, owner_id), extras)
    if directory is None:
        return repeat("")
    if owner_id is not None:
        return repeat(person("Owner", owner_id, directory))
    owner = _people("Owner", directory)
    return [owner(row.owner_id) for row in entries]


def restore_status(row: Listed) -> str:
    """Render the RestoreStatus of a restored object. Only a whole `Version` has one."""
    restored = row.attributes.restored if isinstance(row, Version) else None
    if restored is None:
        return ""
    until = f"<RestoreExpiryDate>{iso_date(restored.until_ms)}</RestoreExpiryDate>" if restored.is_done else ""
    return f"<RestoreStatus>{boolean('IsRestoreInProgress', not restored.is_done)}{until}</RestoreStatus>"


def _people(name: str, directory: Directory) -> Callable[[str], str]:
    """Return a function that renders a user id as an XML element called `name`, such as Owner.

    The function caches its result for each user id.
    """
    return cache(lambda user_id: person(name, user_id, directory))


def key_text(text: str, encode: bool) -> str:
    """Escape a name, or encode it for encoding-type=url: a space becomes "%20", "+" becomes "%2B", and "/" stays."""
    if not encode:
        return escape(text)
    return text if _URL_SAFE.fullmatch(text) else quote(text, safe="/")


def key_texts(texts: Sequence[str], encode: bool) -> Sequence[str]:
    """Escape many object keys for XML, or URL-encode them if `encode` is true.

    This is much faster than calling `key_text` for each key, because all the keys are scanned in one pass.
    """
    # Join the names with NUL. If the result has more NULs than separators, one of the names contains a NUL.
    joined = "\0".join(texts).encode()
    odd = joined.translate(None, _URL_SAFE_BYTES if encode else _PLAIN_BYTES)
    ends = len(texts) - 1
    if len(odd) == ends and odd.count(b"\0") == ends:
        return texts
    if len(joined) > TOGETHER_MAX_BYTES and ends:
        step = len(texts) * TOGETHER_MAX_BYTES // len(joined) or 1
        return [text for at in paced(range(0, len(texts), step)) for text in key_texts(texts[at : at + step], encode)]
    if not encode or odd.count(b"\0") != ends:
        return [key_text(text, encode) for text in texts]
    # Replace "%" first, because the other escape sequences contain it.
    for byte in sorted({*odd} - {0}, key=lambda byte: byte != 0x25):
        joined = joined.replace(bytes((byte,)), b"%%%02X" % byte)
    return joined.decode().split("\0")
