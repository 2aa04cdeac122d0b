"""How far an action on many objects has come. The dialog sends this back with each step."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Final, Protocol
from urllib.parse import unquote

from bleepstore.console import forms
from bleepstore.console.pages import counted

STEP_S: Final = 1.0
PROBLEMS_MAX: Final = 20  # that the dialog lists

_PAST: Final = {
    "delete": "deleted", "purge": "deleted", "undelete": "undeleted", "copy": "copied", "move": "moved",
    "rename": "renamed",
}  # fmt: skip


class _Keyed(Protocol):
    @property
    def key(self) -> str: ...


@dataclass(slots=True)
class Progress:
    action: str
    after: str  # the last key that has been handled
    succeeded: int
    gone: int  # ticked objects that did not exist when they were to be deleted
    failed: int
    problems: list[str]

    @classmethod
    def requested(cls, action: str) -> Progress:
        return cls(
            action=action,
            after=unquote(forms.exact("after")),
            succeeded=forms.number("succeeded") or 0,
            gone=forms.number("gone") or 0,
            failed=forms.number("failed") or 0,
            problems=forms.several("problem")[:PROBLEMS_MAX],
        )

    @property
    def summary(self) -> str:
        done = f"{_PAST[self.action].capitalize()} {self._counted(self.succeeded)}."
        return f"{done} {self.gone:,} {'was' if self.gone == 1 else 'were'} already gone." if self.gone else done

    @property
    def failures(self) -> str:
        return f"{self._counted(self.failed)} could not be {_PAST[self.action]}."

    def fail(self, key: str, message: str) -> None:
        self.failed += 1
        self.problems = [*self.problems, f"{key}: {message}"][:PROBLEMS_MAX]

    def work_through[T: _Keyed](self, remaining: Iterator[T], act: Callable[[T], None]) -> bool:
        """Act on one key after another for STEP_S, and return whether more may follow."""
        until_s = time.monotonic() + STEP_S
        for each in remaining:
            act(each)
            self.after = each.key
            if time.monotonic() >= until_s:
                return next(remaining, None) is not None
        return False

    def _counted(self, count: int) -> str:
        return counted(count, "version" if self.action == "purge" else "object")
