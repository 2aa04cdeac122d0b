"""A bucket's key `origin`. Attaching only writes documents, so a rehearsal never reads the origin."""

from __future__ import annotations

from typing import Final

from bleepstore.admin.state_file.sections import Field, InvalidState, Omitted
from bleepstore.admin.state_file.workspace import Workspace
from bleepstore.config.state_file.schema import Entry
from bleepstore.core.buckets.crud import BucketSpec
from bleepstore.domain.config.origins import Copy, State, attachment_of
from bleepstore.origins import commands


def attach(space: Workspace, spec: BucketSpec, value: Entry) -> None:
    origin, copy = value["name"], Copy(value.get("copy") or Copy.NEVER)
    commands.attach(space.store, spec, origin, copy, value.get("scan_every_s"))
    space.identities.log(space.by, "AttachOrigin", f"bucket/{spec.name} origin={origin} copy={copy}")


def _read(space: Workspace, name: str) -> Entry | None:
    found = attachment_of(space.store.metadata.bucket(name))
    if found is None or found.state is State.DETACHED:
        return None
    pause = {} if found.scan_every_s is None else {"scan_every_s": found.scan_every_s}
    return {"name": found.origin, "copy": found.copy.value, **pause}


def _write(space: Workspace, name: str, value: Entry | None) -> None:
    if value is None:
        raise InvalidState("a file cannot remove an origin; use `bleepstore admin origin detach` or `discard`")
    kept = None if space.prunes else _read(space, name)
    attach(space, BucketSpec(name, space.store.metadata.bucket(name).owner_id), (kept or {}) | value)


ORIGIN: Final = Field(_read, _write, Omitted.KEPT)
