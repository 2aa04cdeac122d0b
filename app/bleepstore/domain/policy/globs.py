"""Matches the wildcards `*` and `?` without backtracking, so that no pattern takes exponential time.

A pattern (glob) is split at each `*` into parts called runs. A run is stored as a tuple of literal strings, in which an
empty string stands for a `?`. For example, `ab*c?d` has the runs `("ab",)` and `("c", "", "d")`.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache

Run = tuple[str, ...]

# In the worst case, `str.find` takes time proportional to the text's length times the substring's length. Above these
# limits, the search uses bit masks instead.
SEARCHED_MAX_CHARS = 2_048
SHORT_SEGMENT_MAX_CHARS = 64


class Glob:
    """A compiled wildcard pattern. `runs` are the parts between the stars. Adjacent stars count as one."""

    __slots__ = ("_clue", "chars_min", "runs")

    def __init__(self, segments: Iterable[tuple[str, bool]]) -> None:
        """Compile (string, has_wildcards) pairs. If `has_wildcards` is false, `*` and `?` in the string are literal."""
        runs: list[list[str]] = [[]]
        for text, has_wildcards in segments:
            for number, between in enumerate(text.split("*") if has_wildcards else (text,)):
                # An empty run between two stars would match everywhere.
                if number and (runs[-1] or len(runs) == 1):
                    runs.append([])
                for count, segment in enumerate(between.split("?") if has_wildcards else (between,)):
                    if count:
                        runs[-1].append("")
                    if segment:
                        # Adjacent strings are not joined, because that would copy the value of a policy variable such
                        # as ${aws:username}. The value may be long, and a pattern may repeat the variable many times.
                        runs[-1].append(segment)
        self.runs: tuple[Run, ...] = tuple(map(tuple, runs))
        self.chars_min = sum(map(_chars, self.runs))
        # Every match contains the text after the first star. Looking for it rules out most strings in one step.
        self._clue = runs[1][0][:SHORT_SEGMENT_MAX_CHARS] if len(runs) > 1 and runs[1] else ""

    def matches(self, text: str) -> bool:
        if len(text) < self.chars_min or (len(text) <= SEARCHED_MAX_CHARS and self._clue not in text):
            return False
        head, *middle = self.runs
        if not middle:
            return len(text) == self.chars_min and _is_at(text, 0, head)
        tail = middle.pop()
        end = len(text) - _chars(tail)
        if not _is_at(text, 0, head) or not _is_at(text, end, tail):
            return False
        # Taking the first match of each run leaves the most text for the following runs.
        at = _chars(head)
        for run in middle:
            found = _find(text, run, at, end)
            if found < 0:
                return False
            at = found + _chars(run)
        return True


class AnyOf:
    """Tests whether a string matches any of several globs.

    For speed, all globs without wildcards are checked in one set lookup, and all globs of the form "prefix*" in one
    `startswith` call.
    """

    __slots__ = ("_globs", "_heads", "_texts")

    def __init__(self, globs: Iterable[Glob]) -> None:
        texts: list[str] = []
        heads: list[str] = []
        others: list[Glob] = []
        for glob in globs:
            head, *rest = glob.runs
            if len(head) > 1 or "" in head or rest not in ([], [()]):
                others.append(glob)
            else:
                (heads if rest else texts).append("".join(head))
        self._texts = frozenset(texts)
        self._heads = tuple(heads)
        self._globs = tuple(others)

    def matches(self, text: str) -> bool:
        if text in self._texts or text.startswith(self._heads):
            return True
        for glob in self._globs:  # noqa: SIM110 - most have none, and a generator costs more than the rest
            if glob.matches(text):
                return True
        return False

    def matches_below(self, text: str) -> bool:
        """Return whether every string that starts with `text` is certain to match.

        For example, with the glob "logs/*", the result is True for "logs/2024/" and False for "log". Only globs of the
        form "prefix*" are considered.
        """
        return text.startswith(self._heads)


def _chars(run: Run) -> int:
    return sum(map(len, run)) + run.count("")


def _is_at(text: str, at: int, run: Run) -> bool:
    """Return whether `run`, a part of a pattern that contains no `*`, matches `text` at position `at`.

    The caller must ensure that the run fits within the text.
    """
    for segment in run:
        if not text.startswith(segment, at):
            return False
        at += len(segment) or 1
    return True


def _find(text: str, run: Run, start: int, end: int) -> int:
    """Return the position of the first match of `run` within text[start:end], or -1 if there is none.

    A run is a part of a pattern, and never contains `*`.
    """
    if len(run) == 1 and 0 < len(run[0]) <= SHORT_SEGMENT_MAX_CHARS and len(text) <= SEARCHED_MAX_CHARS:
        return text.find(run[0], start, end)
    last = end - _chars(run)
    if last < start:
        return -1
    # Keep one bit for each position where the run could start. Each segment clears those where it does not match.
    left = ((1 << (last - start + 1)) - 1) << start
    offset = 0
    for segment in run:
        if segment:
            left &= (_starts if len(segment) <= SHORT_SEGMENT_MAX_CHARS else _starts_of_long)(text, segment) >> offset
            if not left:
                return -1
        offset += len(segment) or 1
    return (left & -left).bit_length() - 1


def _starts(text: str, segment: str) -> int:
    """Return the positions at which `segment` begins in `text`, as a bit mask."""
    positions, found = _positions(text), -1
    for offset, char in enumerate(segment):
        found &= positions[char] >> offset
        if not found:
            break
    return found


_starts_of_long = lru_cache(maxsize=64)(_starts)  # many patterns may use the same variable


class _Positions(dict[str, int]):
    """Maps each character to a bit mask of its positions in a string. Masks are computed on first use."""

    def __init__(self, text: str) -> None:
        self._backwards = text[::-1]

    def __missing__(self, char: str) -> int:
        if char not in self._backwards:
            return 0
        mask = self[char] = int("1".join("0" * len(gap) for gap in self._backwards.split(char)), 2)
        return mask


_positions = lru_cache(maxsize=16)(_Positions)  # a policy matches many globs against the same few strings
