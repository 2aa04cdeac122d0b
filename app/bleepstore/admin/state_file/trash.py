"""A bucket's key `trash`. Only root may apply buckets, and root may also shorten a trash."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final

from bleepstore.admin.state_file.sections import Field, Omitted
from bleepstore.admin.state_file.workspace import Workspace
from bleepstore.config.kinds import Size
from bleepstore.config.state_file.schema import Entry
from bleepstore.domain.config.names import TRASH as SETTING
from bleepstore.domain.errors import ConditionalRequestConflict, S3Error
from bleepstore.domain.quotas import LIMIT_MAX
from bleepstore.metadata.base import attempts_at
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.core.trash import settings
    from bleepstore.domain import trash as records
else:
    records = LazyModule("bleepstore.domain.trash")
    settings = LazyModule("bleepstore.core.trash.settings")

type Value = Entry | str | bool | None


def weakens(space: Workspace, name: str, value: Value) -> bool:
    """Return whether a value turns a trash off, or shortens its time. The rehearsal reports wrong values."""
    with suppress(ValueError, S3Error):
        keep_s = _keep_s(value)
        return keep_s is None or keep_s < (settings.Pair.find(space.store.metadata, name).keep_s or 0)
    return False


def _read(space: Workspace, name: str) -> Entry | None:
    if SETTING not in space.store.metadata.bucket(name).documents:
        return None
    pair = settings.Pair.find(space.store.metadata, name)
    if pair.setting is None or pair.keep_s is None:
        return None
    limit = {} if pair.setting.max_bytes is None else {"max_bytes": pair.setting.max_bytes}
    return {"keep": records.keep_text(pair.keep_s), **limit}


def _write(space: Workspace, name: str, value: Value) -> None:
    keep_s, kept = _keep_s(value), None if space.prunes else _read(space, name)
    size = ((kept or {}) | (value if isinstance(value, dict) else {})).get("max_bytes")
    max_bytes = None if size is None or keep_s is None else Size(0, LIMIT_MAX).parse(size)
    for _ in attempts_at("the bucket"):
        with suppress(ConditionalRequestConflict):
            pair = settings.Pair.find(space.store.metadata, name)
            if keep_s is None:
                settings.turn_off(space.store, pair)
            else:
                settings.turn_on(space.store, pair, keep_s, max_bytes)
            break
    keep = records.OFF if keep_s is None else records.keep_text(keep_s)
    space.identities.log(space.by, "SetTrash", f"bucket/{name} keep={keep} max_bytes={max_bytes}")


def _keep_s(value: Value) -> int | None:
    """YAML reads `off` as false. Raises: ValueError."""
    keep = value["keep"] if isinstance(value, dict) else value
    return None if keep is None or keep is False else records.parse_keep(str(keep).lower())


TRASH: Final = Field(_read, _write, Omitted.KEPT)
