"""Applies a state that names its `manager`, and removes the access keys that this manager created and now omits.

A system property maps each such key to its creation time, which tells it from a later key with the same name. A key is
listed with None before it is created, so that a crash cannot leave it unlisted.
"""

from __future__ import annotations

from collections.abc import Iterable

from bleepstore.admin.state_file import plan
from bleepstore.admin.state_file.workspace import Workspace
from bleepstore.config.state_file.schema import State
from bleepstore.domain.identities import AccessKey
from bleepstore.metadata import properties
from bleepstore.runtime import paced

Listed = dict[str, int | None]


def apply(space: Workspace, state: State, manager: str, *, prunes: bool = False, is_dry: bool = False) -> plan.Result:
    """Do what `plan.apply` does. `manager` may be "".

    A manager's first state also adopts the keys that exist already, because it may have created them without a name.
    """
    if not manager:
        return plan.apply(space, state, prunes=prunes, is_dry=is_dry)
    record, metadata = properties.MANAGED_KEYS.of(manager).as_json("null"), space.store.metadata
    listed, declared = record.read(metadata), dict.fromkeys(each["access_key"] for each in state.get("keys", ()))
    own = _existing(space, (declared if listed is None else listed).items())
    present = _existing(space, declared.items())
    new: Listed = {name: None for name in declared if name not in present}

    def run(*, is_dry: bool) -> plan.Result:
        revoked = [name for name in own if name not in declared]
        result = plan.apply(space, state, prunes=prunes, revoked=revoked, is_dry=is_dry)
        if not result.problems:
            remark = f"not created by {manager}, so it stays if the file omits it"
            result.changes += [plan.Change("key", name, remark) for name in present if name not in own]
        return result

    if is_dry or (listed is None and run(is_dry=True).problems):  # a wrong file adopts nothing
        return run(is_dry=True)
    record.update(metadata, lambda now: (now or {}) | own | new)
    try:
        return run(is_dry=False)
    finally:
        record.update(metadata, lambda now: _existing(space, (now or {}).items()))


def _existing(space: Workspace, listed: Iterable[tuple[str, int | None]]) -> Listed:
    """Return the creation times of the listed keys that exist, unless they have been created again."""
    found = ((space.identities.find(AccessKey, name), created_ms) for name, created_ms in paced(listed))
    return {key.name: key.created_ms for key, created_ms in found if key and created_ms in (None, key.created_ms)}
