"""A bucket's key `origin`. Attaching only writes documents, so a rehearsal never reads the origin."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from bleepstore.admin.state_file.sections import Field, InvalidState, Omitted
from bleepstore.admin.state_file.workspace import DeclaredOrigins, Workspace, anticipate_scan
from bleepstore.config.state_file.schema import Entry
from bleepstore.config.values.origins import Origin
from bleepstore.core.buckets.crud import BucketSpec, create_bucket
from bleepstore.core.buckets.defaults import StartupOrigins
from bleepstore.core.lookup import find_bucket
from bleepstore.domain.config.names import ORIGIN as ATTACHMENT, READ_ONLY
from bleepstore.domain.config.origins import Attachment, Copy
from bleepstore.domain.errors import BucketAlreadyExists, BucketAlreadyOwnedByYou
from bleepstore.domain.special_buckets import rules_of
from bleepstore.origins import commands
from bleepstore.origins.exclusions import exclusions
from bleepstore.origins.gateway import Gateway


def create(space: Workspace, spec: BucketSpec, origin: str = "") -> None:
    """Create a bucket with the origin that the settings or the file give it, or else as CreateBucket would."""
    store, declared = space.store, space.store.features[DeclaredOrigins]
    root = declared.gateway
    origin = store.features[StartupOrigins].get(spec.name) or origin  # a cluster may not have attached its buckets yet
    if root and (origin == f"{root.name}/{spec.name}" or (root.writable and not origin)):
        _create_in_gateway(space, spec, root)
    elif origin:
        _attach(space, spec, {"name": origin})  # the options follow later, when the encryption has been set
    else:
        create_bucket(store, spec)
    if space.is_rehearsal:
        anticipate_scan(store.metadata, spec.name, declared)


def is_attached(space: Workspace, name: str) -> bool:
    return rules_of(space.store.metadata.bucket(name)).attachment is not None


def _create_in_gateway(space: Workspace, spec: BucketSpec, root: Origin) -> None:
    """Create a folder, or serve one that the gateway has not found yet."""
    store = space.store
    if exclusions(root.exclude).matched(f"{spec.name}/"):
        raise InvalidState("the gateway excludes folders of this name")
    if space.is_rehearsal:
        attachment = Attachment(f"{root.name}/{spec.name}", "")
        create_bucket(store, spec, {ATTACHMENT: attachment.dump(), READ_ONLY: commands.WHY_READ_ONLY})
        return
    if root.writable:
        with suppress(BucketAlreadyExists, BucketAlreadyOwnedByYou):
            create_bucket(store, spec)
    if (gateway := store.features.get(Gateway)) and find_bucket(store.metadata, spec.name) is None:
        error = gateway.look(store, space.identities.root.id)
        if find_bucket(store.metadata, spec.name) is None:
            raise InvalidState(error or "the gateway has no folder of this name that it can serve")


def _attach(space: Workspace, spec: BucketSpec, value: Entry) -> None:
    origin, copy = value["name"], Copy(value.get("copy") or Copy.NEVER)
    commands.attach(space.store, spec, origin, copy, value.get("scan_every_s"))
    space.identities.log(space.by, "AttachOrigin", f"bucket/{spec.name} origin={origin} copy={copy}")


def _read(space: Workspace, name: str) -> Entry | None:
    """A writable gateway gives each new bucket its origin, so that needs no key unless it has options."""
    found = rules_of(space.store.metadata.bucket(name)).attachment
    if found is None:
        return None
    root = space.store.features[DeclaredOrigins].gateway
    if root and root.writable and found.origin == f"{root.name}/{name}" and found.scan_every_s is None:
        return None
    pause = {} if found.scan_every_s is None else {"scan_every_s": found.scan_every_s}
    return {"name": found.origin, "copy": found.copy.value, **pause}


def _write(space: Workspace, name: str, value: Entry | None) -> None:
    if value is None:
        raise InvalidState("a file cannot remove an origin; use `bleepstore admin origin detach` or `discard`")
    kept = None if space.prunes else _read(space, name)
    _attach(space, BucketSpec(name, space.store.metadata.bucket(name).owner_id), (kept or {}) | value)


ORIGIN: Final = Field(_read, _write, Omitted.KEPT)
