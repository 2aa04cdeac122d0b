"""The admin API view that brings back a dropped Iceberg table, and what the status says of tables."""

from __future__ import annotations

from contextlib import closing, suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

import flask

from bleepstore.admin.call import allowed, call
from bleepstore.admin.history import RESTORE, REWIND
from bleepstore.auth.authz.resource import may_list
from bleepstore.core import iterate
from bleepstore.core.lifecycle.rules import configuration
from bleepstore.core.lifecycle.spared import has_catalog
from bleepstore.core.mode import Effect
from bleepstore.domain.config.lifecycle import DOCUMENT
from bleepstore.domain.dates import exact_time
from bleepstore.domain.errors import InternalError, NoSuchBucket, NoSuchLifecycleConfiguration
from bleepstore.domain.identity_errors import ValidationError
from bleepstore.domain.types import Bucket, Lookup
from bleepstore.runtime import paced
from bleepstore.s3.access.authorize import PolicyContext
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.iceberg import expiry, locations, memory, names, objects, undrop
else:
    expiry = LazyModule("bleepstore.iceberg.expiry")
    locations = LazyModule("bleepstore.iceberg.locations")
    memory = LazyModule("bleepstore.iceberg.memory")
    names = LazyModule("bleepstore.iceberg.names")
    objects = LazyModule("bleepstore.iceberg.objects")
    undrop = LazyModule("bleepstore.iceberg.undrop")

bp = flask.Blueprint("tables", __name__)


@bp.post("/buckets/<bucket>/tables/undrop")
@allowed(Effect.WRITE, RESTORE, REWIND)
def undrop_table(bucket: str) -> dict[str, Any]:
    """Nothing is written while files are missing. The caller starts the job in `first`, and then asks again."""
    fields = call().fields("namespace", "name", "from", "dry_run")
    name, chosen = names.Name(fields.texts("namespace"), fields.need("name")), fields.text("from")
    if not name.namespace:
        raise ValidationError("The field namespace needs at least one name.")
    with closing(memory.Memory()) as held:
        as_caller = objects.Objects(call().permissions.request, bucket, held)
        found = undrop.find(as_caller, name, chosen)
        pointer, losses = found.pointer, undrop.losses(as_caller, found)
        if losses and chosen is None and not locations.managed_folder(name, pointer):
            raise ValidationError(
                f"The catalogue has not chosen the location of {name}, so other data may be there. To put everything "
                f"in {pointer.location} back as it was before the drop, give that location."
            )
        is_done = not (losses or fields.flag("dry_run"))
        warnings = undrop.publish(as_caller, name, found) if is_done else []
    if is_done:
        call().log_options(bucket, f"table={name}", f"file={pointer.file}")
    return {
        "undropped": is_done,
        "source": found.source,
        "location": pointer.location,
        "metadata_location": pointer.file,
        "dropped": None if found.dropped_ms is None else exact_time(found.dropped_ms),
        "first": _job(losses[0], undrop.prefix_of(found), found.dropped_ms or 0) if losses else None,
        "warnings": warnings,
    }


def _job(source: str, prefix: str, dropped_ms: int) -> dict[str, Any]:
    if source == "trash":
        return {"path": "trash/restore", "body": {"prefix": prefix, "since": exact_time(dropped_ms)}}
    return {"path": "rewind", "body": {"prefix": prefix, "time": exact_time(dropped_ms - 1)}}


def under_rules() -> list[str]:
    """Describe every table that a lifecycle rule reaches. Only those that the caller may list are named."""
    store, sentences, hides = call().store, list[str](), False
    for name in paced(iterate.names(partial(store.metadata.configured, DOCUMENT), iterate.PAGE_ROWS)):
        with suppress(NoSuchBucket, NoSuchLifecycleConfiguration, InternalError):  # such rules expire nothing
            if has_catalog(store, name):
                bucket = store.metadata.bucket(name)
                found = list(expiry.reached(store, configuration(bucket), locations.listed(store, name)))
                shown = [each for each in paced(found) if _may_list(bucket, each.table.row.key)]
                sentences += (f"Bucket {name}: {each}" for each in expiry.described(shown))
                hides = hides or len(shown) < len(found)
    return sentences + ["A lifecycle rule reaches tables that you may not list."] * hides


def _may_list(bucket: Bucket, key: str) -> bool:
    request = replace(call().permissions.request, looked_up=Lookup(bucket, None))
    return call().permissions.is_root or may_list(request.principal, bucket, key, PolicyContext(request))
