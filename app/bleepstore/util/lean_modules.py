"""Drops the annotations and docstrings of this package's functions as each module is imported (decision 0022).

Python compiles the annotations of every function into a second function, and keeps that for `typing.get_type_hints`.
Freeing them later would only leave gaps in the heap. Classes keep their annotations, because records are parsed by them.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Sequence
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import FunctionType, ModuleType
from typing import Final

_PREFIX: Final = "bleepstore."


def enable() -> None:
    """Strip the modules that are loaded, and all later ones."""
    for name, module in list(sys.modules.items()):
        if name.startswith(_PREFIX):
            _strip_module(module)
    sys.meta_path.insert(sys.meta_path.index(PathFinder), _Finder)


class _Finder:
    @staticmethod
    def find_spec(name: str, path: Sequence[str] | None, _target: ModuleType | None = None) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, path) if name.startswith(_PREFIX) else None
        if spec is not None and type(spec.loader) is SourceFileLoader:
            spec.loader = _Loader(name, spec.loader.path)
        return spec


class _Loader(SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        _strip_module(module)


def _strip_module(module: ModuleType) -> None:
    module.__doc__ = None
    own = [each for each in vars(module).values() if isinstance(each, FunctionType | type)]
    own = [each for each in own if each.__module__ == module.__name__]
    _strip(own)
    for cls in own:
        if isinstance(cls, type):
            cls.__doc__ = None
            _strip(vars(cls).values())


def _strip(values: Iterable[object]) -> None:
    for value in values:
        if isinstance(value, property):
            _strip([value.fget])
        elif isinstance(value, classmethod | staticmethod):
            _strip([value.__func__])
        elif isinstance(value, FunctionType):
            code, text = value.__code__, value.__doc__
            value.__annotate__ = value.__doc__ = None
            if text and code.co_consts[:1] == (text,):
                value.__code__ = code.replace(co_consts=(None, *code.co_consts[1:]))
