"""S3's XML documents. The `read_…` functions parse request bodies, and the others render response bodies.

Submodules are imported on first use, to keep the memory use of an idle server low.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

from bleepstore.s3.xml.limits import CONFIGURATION_MAX_BYTES

if TYPE_CHECKING:
    from bleepstore.s3.xml.documents import (
        access_control_policy,
        empty_list,
        location_constraint,
        ownership_controls,
        policy_status,
        tagging,
        versioning_configuration,
    )
    from bleepstore.s3.xml.listings import (
        list_all_my_buckets_result,
        list_multipart_uploads_result,
        list_objects_result,
        list_objects_v2_result,
        list_parts_result,
        list_versions_result,
        restore_status,
    )
    from bleepstore.s3.xml.read import (
        COMPLETE_MAX_BYTES,
        DELETE_MAX_BYTES,
        BucketConfiguration,
        CompletePart,
        DeleteItem,
        DeleteRequest,
        read_acl,
        read_complete_multipart_upload,
        read_create_bucket,
        read_delete,
        read_ownership_controls,
        read_restore,
        read_tagging,
        read_versioning,
    )
    from bleepstore.s3.xml.results import (
        Deleted,
        NotDeleted,
        PartsPage,
        complete_multipart_upload_result,
        copy_object_result,
        copy_part_result,
        delete_result,
        error,
        get_object_attributes_response,
        initiate_multipart_upload_result,
        post_response,
    )

MODULES: Final = ("results", "documents", "read", "listings")  # searched in this order, most used first


def __getattr__(name: str) -> Any:
    if name in __all__:
        for module in MODULES:
            found = getattr(import_module(f"{__name__}.{module}"), name, None)
            if found is not None:
                globals()[name] = found
                return found
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


__all__ = [
    "COMPLETE_MAX_BYTES",
    "CONFIGURATION_MAX_BYTES",
    "DELETE_MAX_BYTES",
    "BucketConfiguration",
    "CompletePart",
    "DeleteItem",
    "DeleteRequest",
    "Deleted",
    "NotDeleted",
    "PartsPage",
    "access_control_policy",
    "complete_multipart_upload_result",
    "copy_object_result",
    "copy_part_result",
    "delete_result",
    "empty_list",
    "error",
    "get_object_attributes_response",
    "initiate_multipart_upload_result",
    "list_all_my_buckets_result",
    "list_multipart_uploads_result",
    "list_objects_result",
    "list_objects_v2_result",
    "list_parts_result",
    "list_versions_result",
    "post_response",
    "location_constraint",
    "ownership_controls",
    "read_acl",
    "read_complete_multipart_upload",
    "read_create_bucket",
    "read_delete",
    "read_ownership_controls",
    "read_restore",
    "read_tagging",
    "read_versioning",
    "policy_status",
    "restore_status",
    "tagging",
    "versioning_configuration",
]
