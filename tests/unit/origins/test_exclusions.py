"""The patterns of an origin's `exclude`."""

import pytest

from bleepstore.config import ConfigError, load_config
from bleepstore.origins.exclusions import Exclusions, is_dot_file

KEYS = (".env", "a/.git/config", "a.key", "a/b.key", "a/b/c", "a.keys", "b", "b/c", "x/a/b/c", "a+(b")


@pytest.mark.parametrize(
    ("pattern", "matched"),
    [
        (".*", ".env a/.git/config"),
        ("*.key", "a.key a/b.key"),
        ("b", "a/b/c b b/c x/a/b/c"),
        ("b/", "a/b/c b/c x/a/b/c"),
        ("/b", "b b/c"),
        ("./b/", "b/c"),
        ("a/b", "a/b/c"),
        ("a/*", "a/.git/config a/b.key a/b/c"),
        ("**/a/b", "a/b/c x/a/b/c"),
        ("a/**/c", "a/b/c"),
        ("a?key", "a.key"),
        ("a+(b", "a+(b"),
    ],
)
def test_patterns_match_as_in_gitignore(pattern, matched):
    assert [key for key in KEYS if Exclusions((pattern,)).matched(key)] == matched.split()


@pytest.mark.parametrize("pattern", ["*.[ck]ey", "{a,b}", "!keep", "a\\b", "../up", "/", "x" * 257])
def test_a_pattern_that_would_not_do_what_it_seems_to_is_refused(pattern, tmp_path):
    with pytest.raises(ConfigError, match="--origin-exclude: expected a name or a path"):
        load_config({"origin_flags": f"share={tmp_path}", "exclude_flags": pattern}, environ={})


def test_a_path_of_the_machine_is_no_pattern(tmp_path):
    with pytest.raises(ConfigError, match="Write /private, or"):
        load_config({"origin_flags": f"share={tmp_path}", "exclude_flags": f"{tmp_path}/private"}, environ={})


def test_the_flag_needs_an_origin():
    with pytest.raises(ConfigError, match="there is no origin"):
        load_config({"exclude_flags": ".*"}, environ={})


def test_well_known_is_no_hidden_folder():
    assert list(map(is_dot_file, (".well-known/a", ".well-known/.a", "a/.b/c", "a.b"))) == [False, True, True, False]
