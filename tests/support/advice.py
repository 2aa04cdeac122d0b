"""Takes commands from the messages that advise them, so that a test runs exactly what an operator would.

tests/unit/project/test_advice.py reads the calls of `advised`, and fails if a message's repair command has none.
"""

from __future__ import annotations

import re
import shlex


def advised(text: str, command: str, after: str = "", **placeholders: object) -> list[str]:
    """Return the arguments of the first `bleepstore COMMAND …` that follows the phrase `after`.

    The phrase identifies the message in the source, so it must be a literal without any of the message's variables.
    """
    found = re.search(rf"{re.escape(after)}.*?`bleepstore ({re.escape(command)}[^`]*)`", text, re.DOTALL)
    assert found, f"`{command}` is not advised after {after!r} in:\n{text}"
    return [str(placeholders.get(word, word)) for word in shlex.split(found[1])]
