"""The lines that messages about a TOML state file name."""

import pytest

from bleepstore.config.state_file.lines import line_of

TEXT = '''# name = "a comment"
[[buckets]]
name = "first"

[[buckets]]
  name = "second"
  policy = """
{"Statement": []}
"""
  tags."cost centre" = "web"
[buckets.cors]
CORSRules = [
  {AllowedMethods = ["GET"]},
]'''


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
@pytest.mark.parametrize(
    ("at", "line"),
    [
        ((), 0),
        (("buckets", 0, "name"), 3),
        (("buckets", 1, "omitted"), 5),
        (("buckets", 1, "policy", "Statement"), 7),
        (("buckets", 1, "tags", "cost centre"), 10),
        (("buckets", 1, "cors", "CORSRules", 0), 12),
    ],
)
def test_the_line_is_where_the_statement_begins(tmp_path, at, line, newline):
    (file := tmp_path / "state.toml").write_text(TEXT, newline=newline)
    assert line_of(str(file), at) == line
