"""Names, at the start of `bleepstore server`, the stored policies that refuse less than they would in MinIO.

Releases before 0.30 stored the policies of MinIO's API unchanged, and did not record which API they came from.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from bleepstore.config import Config
from bleepstore.core.store import Store

NAMED_MAX: Final = 20


def warn_of_unrestricted(config: Config, store: Store, warn: Callable[[str], object]) -> None:
    metadata = store.metadata
    if not (config.is_like_minio and any(metadata.identities(kind, "", 1) for kind in ("policy", "key"))):
        return
    from bleepstore.admin.minio.rewriting import unrestricted

    if names := [f"{each.kind} {each.name}" for each in unrestricted(store.identities())]:
        more = f" and {len(names) - NAMED_MAX} more" if len(names) > NAMED_MAX else ""
        warn(
            f"these policies refuse less than they would in MinIO: {', '.join(names[:NAMED_MAX])}{more}. If they were "
            "written for MinIO, store them again with `mc admin policy create` or `mc admin user svcacct edit`"
        )
