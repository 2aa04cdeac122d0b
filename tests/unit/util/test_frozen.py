"""`frozen_dataclass` behaves like the standard decorator. Most tests run with both."""

from __future__ import annotations

import copy
import inspect
import pickle
from dataclasses import FrozenInstanceError, InitVar, asdict, dataclass, field, replace
from typing import Any, ClassVar

import pytest

from bleepstore.domain.principals import Principal
from bleepstore.util.frozen import frozen_dataclass


@pytest.fixture(params=[dataclass(frozen=True, slots=True), frozen_dataclass], ids=["standard", "ours"])
def decorate(request: pytest.FixtureRequest) -> Any:
    return request.param


@pytest.fixture
def user(decorate: Any) -> Any:
    class User:
        KIND: ClassVar[str] = "user"
        name: str
        secret: str = field(default="", repr=False)
        notes: list[str] = field(default_factory=list, compare=False)

        def __post_init__(self) -> None:
            if not self.name:
                raise ValueError("no name")

    return decorate(User)


def test_the_constructor_takes_the_fields(user: Any) -> None:
    assert list(inspect.signature(user).parameters) == ["name", "secret", "notes"]
    assert asdict(user("a", notes=["n"])) == {"name": "a", "secret": "", "notes": ["n"]}
    assert user("a").notes is not user("a").notes
    with pytest.raises(TypeError, match=r"User.__init__\(\) missing"):
        user()
    with pytest.raises(ValueError, match="no name"):
        replace(user("a"), name="")


def test_equality_and_hash_use_the_compared_fields(user: Any) -> None:
    assert len({user("a"), user("a", notes=["n"]), user("a", "s")}) == 2
    assert user("a") not in (user("a", "s"), ("a", ""))


def test_repr_omits_hidden_fields(user: Any) -> None:
    assert repr(user("a", "s")).endswith(".User(name='a', notes=[])")


def test_fields_cannot_be_changed(user: Any) -> None:
    with pytest.raises(FrozenInstanceError):
        user("a").name = "b"
    with pytest.raises(FrozenInstanceError):
        del user("a").name


def test_a_standard_dataclass_can_inherit(user: Any) -> None:
    admin: Any = dataclass(frozen=True)(type("Admin", (user,), {"__annotations__": {"level": int}, "level": 1}))
    assert copy.deepcopy(admin("a", level=2)) == admin("a", level=2) != admin("a") != user("a")


def test_a_class_keeps_its_own_methods_and_needs_no_fields(decorate: Any) -> None:
    empty = decorate(type("Empty", (), {"__repr__": lambda _: "own"}))
    assert repr({empty(), empty()}) == "{own}"


def test_instances_can_be_pickled() -> None:
    assert pickle.loads(pickle.dumps(Principal("id", "name"))) == Principal("id", "name")


@pytest.mark.parametrize(
    ("bases", "kind", "options"),
    [
        ((Exception,), int, {}),
        ((), InitVar[int], {}),
        ((), int, {"init": False}),
        ((), int, {"hash": False}),
        ((), int, {"kw_only": True}),
    ],
)
def test_unsupported_features_are_refused(bases: tuple[type, ...], kind: object, options: dict[str, Any]) -> None:
    with pytest.raises(TypeError, match=r"needs dataclasses\.dataclass"):
        frozen_dataclass(type("Odd", bases, {"__annotations__": {"value": kind}, "value": field(**options)}))
