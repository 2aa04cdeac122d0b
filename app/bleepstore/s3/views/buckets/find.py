"""Folder sizes, and the rows that `bleepstore query` reads. Both are BleepStore's own. See specs/find.md."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import TYPE_CHECKING, Final, cast
from urllib.parse import quote, unquote

from bleepstore import runtime
from bleepstore.auth.authz import resource as access
from bleepstore.core import lookup
from bleepstore.core.objects import versions
from bleepstore.core.objects.folder_sizes import FolderSizes, Position, Stage
from bleepstore.domain import find
from bleepstore.domain.config.names import TRASH_OF
from bleepstore.domain.errors import AccessDenied, InvalidArgument
from bleepstore.domain.find import ROWS, TOKEN, USAGE, WITH_VERSIONS
from bleepstore.domain.names import is_version_id
from bleepstore.domain.types import Listed, ListQuery, Page, Upload, Version, VersionQuery
from bleepstore.s3 import listed_metadata
from bleepstore.s3.access.authorize import PolicyContext, may
from bleepstore.s3.access.kms import DECRYPT, require_kms
from bleepstore.s3.request import S3Request, S3Response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.views.common import decode_token, encode_token, limit_parameter, skips_unreadable
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.core.trash import settings as trash
    from bleepstore.jobs.reports import json_rows
    from bleepstore.s3.access import policy_context
else:
    json_rows = LazyModule("bleepstore.jobs.reports.json_rows")
    policy_context = LazyModule("bleepstore.s3.access.policy_context")
    trash = LazyModule("bleepstore.core.trash.settings")

bp = S3Blueprint("find")

# A page of rows ends when it reaches one of these limits.
ROWS_MAX: Final = 10_000
PAGE_MAX_BYTES: Final = 4 << 20
PAGE_MAX_S: Final = 1.0
STEP_ROWS: Final = 250  # decoded on the hub in one step, which delays other requests
LISTED_STEP_ROWS: Final = 1_000

_IN_LISTINGS: Final = frozenset(
    {"bucket", "key", "size", "last_modified_date", "e_tag", "storage_class", "is_multipart", "checksum_algorithm"}
)
_IN_VERSION_LISTINGS: Final = _IN_LISTINGS | {"version_id", "is_latest", "is_delete_marker"}
_READ: Final = "s3:GetObject"
_READ_TAGS: Final = "s3:GetObjectTagging"
_LIST_PARTS: Final = "s3:ListMultipartUploadParts"
# The actions that a column needs on each object. A listing shows the other columns.
_NEEDS: Final = {
    **dict.fromkeys(
        ("version_id", "content_type", "encryption_status", "replication_status", "user_metadata"), (_READ,)
    ),
    "object_tags": (_READ_TAGS,),
    **dict.fromkeys(("object_lock_mode", "object_lock_retain_until_date"), (_READ, "s3:GetObjectRetention")),
    "object_lock_legal_hold_status": (_READ, "s3:GetObjectLegalHold"),
}


@bp.get("/<bucket>", subresource=USAGE, action="s3:ListBucket", parameters=("prefix", "depth", TOKEN))
def get_folder_sizes(request: S3Request) -> S3Response:
    lookup.require_indexed(request.bucket)
    query = request.query
    sizes = FolderSizes(
        store=request.store,
        bucket=request.bucket,
        prefix=query.get("prefix") or "",
        depth=limit_parameter(query, "depth", find.DEPTH_MAX, largest=find.DEPTH_MAX) if query.get("depth") else 1,
        sees_versions=may(request, "s3:ListBucketVersions"),
        sees_uploads=may(request, "s3:ListBucketMultipartUploads"),
        sees_parts=partial(_may_list_parts, request),
    )
    folders, following = sizes.page(_position(request, USAGE))
    listed = [{"folder": name, **dict(zip(find.COUNTS, folders[name], strict=True))} for name in sorted(folders)]
    headers = [("Content-Type", find.USAGE_TYPE), *_next_header(USAGE, following), *_trash_header(request)]
    return S3Response(200, headers, json.dumps({"folders": listed}, separators=(",", ":")).encode())


@bp.get(
    "/<bucket>",
    subresource=ROWS,
    action="s3:ListBucketVersions",
    listing=(WITH_VERSIONS, "s3:ListBucket"),
    parameters=("prefix", "columns", "unreadable", WITH_VERSIONS, TOKEN),
)
def list_rows(request: S3Request) -> S3Response:
    lookup.require_indexed(request.bucket)
    columns = _columns(request)
    is_shown, encoder = _row_check(request, columns), json_rows.JsonRows(request.store, request.bucket, columns)
    lines: list[str] = []
    skipped, size_bytes, until_s = 0, 0, request.store.monotonic() + PAGE_MAX_S
    for page in _steps(request, _position(request, ROWS), columns):
        shown = page.entries if is_shown is None else list(filter(is_shown, runtime.paced(page.entries)))
        skipped += len(page.entries) - len(shown)
        following = Position(after=page.last, after_id=page.last_id) if page.is_truncated else None
        lines += (new := encoder.lines(shown))
        size_bytes += sum(map(len, new))
        if len(lines) + skipped >= ROWS_MAX or size_bytes >= PAGE_MAX_BYTES or request.store.monotonic() >= until_s:
            break
    headers = [("Content-Type", find.ROWS_TYPE), (find.SKIPPED_HEADER, str(skipped)), *_next_header(ROWS, following)]
    return S3Response(200, headers, "".join(lines).encode())


def _trash_header(request: S3Request) -> list[tuple[str, str]]:
    """Return the size of the bucket's whole trash, on the first page and for a caller who may know it."""
    metadata = request.store.metadata
    if request.query.get(TOKEN) or not metadata.configured(TRASH_OF, "", 1):
        return []
    found = trash.find_trash(metadata, request.bucket.name)
    if found is None or not policy_context.may_administer(request, "admin:ListTrash"):
        return []
    return [(find.TRASH_HEADER, str(metadata.bucket_quota(found).size_bytes))]


def _may_list_parts(request: S3Request, upload: Upload) -> bool:
    """Return whether the caller could call ListParts, whoever began the upload."""
    if not request.enforces_access:
        return True
    try:
        require_kms(request, upload, DECRYPT)
    except AccessDenied:
        return False
    principal, bucket = request.principal, request.bucket
    return may(request, _LIST_PARTS, upload.key) and (
        access.owns(principal, bucket)
        or access.allows(principal, _LIST_PARTS, bucket, upload.key, PolicyContext(request))
    )


def _columns(request: S3Request) -> list[str]:
    if not (text := request.query.get("columns")):
        return [name for name in find.COLUMNS if name in _listed_columns(request)]
    columns = list(dict.fromkeys(text.split(",")))
    if unknown := [name for name in columns if name not in find.COLUMNS]:
        raise InvalidArgument.about("columns", unknown[0], f"The columns are {', '.join(find.COLUMNS)}.")
    return columns


def _listed_columns(request: S3Request) -> frozenset[str]:
    return _IN_VERSION_LISTINGS if WITH_VERSIONS in request.query else _IN_LISTINGS


def _row_check(request: S3Request, columns: Sequence[str]) -> Callable[[Version], bool] | None:
    """Return a function that tells whether to show a row, or None if a listing would show all these columns.

    Unless the request skips unreadable rows, the function raises AccessDenied instead of returning False. A row with
    gaps is never shown, because a query would take a withheld tag for a missing one.
    """
    skips, lists_versions = skips_unreadable(request.query), WITH_VERSIONS in request.query
    checked = [name for name in columns if name not in _listed_columns(request)]
    needs = {action: name for name in checked for action in _NEEDS.get(name, ())}
    may_read = listed_metadata.reader_check(request, lists_versions=lists_versions)

    def is_shown(version: Version) -> bool:
        for action, column in () if version.is_delete_marker else needs.items():
            # HeadObject reports the number of tags, so it also tells that there are none.
            if may_read(action, version) or (action == _READ_TAGS and not version.tags and may_read(_READ, version)):
                continue
            if skips:
                return False
            needed = listed_metadata.action_for(action, version)
            raise AccessDenied(f"The column {column} needs {needed} for each object.", Key=version.key)
        return True

    return is_shown if needs and request.enforces_access else None


def _steps(request: S3Request, start: Position, columns: Sequence[str]) -> Iterator[Page[Version]]:
    """Yield short pages. If a listing shows all the columns, they have only its fields, which are far cheaper."""
    store, bucket, prefix = request.store, request.bucket, request.query.get("prefix") or ""
    lists_versions = WITH_VERSIONS in request.query
    whole = not _listed_columns(request).issuperset(columns)
    limit = STEP_ROWS if whole else LISTED_STEP_ROWS
    after, after_id = start.after, start.after_id
    while True:
        page: Page[Listed]
        if lists_versions:
            query = VersionQuery(bucket.name, prefix, "", after, after_id, limit=limit, bucket_id=bucket.id)
            page = versions.list_versions(store, bucket, query, whole=whole)
        else:
            current = ListQuery(bucket.name, prefix, after=after, limit=limit, with_owners=False, bucket_id=bucket.id)
            page = versions.list_current(store, bucket, current, whole=whole)
        yield cast("Page[Version]", page)
        if not page.is_truncated:
            return
        after, after_id = page.last, page.last_id
        runtime.yield_now()


def _next_header(kind: str, position: Position | None) -> list[tuple[str, str]]:
    if position is None:
        return []
    stage, after, after_id = position
    return [(find.NEXT_HEADER, encode_token(kind, f"{stage}:{quote(after_id or '', safe='')}:{after}"))]


def _position(request: S3Request, kind: str) -> Position:
    """Return where a page starts. A token grants nothing, so it may be forged. Raises: InvalidArgument."""
    token = request.query.get(TOKEN)
    if not token:
        return Position()
    match decode_token(kind, token).split(":", 2):
        case [stage, id_, after] if stage in Stage and (stage == Stage.UPLOADS or not id_ or is_version_id(id_)):
            return Position(Stage(stage), after, unquote(id_) or None)
    raise InvalidArgument.about(TOKEN, token, "The continuation token provided is incorrect")
