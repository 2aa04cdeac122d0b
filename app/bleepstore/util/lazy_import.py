"""Modules that are imported when they are first used, so that an idle server stays small.

if TYPE_CHECKING:
    from bleepstore.core import cors
else:
    cors = Later("bleepstore.core.buckets.cors")
"""

from __future__ import annotations

import sys
from importlib import import_module
from importlib.util import find_spec
from types import ModuleType
from typing import Any


class Later:
    """Stands for a module. What is asked of it is asked of the module, and remembered."""

    def __init__(self, name: str) -> None:
        self.__name__ = name

    def __getattr__(self, name: str) -> Any:
        found = getattr(import_module(self.__name__), name)
        setattr(self, name, found)
        return found


class _Waiting(ModuleType):
    """Stands for a module in `sys.modules`, until something is asked of it that only the module itself has."""

    def __getattr__(self, name: str) -> Any:
        if sys.modules.get(self.__name__) is self:
            del sys.modules[self.__name__]
        return getattr(import_module(self.__name__), name)


def import_later(name: str) -> None:
    """Let other code import a module of the standard library without loading it before it is used."""
    if name in sys.modules:
        return
    waiting = _Waiting(name)
    waiting.__spec__ = find_spec(name)
    sys.modules[name] = waiting
    parent, _, child = name.rpartition(".")
    if parent:
        setattr(import_module(parent), child, waiting)
