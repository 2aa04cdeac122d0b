"""Keeps the import paths of earlier releases working.

legacy_paths.txt lists the modules that have moved, and the members of those modules that were renamed. The file is read
only when an import would otherwise fail. Importing an old path returns the same module object as the current path, so
no class exists twice.

In earlier releases, the whole package was called `app`. That name becomes an alias of `bleepstore` in three ways:

* Loading a third-party metadata engine or storage backend sets up the alias, unless another module has that name.
* In a source checkout, app.py sets up the alias.
* Otherwise, app/_bleepstore_former_name.py sets up the alias when `app` is imported, unless another module has that
  name.
"""

from __future__ import annotations

import os
import sys
import warnings
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import cache, wraps
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from types import ModuleType

FORMER_NAME, PACKAGE = "app", "bleepstore"


class AliasFinder:
    """An import finder and loader that makes one module name an alias of another module.

    The function `resolve` takes an imported name, and returns the real module or None if the name is not an alias.
    """

    def __init__(self, resolve: Callable[[str], ModuleType | None]) -> None:
        self._resolve = resolve

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        module = self._resolve(name)
        return None if module is None else ModuleSpec(name, self, loader_state=module)  # type: ignore[arg-type]  # importlib.abc is slow to import

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, placeholder: ModuleType) -> None:
        """Replace the placeholder in `sys.modules` with the real module, so that the import returns the real one."""
        assert placeholder.__spec__ is not None
        sys.modules[placeholder.__name__] = placeholder.__spec__.loader_state


def install() -> None:
    """Make the old module paths within the `bleepstore` package importable.

    The finder is added at the end of `sys.meta_path`, so it does not slow down imports that succeed without it.
    """
    sys.meta_path.append(AliasFinder(_moved_module))


def forward_missing_names(package: str) -> Callable[[str], object]:
    """Return a module-level `__getattr__` that keeps `from package import name` working for names that have moved.

    Use it in a package that has replaced a module of the same name. For example, storage/local.py of earlier releases
    is now storage/local/backend.py, so a name that the package `storage.local` lacks is looked up in backend.py.
    """

    def forward(name: str) -> object:
        # `from package import submodule` calls this function first. In that case, do not import the moved module.
        if not name.startswith("__") and PathFinder.find_spec(name, sys.modules[package].__path__) is None:
            module = _moved_module(package)
            if hasattr(module, name):
                return getattr(module, name)
        raise AttributeError(f"module {package!r} has no attribute {name!r}")

    return forward


def forward_moved_names(module: str) -> Callable[[str], object]:
    """Return a module-level `__getattr__` for a module that still exists, but has lost names to other modules."""

    def forward(name: str) -> object:
        old = f"{module.removeprefix(f'{PACKAGE}.')}:{name}"
        if name.startswith("__") or old not in legacy_paths():
            raise AttributeError(f"module {module!r} has no attribute {name!r}")
        home, _, current = legacy_paths()[old].partition(":")
        return getattr(import_module(f"{PACKAGE}.{home}"), current)

    return forward


def accept_former_name() -> None:
    """Make `app`, the package's former name, an alias of `bleepstore` in this process. This includes submodules."""
    sys.modules[FORMER_NAME] = _alias_package(FORMER_NAME, PACKAGE)


def import_plugin(name: str) -> ModuleType:
    """Import a plug-in's module, which may still import the package as `app`. A program's own `app` stays in place."""
    if _is_former_name_free():
        accept_former_name()
    elif name.partition(".")[0] != FORMER_NAME:
        try:
            with _borrowing_former_name():
                return import_module(name)
        except ImportError as error:  # if it is about `app`, the plug-in means the program's module
            if (error.name or "").partition(".")[0] not in (FORMER_NAME, PACKAGE):
                raise
    return import_module(name)


def _is_former_name_free() -> bool:
    from importlib.util import find_spec

    if FORMER_NAME in sys.modules:
        return sys.modules[FORMER_NAME] is sys.modules[PACKAGE]
    found = find_spec(FORMER_NAME)
    in_checkout = os.path.abspath(os.path.join(__file__, "../../../../app.py"))
    return found is None or found.origin == in_checkout or type(found.loader).__module__ == "_bleepstore_former_name"


@contextmanager
def _borrowing_former_name() -> Iterator[None]:
    def take_modules() -> dict[str, ModuleType]:
        return {name: sys.modules.pop(name) for name in list(sys.modules) if name.partition(".")[0] == FORMER_NAME}

    own = take_modules()
    sys.modules[FORMER_NAME] = _alias_package.__wrapped__(FORMER_NAME, PACKAGE)
    finder = sys.meta_path[0]
    try:
        yield
    finally:
        sys.meta_path.remove(finder)
        take_modules()
        sys.modules.update(own)


def warn(stacklevel: int) -> None:
    """Warn that the package's former name, `app`, is deprecated.

    Pass the same `stacklevel` as you would if you called `warnings.warn` directly.
    """
    message = f"the package {FORMER_NAME} is now called {PACKAGE}; use that name"
    warnings.warn(message, DeprecationWarning, stacklevel + 1)


@cache
def legacy_paths() -> dict[str, str]:
    """Return a mapping from old import paths to current ones. The paths omit the leading `bleepstore.`."""
    with open(os.path.join(os.path.dirname(__file__), "legacy_paths.txt"), encoding="utf-8") as table:
        return dict(line.split() for line in table if line.strip() and not line.startswith("#"))


def _moved_module(name: str) -> ModuleType | None:
    """Import and return the module whose old path is `name`, or return None if no module had that path.

    If members of the module were renamed, their old names are added to the module as aliases.
    """
    package, _, old = name.partition(".")
    if package != PACKAGE:
        return None
    if current := legacy_paths().get(f"{old}.*"):
        return _alias_package(name, f"{PACKAGE}.{current}")
    if old not in legacy_paths():
        return None
    module = import_module(f"{PACKAGE}.{legacy_paths()[old]}")
    for old_path, current_path in legacy_paths().items():
        if old_path.startswith(f"{old}:"):
            _add_alias(module, old_path.partition(":")[2], current_path)
    return module


@cache  # each alias is added once
def _add_alias(module: ModuleType, old: str, current_path: str) -> None:
    """Make a module's old `name`, `Class.method` or `Class(keyword)` work."""
    import re  # every command imports this module, and few need an alias

    home, _, current = current_path.partition(":")
    name, *inner = re.findall(r"\w+", current)
    member, old_name = getattr(import_module(f"{PACKAGE}.{home}"), name), re.findall(r"\w+", old)[-1]
    if not inner:
        vars(module).setdefault(old_name, member)
    elif "(" in old:
        member.__init__ = _accepting_keyword(member.__init__, old_name, inner[0])
    else:
        setattr(member, old_name, getattr(member, inner[0]))


def _accepting_keyword(function: Callable[..., object], old: str, current: str) -> Callable[..., object]:
    @wraps(function)
    def renaming(*args: object, **named: object) -> object:
        return function(*args, **{current if name == old else name: value for name, value in named.items()})

    return renaming


@cache  # each finder is added once
def _alias_package(old: str, current: str) -> ModuleType:
    """Return the package `current`, and make its modules importable below the name `old`."""

    def resolve(name: str) -> ModuleType | None:
        # `python -m app` runs __main__ under its own name.
        if not f"{name}.".startswith(f"{old}.") or name.endswith(".__main__"):
            return None
        wanted = current + name.removeprefix(old)
        try:
            return import_module(wanted)
        except ModuleNotFoundError as error:
            if error.name != wanted:
                raise
            return None

    # Python's own finder must come later. It would load the package's files a second time, under the old name.
    sys.meta_path.insert(0, AliasFinder(resolve))
    return import_module(current)
