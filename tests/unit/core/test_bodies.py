"""Closing a body that will not be sent, whichever kind of iterator the backend returned."""

from __future__ import annotations

from bleepstore.core.bodies import close


def test_a_generator_is_closed() -> None:
    body = (chunk for chunk in (b"a", b"b"))
    assert next(body) == b"a"
    close(body)
    assert list(body) == []


def test_an_iterator_without_a_close_method_is_left_alone() -> None:
    body = iter([b"a"])
    close(body)
    assert list(body) == [b"a"]
