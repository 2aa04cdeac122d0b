"""Defers importing a module until its first use, which keeps an idle server small.

Example:

    if TYPE_CHECKING:
        from bleepstore.replication import unsent
    else:
        unsent = LazyModule("bleepstore.replication.unsent")
"""

from __future__ import annotations

import sys
from importlib import import_module
from importlib.util import find_spec
from types import ModuleType
from typing import Any


class LazyModule:
    """A proxy that imports a module on first attribute access, and caches each attribute that it returns."""

    def __init__(self, name: str) -> None:
        self.__name__ = name

    def __getattr__(self, name: str) -> Any:
        found = getattr(import_module(self.__name__), name)
        setattr(self, name, found)
        return found


class _Placeholder(ModuleType):
    """A placeholder in `sys.modules` that imports the real module when one of its attributes is first used."""

    def __getattr__(self, name: str) -> Any:
        if sys.modules.get(self.__name__) is self:
            del sys.modules[self.__name__]
        found = getattr(import_module(self.__name__), name)
        if callable(found):  # early importers keep the placeholder, and a variable may still change
            setattr(self, name, found)
        return found


def import_later(name: str) -> None:
    """Make `import name` return a placeholder, so that a standard library module is loaded only on first use."""
    if name in sys.modules:
        return
    placeholder = _Placeholder(name)
    placeholder.__spec__ = find_spec(name)
    sys.modules[name] = placeholder
    parent, _, child = name.rpartition(".")
    if parent:
        setattr(import_module(parent), child, placeholder)
