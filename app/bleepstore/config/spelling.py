"""Works out which name was meant by an unknown one.

Operators follow such advice without looking it up, so it must never change the subject. `cluster.enabled` looks much
like `auth.enabled`, which turns authentication off. Names are therefore compared word by word, not by similarity.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

_LETTERS_MIN: Final = 3  # a shorter word is one slip away from too many others


def meant(typed: str, known: Sequence[str]) -> str | None:
    """Return the one known name that `typed` misspells or shortens, or None."""
    words = _words(typed)
    ranks = {name: rank for name in known if (rank := _distance(words, name)) is not None}
    best = [name for name, rank in ranks.items() if rank == min(ranks.values())]
    return best[0] if len(best) == 1 else None


def related(typed: str, known: Sequence[str]) -> str:
    """Return a sentence that lists the known names which share the most leading words with `typed`."""
    words = _words(typed)
    shared = {name: _common_length(words, _words(name)) for name in known}
    most = max(shared.values(), default=0)
    names = [name for name in known if shared[name] == most]
    return f"the {'known' if len(names) == len(known) else 'related'} names are {', '.join(names)}"


def _distance(typed: list[str], name: str) -> int | None:
    """Return how much has to change to turn the typed words into `name`, or None if it means something else.

    Every typed word must occur in the name, in order. The name may add sections, and further words after the first of
    its last part. A word before that one would be a new subject, as in `server.console_enabled` for `server.enabled`.
    """
    words = _words(name)
    if "".join(typed) == "".join(words):
        return 0
    if _is_one_slip("".join(typed), "".join(words)) or typed == [name, "dir"]:  # as in --scratch-dir
        return 1
    subject, matched, changes = len(words) - len(_words(name.rpartition(".")[2])), 0, 1
    for position, word in enumerate(words):
        if matched < len(typed) and (typed[matched] == word or _is_one_slip(typed[matched], word)):
            changes += 2 * (typed[matched] != word)
            matched += 1
        elif position == subject:
            return None
        else:
            changes += 1
    return changes if matched == len(typed) else None


def _words(name: str) -> list[str]:
    return re.findall(r"[^\W_]+", name.lower())


def _common_length(one: Sequence[str], other: Sequence[str]) -> int:
    pairs = enumerate(zip(one, other, strict=False))
    return next((position for position, (a, b) in pairs if a != b), min(len(one), len(other)))


def _is_one_slip(typed: str, word: str) -> bool:
    """Return whether one letter was added, left out or replaced, or two neighbours were swapped."""
    if min(len(typed), len(word)) < _LETTERS_MIN:
        return False
    same = _common_length(typed, word)
    a, b = typed[same:], word[same:]
    return a[1:] in (b, b[1:]) or a == b[1:] or (a[:2] == b[:2][::-1] and a[2:] == b[2:])
