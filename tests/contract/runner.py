"""Injects a fault into an engine and runs the contract test that must detect it, outside pytest's collection."""

from __future__ import annotations

import inspect
import traceback
from collections.abc import Callable, Iterator
from itertools import product
from typing import Any, NamedTuple

import pytest

from bleepstore.metadata.base import MetadataStore
from tests.contract.metadata.scene import Scene


class Finder(NamedTuple):
    """The test that must detect a fault, either by a failed check or by the engine raising `error`."""

    test: str
    error: type[Exception] | None = None


class Patch:
    """Replaces product functions until the test ends."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self._monkeypatch = monkeypatch

    def setattr(self, owner: object, name: str, faulty: Callable[..., object]) -> None:
        """Replace a function. Raise TypeError if `faulty` does not accept all the arguments of the original."""
        parameters = inspect.signature(getattr(owner, name)).parameters.values()
        positional = [each for each in parameters if each.kind <= each.POSITIONAL_OR_KEYWORD]
        named = {each.name: each for each in parameters if each.kind is each.KEYWORD_ONLY}
        try:
            inspect.signature(faulty).bind(*positional, **named)
        except TypeError as error:
            raise TypeError(f"the mutant of {name} has an outdated signature: {error}") from None
        self._monkeypatch.setattr(owner, name, faulty)


Seed = Callable[[Patch], None]


def first_failure(contract: type, make_store: Callable[[], MetadataStore], finder: Finder) -> BaseException | None:
    """Run each case of the finder's test on a new store. Return the first failure, or None if all pass.

    Raises: any exception that the finder does not expect. Such an exception means that the mutant is broken, not that
    it was detected.
    """
    test = getattr(contract(), finder.test)
    for parameters in _cases(test):
        store = make_store()
        store.open()
        try:
            test(scene=Scene(store), **parameters)
        except (Exception, pytest.fail.Exception) as error:
            if isinstance(error, finder.error) if finder.error else _is_failed_check(error):
                return error
            raise
        finally:
            store.close()
    return None


def _cases(test: Callable[..., None]) -> Iterator[dict[str, Any]]:
    """Yield each set of the test's parameters."""
    marks = [mark for mark in getattr(test, "pytestmark", []) if mark.name == "parametrize"]
    for values in product(*(mark.args[1] for mark in marks)):
        yield {name: each for mark, value in zip(marks, values, strict=True) for name, each in _named(mark, value)}


def _named(mark: pytest.Mark, value: Any) -> Iterator[tuple[str, Any]]:
    """Return the (name, value) pairs for one case of a `parametrize` mark, which has one name or a tuple of names."""
    names = mark.args[0]
    return iter([(names, value)]) if isinstance(names, str) else zip(names, value, strict=True)


def _is_failed_check(error: BaseException) -> bool:
    """Return whether the error is a failed `pytest.raises` or contract `assert`, not a product or mutant assertion."""
    *_, (frame, _) = traceback.walk_tb(error.__traceback__)
    is_of_contract = frame.f_globals["__name__"].startswith("tests.contract.metadata.")
    return isinstance(error, pytest.fail.Exception) or (isinstance(error, AssertionError) and is_of_contract)
