"""What the admin API knows of Iceberg tables."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from bleepstore.admin.call import call
from bleepstore.auth.authz.resource import may_list
from bleepstore.core import iterate
from bleepstore.core.lifecycle.rules import configuration
from bleepstore.core.lifecycle.spared import has_catalog
from bleepstore.domain.config.lifecycle import DOCUMENT
from bleepstore.domain.errors import InternalError, NoSuchBucket, NoSuchLifecycleConfiguration
from bleepstore.domain.types import Bucket, Lookup
from bleepstore.runtime import paced
from bleepstore.s3.access.authorize import PolicyContext
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.iceberg import expiry, locations
else:
    expiry = LazyModule("bleepstore.iceberg.expiry")
    locations = LazyModule("bleepstore.iceberg.locations")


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
