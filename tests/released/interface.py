"""Records the public Python interface of a release in interface.txt, and compares today's code with that record.

    PYTHONPATH=app .venv/bin/python -m tests.released.interface

Each line is one fact about a name. A release adds only the facts that no earlier release has:

    module:name is                      it exists
    module:name takes a, b=1, *, c      its parameters; for a dataclass, these are its fields
    module:Class has a b                its attributes; without a class, those of the module
    module:Class extends module:Base    its nearest public base classes
    module:Class requires a b           its abstract methods

Names are looked up by the paths that the release had, as a program of that time would import them.
"""

from __future__ import annotations

import ast
import inspect
import pkgutil
import re
from abc import ABCMeta
from collections.abc import Iterator
from enum import Enum
from importlib import import_module
from inspect import Parameter
from pathlib import Path
from typing import Any

import bleepstore
from bleepstore import registry

RECORD = Path(__file__).with_suffix(".txt")
PACKAGE = "bleepstore"


def facts() -> Iterator[str]:
    """Yield the facts about today's public names."""
    public = {path: resolve(path) for path in sorted(_public_paths())}
    classes = {each: path for path, each in public.items() if inspect.isclass(each)}
    for path, each in public.items():
        if inspect.isclass(each):
            yield from _class_facts(path, each, classes)
        else:
            yield f"{path} takes {parameters(each)}".strip() if inspect.isroutine(each) else f"{path} is"


def recorded() -> list[str]:
    return [line for line in RECORD.read_text().splitlines() if line and not line.startswith("#")]


def breaks(fact: str) -> list[str]:
    """Return the ways in which today's code breaks a program that relies on a fact."""
    path, verb, *words = fact.split(" ")
    try:
        found = resolve(path)
    except (ImportError, AttributeError):
        return [f"{path} is gone"]
    problems = []
    if verb == "takes":
        is_overridden = "." in path.partition(":")[2] and inspect.isabstract(resolve(path.rpartition(".")[0]))
        problems = list(_changes(" ".join(words), parameters(found), is_overridden))
    elif verb == "has":
        problems = [f"has lost {name}" for name in words if not hasattr(found, name) and name not in _members(found)]
    elif verb == "extends":
        problems = [f"no longer extends {base}" for base in words if resolve(base) not in found.__mro__]
    elif verb == "requires":
        problems = [f"has the new abstract method {name}" for name in sorted(found.__abstractmethods__ - set(words))]
    return [f"{path} {problem}" for problem in problems]


def resolve(path: str) -> Any:
    module, _, name = path.partition(":")
    return pkgutil.resolve_name(f"{PACKAGE}.{module}".rstrip(".") + f":{name}")


def parameters(function: Any) -> str:
    """Return a parameter list without `self` and annotations. A default that is not a literal is written as `...`."""
    try:
        given = inspect.signature(function).parameters.values()
    except ValueError:  # a constructor of Python's own
        return "*args"
    bare = [Parameter(each.name, each.kind, default=_literal(each.default)) for each in given if each.name != "self"]
    return str(inspect.Signature(bare))[1:-1].replace("=Ellipsis", "=...")


def record_release() -> None:
    known = set(recorded())
    new = [fact for fact in facts() if fact not in known]
    if new:
        with RECORD.open("a") as file:
            print(f"\n# {bleepstore.__version__}", *new, sep="\n", file=file)


def _public_paths() -> set[str]:
    """Return the names in the tables of docs/reference/python.md, and the built-in engines and backends."""
    page = (Path(bleepstore.__file__).parents[2] / "docs/reference/python.md").read_text()
    paths = {entry.target for entry in (*registry.METADATA_STORES.values(), *registry.OBJECT_STORAGES.values())}
    for module, names in re.findall(r"^\| `([\w.]+)` \| (.+?) \|", page, re.MULTILINE):
        paths.update(_defined_in(module) if names == "all" else (f"{module}:{n}" for n in re.findall(r"\w+", names)))
    return {path.removeprefix(PACKAGE).lstrip(".") for path in paths}


def _defined_in(path: str) -> list[str]:
    """Return the paths of a module's own names. For a package that exports nothing, return those of its modules."""
    module = import_module(path)
    names = getattr(module, "__all__", None) or [
        name
        for name, each in vars(module).items()
        if str(getattr(each, "__module__", "")).startswith(path)
        or re.search(rf"^{name}\b", inspect.getsource(module), re.MULTILINE)
    ]
    own = [f"{path}:{name}" for name in names if not name.startswith("_")]
    return own or [
        name for each in pkgutil.iter_modules(module.__path__) for name in _defined_in(f"{path}.{each.name}")
    ]


def _class_facts(path: str, kind: type, public: dict[type, str]) -> Iterator[str]:
    """Yield the facts about a class, except for those that it inherits from a public class."""
    bases = [base for base in kind.__mro__[1:] if base in public]
    bases = [base for base in bases if not any(base in other.__mro__[1:] for other in bases)]
    if bases:
        yield f"{path} extends {' '.join(public[base] for base in bases)}"
    if not issubclass(kind, Enum) and parameters(kind) not in map(parameters, bases):
        yield f"{path} takes {parameters(kind)}".strip()
    if isinstance(kind, ABCMeta):
        yield " ".join([path, "requires", *sorted(kind.__abstractmethods__)])
    attributes = []
    for name in sorted(_members(kind).difference(*map(_members, bases))):
        if inspect.isfunction(member := getattr(kind, name, None)) or inspect.ismethod(member):
            yield f"{path}.{name} takes {parameters(member)}".strip()
        elif name not in getattr(kind, "__match_args__", ()):
            attributes.append(name)
    if attributes:
        yield " ".join([path, "has", *attributes])


def _members(kind: type) -> set[str]:
    ours = [each for each in getattr(kind, "__mro__", ()) if each.__module__.startswith(PACKAGE)]
    return {name for each in ours for name in (*vars(each), *inspect.get_annotations(each)) if name[0] != "_"}


def _literal(default: object) -> object:
    if default is Parameter.empty:
        return default
    try:
        return ast.literal_eval(repr(default.value if isinstance(default, Enum) else default))
    except (ValueError, SyntaxError):
        return ...


def _changes(before: str, now: str, is_overridden: bool) -> Iterator[str]:
    """Yield the incompatible changes of a parameter list.

    If plug-ins override the method, even an optional new parameter is one, because their methods do not accept it.
    """
    old, new = (inspect.signature(eval(f"lambda {text}: None")).parameters for text in (before, now))
    positional = [name for name, each in new.items() if each.kind <= Parameter.POSITIONAL_OR_KEYWORD]
    for position, (name, each) in enumerate(old.items()):
        if name not in new:
            yield f"has lost {name}"
            continue
        if each.kind <= Parameter.POSITIONAL_OR_KEYWORD and positional[position : position + 1] != [name]:
            yield f"has moved {name}"
        elif new[name].kind not in (each.kind, Parameter.POSITIONAL_OR_KEYWORD):
            yield f"has made {name} {new[name].kind.description}"
        if each.default not in (Parameter.empty, new[name].default):
            yield f"has another default for {name}"
    for name, each in new.items():
        is_optional = each.default is not Parameter.empty or str(each).startswith("*")
        if name not in old and (is_overridden or not is_optional):
            yield f"has the new parameter {name}"


if __name__ == "__main__":
    record_release()
