"""Lets the master reach the state file's `Provisioner`, without importing it on a server that has no such file."""

from __future__ import annotations

from typing import Protocol


class DeclaredState(Protocol):
    outlives_sighup: bool

    @property
    def state(self) -> object: ...
    def request_reread(self) -> None: ...


def declared_state_of(application: object) -> DeclaredState | None:
    lifecycle = getattr(application, "lifecycle", None)
    return None if lifecycle is None else lifecycle.store.features.get(DeclaredState)
