"""The limits of the YAML reader, which configuration files and state files share."""

from __future__ import annotations

import pytest

from bleepstore.config import ConfigError
from bleepstore.config.sources.yaml_file import DEPTH_MAX, parse_yaml


def chain(first: str, link: str, count: int) -> str:
    """Return anchors of which each has the one before it wherever `link` has a star."""
    return f"- &a0 {first}\n" + "".join(f"- &a{n + 1} {link.replace('*', f'*a{n}')}\n" for n in range(count))


REFUSED = {
    "aliases": (chain("[]", "[*, *]", 30), "over 1000000 values at line 19"),
    "aliased text": (chain("x" * 10_000, "[*, *]", 13), "over 67108864 characters"),
    "merges": (chain("{a: 1}", "{<<: [*, *]}", 20), "over 1000000 values"),
    "only for the Python parser": ("- {port:}\n" + chain("[]", "[*, *]", 30), "over 1000000 values"),
    "blocks": ("- " * (DEPTH_MAX + 1), "over 100 levels at line 1"),
    "nested aliases": (chain("x", "[*]", DEPTH_MAX), "over 100 levels at line 101"),
    "cycle": ("&a [*a]", "nested too deeply"),
    "number": ("1:" * 3_000 + "1", "a number of over"),
    "fraction": ("1:" * 300 + "1.0", "invalid float"),
    "escape": (r'"\UFFFFFFFF"', "out of range"),
}


@pytest.mark.parametrize("case", REFUSED)
def test_a_document_beyond_a_limit_is_refused(case: str) -> None:
    text, reason = REFUSED[case]
    with pytest.raises(ConfigError, match=reason):
        parse_yaml("file", text)


def test_ordinary_anchors_merges_and_brackets_in_text_are_read() -> None:
    text = f"a: [&one {{x: 1, y: 1}}, &two {{<<: *one, y: 2}}]\nb: {{<<: *two}}\nc: '{'[' * 200}'"
    merged = {"x": 1, "y": 2}
    assert parse_yaml("file", text) == {"a": [{"x": 1, "y": 1}, merged], "b": merged, "c": "[" * 200}
    assert parse_yaml("file", "- " * DEPTH_MAX)
