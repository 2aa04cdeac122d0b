"""The error that the console shows to a visitor."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager


class Failure(Exception):
    """A rejected API call or an invalid form. Instances are falsy, so templates can test the result of `attempt`."""

    def __init__(self, message: str, status: int = 400, code: str = "", key: str = "") -> None:
        super().__init__(message)
        self.message, self.status, self.code, self.key = message, status, code, key

    def __bool__(self) -> bool:
        return False


def attempt[**P, T](call: Callable[P, T], *args: P.args, **options: P.kwargs) -> T | Failure:
    """Return a call's result or its failure, for a page that is still useful without that result."""
    try:
        return call(*args, **options)
    except Failure as failure:
        return failure.with_traceback(None)


@contextmanager
def reworded(messages: Mapping[str, str]) -> Iterator[None]:
    """Put an API's message into the words of a form. Each key is an error code, or a part of that message."""
    try:
        yield
    except Failure as failure:
        for sign, message in messages.items():
            if sign == failure.code or sign in failure.message:
                raise Failure(message, failure.status, failure.code) from None
        raise
