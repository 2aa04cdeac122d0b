"""PutObject with server-side tar extraction: each file in the archive becomes an object. See specs/archives.md."""

from __future__ import annotations

from dataclasses import replace
from functools import cache, partial
from mimetypes import MimeTypes
from typing import Final

from bleepstore.core.archives.extract import Archive
from bleepstore.core.archives.tar_reader import TarEntry
from bleepstore.core.objects.write import NewObject
from bleepstore.domain import conditions, slashes
from bleepstore.domain.errors import InvalidRequest, InvalidURI, S3Error, S3NotImplemented
from bleepstore.domain.names import as_folder, check_key, shown
from bleepstore.domain.types import Condition
from bleepstore.s3.access.authorize import authorise, policies_apply
from bleepstore.s3.access.kms import require_kms_for_new
from bleepstore.s3.access.long_requests import Caller
from bleepstore.s3.parsing.body import require_client
from bleepstore.s3.parsing.encryption import new_object_encryption_headers
from bleepstore.s3.parsing.headers import DEFAULT_CONTENT_TYPE, UNPACK, is_true
from bleepstore.s3.request import Headers, S3Request, S3Response
from bleepstore.s3.views.objects.writing import new_object

_MINIO: Final = "x-amz-meta-minio-snowball-"
PREFIX, IGNORE_DIRECTORIES, IGNORE_ERRORS = f"{_MINIO}prefix", f"{_MINIO}ignore-dirs", f"{_MINIO}ignore-errors"
STORED, LEFT_OUT = "x-bleepstore-objects-stored", "x-bleepstore-files-left-out"

# Headers that apply to the archive itself and are not passed on to the extracted objects.
_ARCHIVE_HEADERS: Final = frozenset(
    {UNPACK, PREFIX, IGNORE_DIRECTORIES, IGNORE_ERRORS, "content-type", "content-encoding"}
)


def unpack(request: S3Request) -> S3Response:
    condition = _condition(request)
    ignores_errors = is_true(request.headers, IGNORE_ERRORS)
    common = replace(request, headers=Headers(item for item in request.headers if item[0] not in _ARCHIVE_HEADERS))
    mapper = _ObjectMapper(common, _prefix(request), ignores_directories=is_true(request.headers, IGNORE_DIRECTORIES))
    caller = Caller(request)
    archive = Archive(request.store, mapper.template, request.payload, partial(require_client, request.payload))
    try:
        archive.check(mapper.object_for, ignores_errors=ignores_errors)
        caller.check()  # the client may have taken hours to send the archive
        unpacked = archive.unpack(mapper.object_for, condition, ignores_errors=ignores_errors)
    finally:
        archive.close()
    request.object_bytes = unpacked.size_bytes
    headers = [
        ("ETag", f'"{unpacked.etag}"'),
        (STORED, str(unpacked.objects)),
        (LEFT_OUT, str(unpacked.left_out)),
        *new_object_encryption_headers(request, mapper.template),
    ]
    return S3Response(200, headers)


class _ObjectMapper:
    """Maps each file in an archive to a new object. `template` has the properties that all the objects share."""

    def __init__(self, request: S3Request, prefix: str, *, ignores_directories: bool) -> None:
        self._request = request
        self._prefix = prefix
        self._ignores_directories = ignores_directories
        self.template = new_object(request)
        # Only a policy can give different permissions to different object keys. If no policy applies, a caller who may
        # write the archive's key may write any key.
        self._authorises_each_key = policies_apply(request)

    def object_for(self, file: TarEntry) -> NewObject | None:
        """Return the object to create for an archive entry, or None for a directory that is skipped.

        Raises: AccessDenied, and the errors of `_check_file` and `check_key`.
        """
        if file.is_directory and self._ignores_directories:
            return None
        name = file.name.removeprefix("./").lstrip("/")
        if file.is_directory:
            name = name.rstrip("/")
            if name in ("", "."):
                return None  # the archive's root directory
            name += "/"
        key = self._prefix + name
        if slashes.affects(self._request.bucket, key):  # MinIO merges the slashes in an archive's names
            key = slashes.cleaned(key)
        try:
            _check_file(file, name)
            check_key(key)
            if self._authorises_each_key:
                authorise(replace(self._request, target=self._request.target._replace(key=key)))
                require_kms_for_new(self._request, self.template.data_key and self.template.data_key.encryption, key)
        except S3Error as error:
            error.fields.setdefault("Key", shown(key))
            raise
        attributes = self.template.attributes
        headers = tuple(item for item in attributes.headers if item[0] != "Content-Type")
        headers = (("Content-Type", _content_type(name)), *headers)
        return self.template._replace(key=key, attributes=attributes._replace(headers=headers))


def _check_file(file: TarEntry, name: str) -> None:
    """Check that an archive entry can become an object. Raises: InvalidRequest, InvalidURI.

    If the entry's file type or the encoding of its name is the problem, the error explains how to repack the archive.
    """
    if not (file.is_directory or file.is_regular or file.same_as is not None):
        raise InvalidRequest(
            f"{shown(name)} in the archive is a symbolic link, a device or a sparse file, "
            "which cannot become an object. "
            f"Pack with tar --dereference and without --sparse, or leave such files out with {IGNORE_ERRORS}: true."
        )
    if not name:
        raise InvalidRequest("The archive has a file without a name.")
    try:
        name.encode()
    except UnicodeEncodeError:
        raise InvalidURI(
            f"The name {shown(name)} in the archive is not UTF-8, as every key must be. "
            "Rename the file or, on Windows, pack with tar --format pax, which writes names in UTF-8."
        ) from None


def _condition(request: S3Request) -> Condition | None:
    """Return the write condition for every extracted object. Only `If-None-Match: *` is supported."""
    condition = conditions.write_condition(request.headers.get)
    if condition is not None and condition != Condition(if_none_match_any=True):
        raise S3NotImplemented("Only the condition If-None-Match: * is supported when extracting an archive.")
    return condition


def _prefix(request: S3Request) -> str:
    """Return the key prefix for extracted objects.

    The prefix comes from the request header `x-amz-meta-minio-snowball-prefix`. The default is the archive's own key,
    up to and including its last slash.
    """
    value = request.headers.get(PREFIX)
    if value is None:
        return request.key[: request.key.rfind("/") + 1]
    try:
        prefix = value.encode("latin-1").decode().lstrip("/")
    except UnicodeError:
        raise InvalidRequest(f"{PREFIX} is not valid UTF-8.") from None
    return as_folder(prefix)


def _content_type(name: str) -> str:
    kind, encoding = _types().guess_type(name)
    return DEFAULT_CONTENT_TYPE if kind is None or encoding is not None else kind


@cache
def _types() -> MimeTypes:
    """Return Python's built-in table of MIME types.

    The host's mime.types files are ignored, so that every server assigns the same content type to a file.
    """
    return MimeTypes()
