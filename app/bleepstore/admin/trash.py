"""Admin API views that set, list and empty the trash of a bucket. `history.py` starts its restores."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import dropwhile
from math import inf
from typing import TYPE_CHECKING, Any, Final

import flask

from bleepstore.admin.call import PAGED, Paging, allowed, call
from bleepstore.admin.fields import Fields
from bleepstore.core.lookup import find_bucket
from bleepstore.core.mode import Effect
from bleepstore.domain import trash as records
from bleepstore.domain.dates import exact_time
from bleepstore.domain.errors import AccessDenied, ConditionalRequestConflict, NoSuchBucket
from bleepstore.domain.identity_errors import ValidationError
from bleepstore.domain.names import check_key, is_version_id
from bleepstore.domain.quotas import LIMIT_MAX
from bleepstore.domain.types import VersionQuery
from bleepstore.metadata.base import attempts_at
from bleepstore.s3.access import denials
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.core.trash import entries, settings, successors
else:
    entries = LazyModule("bleepstore.core.trash.entries")
    settings = LazyModule("bleepstore.core.trash.settings")
    successors = LazyModule("bleepstore.core.trash.successors")

bp = flask.Blueprint("trash", __name__)

SET: Final = "admin:SetTrash"
LIST: Final = "admin:ListTrash"
EMPTY: Final = "admin:EmptyTrash"


@bp.get("/trash")
@allowed(Effect.READ, LIST, SET)
def list_trashes() -> dict[str, Any]:
    paging, metadata = Paging.of(call().query(*PAGED)), call().store.metadata
    names = dropwhile(lambda name: name <= paging.after, settings.names(metadata))
    pairs = (settings.Pair(name, find_bucket(metadata, name), settings.find_trash(metadata, name)) for name in names)
    return paging.page("trashes", filter(_is_visible, pairs), _described, key="bucket")


@bp.get("/buckets/<bucket>/trash")
@allowed(Effect.READ, LIST, SET)
def get_trash(bucket: str) -> dict[str, Any]:
    call().query()
    return _described(_pair(bucket))


@bp.put("/buckets/<bucket>/trash")
@allowed(Effect.WRITE, SET)
def set_trash(bucket: str) -> dict[str, Any]:
    fields = call().fields("keep", "max_bytes")
    for _ in attempts_at("the bucket"):
        with suppress(ConditionalRequestConflict):
            _set(_pair(bucket), fields)
            break
    found = _described(_pair(bucket))
    call().log_options(
        bucket, f"keep={found['keep'] if found['enabled'] else records.OFF}", f"max_bytes={found['max_bytes']}"
    )
    return found


@bp.get("/buckets/<bucket>/trash/entries")
@allowed(Effect.READ, LIST)
def list_trash_entries(bucket: str) -> dict[str, Any]:
    query, pair = call().query(*PAGED, "key", "prefix", "since"), _pair(bucket)
    selection = _selection(query)._replace(since_ms=query.past_ms("since", call().store.now_ms()) or 0)
    _require_listing(pair, selection)
    found = entries.listed(call().store, pair, selection, Paging.of(query).limit)
    return {"entries": [_entry(pair, each) for each in found.entries], "next": _cursor(found)}


@bp.post("/buckets/<bucket>/trash/empty")
@allowed(Effect.WRITE, EMPTY)
def empty_trash(bucket: str) -> dict[str, Any]:
    fields, pair, store = call().fields("key", "prefix", "before", "after", "dry_run"), _pair(bucket), call().store
    before_ms, is_dry_run = fields.past_ms("before", store.now_ms()), bool(fields.flag("dry_run"))
    selection = _selection(fields)._replace(before_ms=inf if before_ms is None else before_ms)
    _require_listing(pair, selection)  # the cursor and the counts reveal keys

    def admit(chosen: Sequence[records.Kept]) -> None:
        if pair.bucket is not None:
            denials.before_emptying_trash(call().permissions.request, pair.bucket, (each.row.key for each in chosen))

    found = entries.empty(store, pair, selection, admit, is_dry_run=is_dry_run)
    before = None if before_ms is None else exact_time(before_ms)
    if found.entries and not is_dry_run:
        chosen = f"{'key' if selection.is_key else 'prefix'}={selection.prefix}"
        call().log_options(bucket, chosen, f"before={before}", f"entries={len(found.entries)}")
    size_bytes = sum(each.row.size_bytes for each in found.entries)
    result = {"entries": len(found.entries), "size_bytes": size_bytes, "before": before, "next": _cursor(found)}
    return result | {"warnings": list(_remainders(pair, selection))}


def _set(pair: settings.Pair, fields: Fields) -> None:
    store, old, text = call().store, pair.setting, fields.text("keep")
    if text is None and old is None:
        raise ValidationError("The trash is off, so the field keep is needed.")
    try:
        keep_s = pair.keep_s if text is None else records.parse_keep(text)
    except ValueError as error:
        raise ValidationError(f"keep: {error}.") from None
    max_bytes = fields.number("max_bytes") if fields.has("max_bytes") or old is None else old.max_bytes
    if (max_bytes or 0) > LIMIT_MAX:
        raise ValidationError(f"max_bytes has to be at most {LIMIT_MAX}.")
    if fields.number("max_bytes") is not None and (keep_s is None or pair.bucket is None):
        raise ValidationError("Only a trash that is on can have a limit on its size.")
    if keep_s is None:
        settings.turn_off(store, pair)
        if pair.bucket is None and pair.trash is not None:
            successors.forget(store, pair.trash)
        return
    if keep_s < (pair.keep_s or 0):
        call().permissions.require(EMPTY)
        if _hides_entries(pair):
            raise AccessDenied(
                f"Only root can shorten the time, because the trash may hold entries of an earlier bucket named "
                f"{pair.name}. They are kept for {records.keep_text(pair.keep_s or 0)}."
            )
        if pair.bucket is not None:
            denials.before_emptying_trash(call().permissions.request, pair.bucket)
    settings.turn_on(store, pair, keep_s, max_bytes)


def _pair(name: str) -> settings.Pair:
    pair = settings.Pair.find(call().store.metadata, name)
    if not _is_visible(pair):
        raise NoSuchBucket(BucketName=name)
    return pair


def _is_visible(pair: settings.Pair) -> bool:
    """The trash of a deleted bucket is root's alone, because the policy that guarded its objects is gone."""
    return pair.bucket is not None or (pair.trash is not None and call().permissions.is_root)


def _require_listing(pair: settings.Pair, selection: entries.Selection) -> None:
    if pair.bucket is not None:
        denials.before_listing_trash(call().permissions.request, pair.bucket, selection.prefix)


def _hides_entries(pair: settings.Pair) -> bool:
    return not call().permissions.is_root and pair.may_have_earlier(call().store.now_ms())


def _remainders(pair: settings.Pair, selection: entries.Selection) -> Iterator[str]:
    """Yield what somebody who erases a key or a prefix must know: where its data may still be."""
    if _hides_entries(pair):
        yield f"The trash may hold entries of an earlier bucket named {pair.name}, which only root can remove."
    query = VersionQuery(pair.name, selection.prefix, limit=1)
    if selection.prefix and pair.bucket is not None and selection.page(call().store.metadata, query).entries:
        where = "key" if selection.is_key else "prefix"
        yield f"The bucket itself still has objects, old versions or delete markers under this {where}."


def _selection(fields: Fields) -> entries.Selection:
    (prefix, is_key), cursor = fields.key_or_prefix(), fields.text("after")
    version_id, _, key = (cursor or "").partition("/")
    if cursor and not (key and is_version_id(version_id)):
        raise ValidationError("after has to be the value of next in the previous response.")
    for each in filter(None, (prefix, key)):
        check_key(each)
    return entries.Selection(
        prefix, after=(key, version_id) if cursor else None, has_earlier=call().permissions.is_root, is_key=is_key
    )


def _cursor(found: entries.Found) -> str | None:
    return None if found.last is None else f"{found.last.version_id}/{found.last.key}"


def _described(pair: settings.Pair) -> dict[str, Any]:
    setting, keep_s = pair.setting, pair.keep_s
    used = None if pair.trash is None else call().store.metadata.bucket_quota(pair.trash)
    return {
        "bucket": pair.name,
        "bucket_exists": pair.bucket is not None,
        "enabled": setting is not None,
        "keep": None if keep_s is None else records.keep_text(keep_s),
        "max_bytes": None if pair.bucket is None else settings.max_bytes_of(pair.bucket),
        "keys": 0 if used is None else used.objects,
        "size_bytes": 0 if used is None else used.size_bytes,
        "stored_in": None if pair.trash is None else pair.trash.name,
    }


def _entry(pair: settings.Pair, kept: records.Kept) -> dict[str, Any]:
    row, entry = kept
    return {
        "key": row.key,
        "size_bytes": row.size_bytes,
        "removed": exact_time(kept.removed_ms),
        "expires": exact_time(kept.removed_ms + (pair.keep_s or 0) * 1_000),
        **{name: getattr(entry, name) or None for name in ("cause", "user", "access_key", "address", "request_id")},
        "version_id": entry.version_id,
        "modified": exact_time(entry.modified_ms),
        "was_current": entry.was_current,
        "delete_marker": entry.is_delete_marker,
        "earlier_bucket": pair.bucket is not None and pair.bucket.created_ms != entry.bucket_created_ms,
        "of_tenant": pair.trash is not None and kept.tenant_id(pair.trash) is not None,
        "id": row.version_id,
    }
