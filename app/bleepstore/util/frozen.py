"""A frozen dataclass that is cheap to define, for the modules that every server loads.

`dataclass(frozen=True, slots=True)` compiles six methods for each class at every start. Here, all classes share the
code of five of them, and `__init__` is compiled when a class is first instantiated (decision 0022).
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import MISSING, FrozenInstanceError, dataclass, field, fields
from operator import attrgetter
from reprlib import recursive_repr
from typing import Any, NoReturn, dataclass_transform

# `new_tuple(SomeNamedTuple, (every, field))` costs a third of the constructor. It is for code that every request runs.
new_tuple = tuple.__new__

_FROM_FACTORY = object()  # the default of a parameter whose field has a `default_factory`


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
def frozen_dataclass[T](cls: type[T]) -> type[T]:
    """Return the equivalent of `dataclass(frozen=True, slots=True)(cls)`.

    Raises: TypeError for features that need the standard decorator: base classes, `InitVar`, and the field options
    `init`, `hash` and `kw_only`.
    """
    cls.__doc__ = cls.__doc__ or cls.__name__  # otherwise `dataclass` derives one, which is slow
    made: Any = dataclass(init=False, repr=False, eq=False, slots=True)(cls)
    if (
        cls.__bases__ != (object,)
        or made.__match_args__ != made.__slots__
        or any(each.hash is not None for each in fields(made))
    ):
        raise TypeError(f"{cls.__name__} needs dataclasses.dataclass")
    options = made.__dataclass_params__  # `dataclass` reads them for a subclass, and so do pprint and pytest
    options.init = options.repr = options.eq = options.frozen = True
    compared = attrgetter(*[each.name for each in fields(made) if each.compare] or ["__class__"])

    def equals(self: object, other: object) -> Any:
        return compared(self) == compared(other) if other.__class__ is self.__class__ else NotImplemented

    methods = {
        "__init__": _LazyInit(made),
        "__eq__": equals,
        "__hash__": lambda self: hash(compared(self)),
        "__repr__": _represent,
        "__setattr__": _refuse_change,
        "__delattr__": _refuse_change,
        "__getstate__": _get_state,
        "__setstate__": _set_state,
    }
    for name, method in methods.items():
        if vars(cls).get(name) is None:
            setattr(made, name, method)
    return made  # type: ignore[no-any-return]


class _LazyInit:
    """A descriptor that replaces itself with the class's `__init__` on first use."""

    __slots__ = ("_class",)

    def __init__(self, cls: Any) -> None:
        self._class = cls

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        init = self._class.__init__ = _compile_init(self._class)
        return init.__get__(instance, owner)


def _compile_init(cls: Any) -> Callable[..., None]:
    scope: dict[str, Any] = {"__name__": cls.__module__, "_FROM_FACTORY": _FROM_FACTORY}
    parameters, body = ["self"], []
    for index, each in enumerate(fields(cls)):
        parameter = value = each.name
        if each.default_factory is not MISSING:
            scope[f"_factory_{index}"] = each.default_factory
            parameter, value = f"{value}=_FROM_FACTORY", f"_factory_{index}() if {value} is _FROM_FACTORY else {value}"
        elif each.default is not MISSING:
            scope[f"_default_{index}"] = each.default
            parameter = f"{value}=_default_{index}"
        scope[f"_set_{index}"] = vars(cls)[each.name].__set__  # the slot's descriptor bypasses `__setattr__`
        parameters.append(parameter)
        body.append(f"_set_{index}(self, {value})")
    body.append("self.__post_init__()" if hasattr(cls, "__post_init__") else "pass")
    exec(f"def __init__({', '.join(parameters)}): {'; '.join(body)}", scope)  # noqa: S102  only the fields' names
    init: Callable[..., None] = scope["__init__"]
    init.__qualname__ = f"{cls.__qualname__}.__init__"
    return init


@recursive_repr()
def _represent(self: Any) -> str:
    shown = ", ".join(f"{each.name}={getattr(self, each.name)!r}" for each in fields(self) if each.repr)
    return f"{type(self).__qualname__}({shown})"


def _refuse_change(_self: object, name: str, *value: object) -> NoReturn:
    raise FrozenInstanceError(f"cannot {'assign to' if value else 'delete'} field {name!r}")


def _get_state(self: Any) -> list[object]:
    return [getattr(self, each.name) for each in fields(self)]


def _set_state(self: Any, state: list[object]) -> None:
    for each, value in zip(fields(self), state, strict=True):
        object.__setattr__(self, each.name, value)
