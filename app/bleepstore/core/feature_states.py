"""The settings and state of the features above `core`, which `Store` does not name."""

from __future__ import annotations

from collections.abc import Callable
from copy import copy
from typing import Any

from bleepstore.config.model import Config


class FeatureStates:
    """Holds one object of each kind for a store and its copies: `store.features[Queries]`.

    A kind is a class whose `from_config(config)` builds the object on first use, without side effects. Two threads may
    call it at once, and one result is kept. Or it is a class or a protocol for which a feature provides the object.
    """

    def __init__(self, config: Config | None = None) -> None:
        self._config = config or Config()
        self._built: dict[object, Any] = {}
        self._provided: dict[object, Any] = {}
        self._providers: dict[object, Callable[[], object]] = {}
        self._hidden: tuple[object, ...] = ()

    def __getitem__[F](self, kind: Callable[..., F]) -> F:
        state: F | None = self.get(kind)
        if state is None:
            if kind not in self._built:
                self._built.setdefault(kind, kind.from_config(self._config))  # type: ignore[attr-defined]
            built: F = self._built[kind]
            return built
        return state

    def get[F](self, kind: Callable[..., F]) -> F | None:
        """Return the object that a feature has provided, or None if that feature is off."""
        if kind in self._providers and kind not in self._provided:
            self._providers[kind]()
        return None if kind in self._hidden else self._provided.get(kind)

    def provide(self, state: object, *kinds: object) -> None:
        """Make `state` the object of its own class, and of the hooks that it implements."""
        for kind in (type(state), *kinds):
            self._provided.setdefault(kind, state)

    def provide_later(self, kind: object, provider: Callable[[], object]) -> None:
        """Call `provider` when the kind is first needed. It must call `provide`."""
        self._providers[kind] = provider

    def without(self, *kinds: object) -> FeatureStates:
        """Return a copy that lacks these provided objects."""
        other = copy(self)
        other._hidden = kinds
        return other
