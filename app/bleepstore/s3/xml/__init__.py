"""S3's XML documents. The `read_…` functions parse request bodies, and the others render response bodies.

A submodule is imported when it is first used, as in `xml.results.error(…)`, to keep an idle server small.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Final

from bleepstore.s3.xml.limits import CONFIGURATION_MAX_BYTES as CONFIGURATION_MAX_BYTES

MODULES: Final = ("results", "documents", "read", "listings")  # the submodules that most servers need

if TYPE_CHECKING:
    from bleepstore.s3.xml import (
        access_logs as access_logs,
        annotations as annotations,
        bucket_settings as bucket_settings,
        cors as cors,
        documents as documents,
        encryption as encryption,
        lifecycle as lifecycle,
        listings as listings,
        notifications as notifications,
        object_lock as object_lock,
        public_access as public_access,
        read as read,
        results as results,
        website as website,
    )
else:

    def __getattr__(name: str) -> object:
        module = f"{__name__}.{name}"
        try:
            return import_module(module)
        except ModuleNotFoundError as error:
            if error.name != module:
                raise
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}") from None
