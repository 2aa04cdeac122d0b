"""Lets programs and plug-ins import this package as `app`, its name in earlier releases.

A process gets the name when it loads a third party's engine or back end, in a checkout (app/__init__.py), and when it
imports `app` and nobody else has a module of that name (app/_bleepstore_former_name.py).
"""

from __future__ import annotations

import importlib
import importlib.util
import sys
import warnings
from collections.abc import Sequence
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from types import ModuleType

FORMER, PRESENT = "app", "bleepstore"


class _SameModule(Loader):
    """Returns the module of the present name, so that it is not loaded twice."""

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        module = importlib.import_module(_present(spec.name))
        self._spec = module.__spec__
        return module

    def exec_module(self, module: ModuleType) -> None:
        module.__spec__ = self._spec  # the import system has replaced it by that of the alias


class _Finder(MetaPathFinder):
    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        # `python -m app` runs __main__ under its own name.
        if fullname.partition(".")[0] != FORMER or fullname == f"{FORMER}.__main__":
            return None
        found = importlib.util.find_spec(_present(fullname))
        return None if found is None else ModuleSpec(fullname, _SameModule())


def accept() -> None:
    """Make `app` and its submodules lead to this package in the current process."""
    if not any(isinstance(finder, _Finder) for finder in sys.meta_path):
        sys.meta_path.insert(0, _Finder())
    sys.modules[FORMER] = sys.modules[PRESENT]


def warn(stacklevel: int) -> None:
    """Say that the name is deprecated. `stacklevel` is what the caller would pass to `warnings.warn`."""
    warnings.warn(f"the package {FORMER} is now called {PRESENT}; use that name", DeprecationWarning, stacklevel + 1)


def _present(name: str) -> str:
    return PRESENT + name.removeprefix(FORMER)
