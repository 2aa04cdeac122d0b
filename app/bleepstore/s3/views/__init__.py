"""Views for the S3 operations, with one blueprint per resource. A resource's module is imported when it is needed."""

from __future__ import annotations

from importlib import import_module
from typing import Final

from bleepstore.domain.find import ROWS, USAGE
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.routing.rule import COPY_SOURCE, Rule
from bleepstore.s3.routing.subresources import ARCHIVE, EVENTS, OF_MINIO

# Each module, with the selectors of its routes (`Rule.selector`).
RESOURCES: Final = {
    "service": ("",),
    "buckets.access_logs": ("logging",),
    "buckets.acl": ("acl",),
    "buckets.bucket": ("", "location"),
    "buckets.cors": ("cors",),
    "buckets.encryption": ("encryption",),
    "buckets.find": (ROWS, USAGE),
    "buckets.lifecycle": ("lifecycle",),
    "buckets.listing": ("", "versions"),
    "buckets.notifications": ("notification", EVENTS),
    "buckets.ownership": ("ownershipControls",),
    "buckets.policy": ("policy", "policyStatus"),
    "buckets.public_access": ("publicAccessBlock",),
    "buckets.replication": ("replication", *OF_MINIO),
    "buckets.reports": ("analytics", "inventory", "metrics"),
    "buckets.settings": ("abac", "accelerate", "requestPayment"),
    "buckets.tagging": ("tagging",),
    "buckets.unconfigured": (
        "default-storage-class", "encryption", "intelligent-tiering", "metadataAnnotationTable",
        "metadataConfiguration", "metadataInventoryTable", "metadataJournalTable", "metadataTable", "torrent",
    ),
    "buckets.versioning": ("versioning",),
    "buckets.website": ("website",),
    "objects.acl": ("acl",),
    "objects.attributes": ("attributes",),
    "objects.copy": (COPY_SOURCE,),
    "objects.delete_objects": ("delete",),
    "objects.downloads": (ARCHIVE,),
    "objects.lock": ("legal-hold", "object-lock", "retention"),
    "objects.multipart": ("uploadId", "uploads"),
    "objects.object": ("",),
    "objects.object_annotations": ("annotation",),
    "objects.post_object": ("",),
    "objects.rename": ("renameObject",),
    "objects.restore": ("restore",),
    "objects.select": ("select",),
    "objects.tagging": ("tagging",),
}  # fmt: skip


def rules_for(selector: str) -> list[Rule]:
    """Return the rules with this selector, and import only the modules that have them."""
    found = (_blueprint(module) for module, names in RESOURCES.items() if selector in names)
    return [rule for blueprint in found for rule in blueprint.rules if rule.selector == selector]


def replica_rules() -> list[Rule]:
    """Return the rules that take precedence in requests from another server's replication."""
    return _blueprint("objects.replicas").rules


def all_rules() -> list[Rule]:
    return [rule for blueprint in blueprints() for rule in blueprint.rules]


def blueprints() -> list[S3Blueprint]:
    return [_blueprint(module) for module in RESOURCES]


def _blueprint(module: str) -> S3Blueprint:
    blueprint: S3Blueprint = import_module(f"{__name__}.{module}").bp
    return blueprint
