"""Configuration files in TOML, and user files with one user per line."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from bleepstore.config import ConfigError, load_config, load_with_sources
from bleepstore.config.values.users import USERS_MAX
from tests import ROOT

YAML = """
server: {port: 9001, max_object_size_bytes: 1GiB, default_buckets: [photos], short_way: false}
auth: {users: [{name: ann, access_key: ann-key, secret_key: "${SECRET}"}]}
storage: {backends: {cold: {backend: local, local: {root_dir: cold}}}}
"""
TOML = """
server = {port = 9001, max_object_size_bytes = "1GiB", default_buckets = ["photos"], short_way = false}

[[auth.users]]
name = "ann"
access_key = "ann-key"
secret_key = "${SECRET}"

[storage.backends.cold]
backend = "local"
local.root_dir = "cold"
"""


def written(path: Path, text: str) -> str:
    path.write_text(text)
    return str(path)


@pytest.mark.parametrize(("name", "end"), [("b.toml", "\n"), ("B.TOML", "\r")])
def test_equivalent_toml_and_yaml_give_the_same_configuration(tmp_path: Path, name: str, end: str) -> None:
    environ = {"SECRET": "of-ann"}
    config = load_config({}, environ, written(tmp_path / name, TOML.replace("\n", end)))
    assert config == load_config({}, environ, written(tmp_path / "b.yaml", YAML))
    assert (config.server.port, config.auth.users[0].secret_key) == (9001, "of-ann")


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("server: {port: 1}", "is not valid TOML: .*line 1, column 7"),
        ("server.port = 1 2", r"or end of document after a statement \(at line 1, column 17"),
        ("server.prot = 1", "did you mean server.port"),
        ("auth.secret_key = 1234_5678", "expected text; put it in quotes"),
        ("a = " + "[" * 10_000, "is nested too deeply"),
    ],
    ids=["yaml", "two values", "name", "number", "deep"],
)
def test_invalid_toml_is_rejected(tmp_path: Path, text: str, said: str) -> None:
    with pytest.raises(ConfigError, match=said):
        load_config({}, {}, written(tmp_path / "b.toml", text))


@pytest.mark.parametrize("text", [TOML, '[auth]\nsecret_key = "hunter2"', 'auth.secret_key = "hunter2"'])
def test_toml_under_another_name_is_refused_with_the_cure(tmp_path: Path, text: str) -> None:
    with pytest.raises(ConfigError, match="a TOML file needs a name that ends in .toml") as refused:
        load_config({}, {}, written(tmp_path / "b.conf", text))
    assert "hunter2" not in str(refused.value).replace(str(tmp_path), "")


def test_only_the_parser_that_is_needed_is_imported(tmp_path: Path) -> None:
    code = (
        "import sys; from bleepstore.config import load_config\n"
        "print({'yaml', 'tomllib'} & set(sys.modules)); load_config({}, {}, sys.argv[1])\n"
        "print({'yaml', 'tomllib'} & set(sys.modules))"
    )
    command = [sys.executable, "-c", code, written(tmp_path / "b.toml", "")]
    assert subprocess.check_output(command, cwd=ROOT / "app", text=True).split() == ["set()", "{'tomllib'}"]


def test_users_from_the_users_file_are_added_to_the_configured_users(tmp_path: Path) -> None:
    written(tmp_path / "users", "bob:${BOB}\n")
    file = written(tmp_path / "b.yaml", "auth: {users_file: users, users: [{name: ann, access_key: a, secret_key: b}]}")
    config, sources = load_with_sources({}, {"BOB": "of-bob"}, file)
    (same,) = load_config(
        {"auth.users": '[{"name": "bob", "access_key": "bob", "secret_key": "of-bob"}]'}, {}
    ).auth.users
    assert [each.name for each in config.auth.users] == ["ann", "bob"]
    assert config.auth.users[1] == same
    assert sources["auth.users"] == f"{file}: auth.users and {file}: auth.users_file"


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("ann:a\nann:b", "--auth.users_file: two users have the same name, ann"),
        ("root:a", "two users have the same name, root"),
        ("bleepstore:a", "two users have the same access_key"),
        ("ann:", "line 1, column 5: expected ACCESS_KEY:SECRET_KEY"),
        (":a", "line 1, column 1: expected ACCESS_KEY:SECRET_KEY"),
        ('ann:"a"', "line 1, column 5: expected no quotes"),
        ("'ann':a", "line 1, column 1: expected no quotes"),
        ("ann:a\tb", "control characters"),
        ("\nann:${UNSET}", "line 2: the variable UNSET is not set"),
        pytest.param("a:b\n" * (USERS_MAX + 1), f"at most {USERS_MAX} users", id="too many"),
    ],
)
def test_an_invalid_users_file_is_rejected(tmp_path: Path, text: str, said: str) -> None:
    with pytest.raises(ConfigError, match=said):
        load_config({"auth.users_file": written(tmp_path / "users", text)}, {})
